/**
 * Runs a populated API server, and observes from the outside what each request really does: which objects it returns,
 * which keys it writes and which servers it dials. Writes are recorded but refused, so every request meets the same state.
 */
import net from "node:net";
import { Duplex } from "node:stream";
import { setImmediate } from "node:timers/promises";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { HttpRequest, HttpUser } from "#lib/base/http.ts";
import { ByteStream } from "../rest/byte-stream.ts";
import type { ApiServer } from "../server.ts";
import { jsonClient, testServer } from "../server.test-support.ts";
import type { JsonClient } from "../server.test-support.ts";
import { remoteGroup, startBackends, verbsByMethod } from "./backends.test-support.ts";
import type { Access } from "./backends.test-support.ts";
import { populate } from "./objects.test-support.ts";
import type { ServedResource } from "./objects.test-support.ts";
import type { GeneratedRequest } from "./requests.test-support.ts";

export interface Outcome {
  status: number;
  effects: (Access & { effect: "returned" | "changed" | "dialled" })[];
  /** The target that admission was given. */
  admitted?: Omit<Access, "verb" | "name">;
}

type StoredObject = Pick<Access, "group" | "resource" | "namespace" | "name">;

const refusedWrite = new StatusError("ServiceUnavailable", "the test refuses writes");

export async function startObservedServer(address: string) {
  let outcome: Outcome = { status: 0, effects: [] };
  const backends = await startBackends(address, (each) =>
    outcome.effects.push({ ...each, effect: "dialled" }),
  );
  const backend = new MemoryBackend();
  const api = testServer({
    backend,
    agentDialer: {
      dial: async () => ({ socket: net.connect(backends.ports["plain kubelet"]!, address), host: address }),
    },
    extraAdmission: [
      {
        name: "Observer",
        admit({ resource, subresource, namespace }) {
          outcome.admitted ??= { ...resource.groupResource, subresource, namespace };
        },
      },
    ],
  });
  const close = (): Promise<void> => api.close().finally(() => backends.close());
  try {
    await api.ready();
    const send = jsonClient(api);
    const resources = await populate(send, backends);
    const objects = await objectsByMark(send, resources);
    const written: string[] = [];
    backend.transact = ({ compare }) => {
      written.push(compare[0]!.key);
      return Promise.reject(refusedWrite);
    };
    /** Without a user, the request has an invalid token. */
    async function observe(request: GeneratedRequest, user: HttpUser | undefined): Promise<Outcome> {
      outcome = { status: 0, effects: [] };
      const { status, text, isWatch } = await exchange(api, request, user);
      const { method, name, subresource, resource } = request;
      const isCollection = name === "";
      const read = isWatch ? "watch" : isCollection ? "list" : "get";
      const write = method === "DELETE" && isCollection ? "deletecollection" : verbsByMethod[method];
      const verb = write === "get" ? read : (write ?? "");
      // An Event is the same object in both of its groups.
      const groupOf = (object: StoredObject) =>
        object.resource === "events" ? resource.group : object.group;
      const add = (effect: "returned" | "changed", object: StoredObject) =>
        outcome.effects.push({ ...object, group: groupOf(object), verb, subresource, effect });
      for (const [, mark = ""] of text.matchAll(/"(?:uid|name)":"([^"]+)"/g))
        if (status < 400 && objects.has(mark)) add("returned", objects.get(mark)!);
      for (const key of written.splice(0)) add("changed", objectAt(api, key, isCollection));
      outcome.status = status;
      return outcome;
    }
    return { send, backends, resources, observe, close };
  } catch (error) {
    await close();
    throw error;
  }
}

/** Indexes all objects by their UID, or by their name if they have none. */
async function objectsByMark(send: JsonClient, resources: readonly ServedResource[]) {
  const objects = new Map<string, StoredObject>();
  for (const { group, root, plural: resource, verbs } of resources) {
    if (!verbs.includes("list") || group === remoteGroup) continue;
    for (const { metadata } of (await send("GET", `${root}/${resource}`)).body.items) {
      const { uid, namespace = "", name } = metadata;
      objects.set(uid ?? name, { group, resource, namespace, name });
    }
  }
  return objects;
}

/** A request to a collection needs permission for any name. */
function objectAt({ registry }: ApiServer, key: string, isCollection: boolean): StoredObject {
  const { stored, groupResource } = [...registry.all()].find(
    (each) => each.stored !== undefined && key.startsWith(each.stored.keyPrefix),
  )!;
  const [name = "", namespace = ""] = key.slice(stored!.keyPrefix.length).split("/").reverse();
  return { ...groupResource, namespace, name: isCollection ? "" : name };
}

async function exchange(api: ApiServer, request: GeneratedRequest, user: HttpUser | undefined) {
  const { method, path, query, headers } = request;
  const done = new AbortController();
  const caller = user ? { headers, user } : { headers: { ...headers, authorization: "Bearer invalid" } };
  const http = { method, path, query, ...caller, body: Buffer.from(request.body()), signal: done.signal };
  try {
    if ("upgrade" in headers) return await upgrade(api, http);
    const { status, body } = await api.handler(http);
    const chunks: Uint8Array[] = [];
    if (body instanceof Uint8Array) chunks.push(body);
    else if (!(body instanceof ByteStream)) chunks.push(...(await Array.fromAsync(body)));
    else {
      body.attach({ write: (each) => chunks.push(each), end() {}, bufferedBytes: () => 0, onceDrained() {} });
      await setImmediate();
      body.abandon();
    }
    return { status, text: Buffer.concat(chunks).toString(), isWatch: body instanceof ByteStream };
  } finally {
    done.abort(refusedWrite);
  }
}

async function upgrade(api: ApiServer, http: HttpRequest) {
  const responded = Promise.withResolvers<void>();
  let text = "";
  const server = new Duplex({
    read() {},
    write(chunk: Buffer, _encoding, done) {
      text += chunk.toString("latin1");
      responded.resolve();
      done();
    },
  });
  server.on("error", () => undefined);
  api.upgrade(http, Object.assign(server, { setTimeout: () => server }) as unknown as net.Socket);
  await responded.promise;
  const status = Number(text.split(" ", 2)[1]);
  if (status === 101) await setImmediate();
  server.destroy();
  return { status, text, isWatch: true };
}
