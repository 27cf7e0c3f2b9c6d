/** What `npm run bench -- api` asks of a server, in pieces that are short enough for servers to take turns. */
import type { Connections, Request } from "./connections.ts";
import { configMaps, creation, drive, mergePatch, watchDelay } from "./load.ts";

export interface Figure {
  what: string;
  unit: "ms" | "/s";
}

export interface Work {
  figures: Figure[];
  /** Of requests in one round. */
  count: number;
  /** Other programs keep all cores busy meanwhile. */
  isCrowded?: boolean;
  /** Resolves with a number for each figure. `turn` is a name that no other round or work has. */
  run(connections: Connections, turn: string): Promise<number[]>;
}

type Requests = (index: number, turn: string) => Request;

const name = (index: number): string => `listed-${index}`;

/** Makes the `objects` that are read, and warms up: a server that runs for longer has compiled what it does often. */
export async function prepare(connections: Connections, objects: number): Promise<void> {
  for (const namespace of ["listed", "made"]) await makeNamespace(connections, namespace);
  const labels = (index: number): Record<string, string> => (index % 10 === 0 ? { tenth: "yes" } : {});
  await drive(connections, objects, 64, (index) => creation("listed", name(index), labels(index)));
  await drive(connections, objects, 64, (index) => mergePatch("listed", name(index), { patched: "yes" }));
  await drive(connections, objects, 64, (index) => ({ path: `${configMaps("listed")}/${name(index)}` }));
}

export function apiWork(objects: number): Work[] {
  const create: Requests = (index, turn) => creation("made", `${turn}-${index}`);
  const get: Requests = (index) => ({ path: `${configMaps("listed")}/${name(index % objects)}` });
  const patch: Requests = (index, turn) => mergePatch("listed", name(index % objects), { patched: turn });
  const list: Requests = () => ({ path: configMaps("listed") });
  const select: Requests = () => ({ path: `${configMaps("listed")}?labelSelector=tenth%3Dyes` });
  return [
    latency("create, 1 client", 400, 1, create),
    rate("create, 64 at once", objects / 4, create),
    rate("get, 64 at once", objects, get),
    rate("merge patch, 64 at once", objects / 4, patch),
    latency(`list ${objects}, consistent`, 10, 1, list),
    latency(`list ${objects}, 10 at once`, 20, 10, list),
    latency(`list by label (${objects / 10} of ${objects}), 10 at once`, 100, 10, select),
    watching(200, 50),
    { ...latency("busy machine: create, 1 client", 400, 1, create), isCrowded: true },
    { ...rate("busy machine: create, 64 at once", objects / 4, create), isCrowded: true },
  ];
}

/** Creations alone: audit and encryption are about Secrets. */
export function creationWork(count: number): Work[] {
  const data = { filler: Buffer.alloc(768).toString("base64") };
  const secret: Requests = (index, turn) => ({
    method: "POST",
    path: "/api/v1/namespaces/made/secrets",
    body: JSON.stringify({ metadata: { name: `${turn}-${index}` }, data }),
  });
  return [
    rate("ConfigMaps, 64 at once", count, (index, turn) => creation("made", `${turn}-${index}`)),
    rate("Secrets, 64 at once", count, secret),
  ];
}

function latency(what: string, count: number, parallel: number, requests: Requests): Work {
  return {
    figures: [{ what: `${what}, p50`, unit: "ms" }],
    count,
    async run(connections, turn) {
      return [(await drive(connections, count, parallel, (index) => requests(index, turn))).p50Ms];
    },
  };
}

function rate(what: string, count: number, requests: Requests): Work {
  return {
    figures: [{ what, unit: "/s" }],
    count,
    async run(connections, turn) {
      return [(await drive(connections, count, 64, (index) => requests(index, turn))).perSecond];
    },
  };
}

function watching(watchers: number, changesPerSecond: number): Work {
  const seconds = 2;
  const what = `${watchers} watchers, ${changesPerSecond} changes/s: delay`;
  return {
    figures: [
      { what: `${what} p50`, unit: "ms" },
      { what: `${what} p99`, unit: "ms" },
    ],
    count: changesPerSecond * seconds,
    async run(connections, namespace) {
      await makeNamespace(connections, namespace);
      const load = { namespace, watchers, changesPerSecond, seconds };
      const { p50Ms, p99Ms } = await watchDelay(connections, load);
      return [p50Ms, p99Ms];
    },
  };
}

async function makeNamespace(connections: Connections, namespace: string): Promise<void> {
  const body = JSON.stringify({ metadata: { name: namespace } });
  await connections.call({ method: "POST", path: "/api/v1/namespaces", body });
}
