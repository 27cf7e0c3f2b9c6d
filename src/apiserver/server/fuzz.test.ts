/**
 * Mutates valid requests and checks that none causes an internal error. Covers objects, patches, selectors and continue
 * tokens, in every encoding.
 */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import type { ApiServer } from "./server.ts";
import { sendRaw, testServer } from "./server.test-support.ts";
import { encodeProtobuf, hasProtobufForm } from "#apiserver/codec/protobuf-object.ts";
import { toYaml } from "#kube/yaml/write.ts";
import { validRequests } from "./valid-requests.test-support.ts";

const runs = Number(process.env["FUZZ_RUNS"] ?? 60);
const failures: string[] = [];
const noop = (): void => undefined;
const backend = new MemoryBackend();
let api: ApiServer;

before(async () => {
  const error = (message: string, fields?: object): void =>
    void failures.push(`${message} ${JSON.stringify(fields)}`);
  api = testServer({ backend, logger: { debug: noop, info: noop, warn: noop, error } });
  await api.ready();
  for (const { path, object } of validRequests)
    await sendRaw(api, "POST", path, "application/json", JSON.stringify(object));
});
after(async () => {
  await api.close();
  await backend.close();
});

/** Sends a request. Fails if the server logs an error or uses too much CPU time. */
async function assertHandled(
  method: string,
  target: string,
  type: string,
  body: string | Uint8Array,
): Promise<void> {
  failures.length = 0;
  const before = process.threadCpuUsage();
  await sendRaw(api, method, target, type, body);
  assert.deepEqual(failures, []);
  assert.ok(process.threadCpuUsage(before).user < 5e6, "the request used too much CPU time");
}

interface Mutation {
  at: number;
  how: "replace" | "remove" | "repeat" | "add";
  key: string;
  value: unknown;
}

const specialKeys = [
  "",
  "$patch",
  "$retainKeys",
  "$setElementOrder/containers",
  "$deleteFromPrimitiveList/finalizers",
];
const mutation: fc.Arbitrary<Mutation> = fc.record({
  at: fc.nat(10_000),
  how: fc.constantFrom("replace", "remove", "repeat", "add"),
  key: fc.oneof(
    fc.constantFrom(...specialKeys, "__proto__", "name", "metadata"),
    fc.string({ maxLength: 4 }),
  ),
  value: fc.oneof(
    fc.constantFrom<unknown>(
      null,
      true,
      0,
      -1,
      1.5,
      2 ** 63,
      1e300,
      "",
      "0",
      "-1",
      "\0",
      "delete",
      "replace",
    ),
    fc.constantFrom<unknown>([], {}, [null], [[]], [{}], { $patch: "delete" }, ["a", 1], "9".repeat(400)),
    fc.jsonValue({ maxDepth: 2 }),
  ),
});
const mutationLists = fc.array(mutation, { minLength: 1, maxLength: 3 });

/** Applies the mutations to a copy of the object and returns it as JSON. */
function mutate(object: unknown, mutations: readonly Mutation[]): string {
  const root: Record<string, unknown> = { "": structuredClone(object) };
  for (const { at, how, key, value } of mutations) {
    const locations = collectLocations(root, []);
    const [parent, name] = locations[at % locations.length] ?? [root, ""];
    if (Array.isArray(parent)) {
      if (how === "remove") parent.splice(Number(name), 1);
      else if (how === "repeat") parent.push(structuredClone(parent[Number(name)]));
      else parent[Number(name)] = structuredClone(value);
    } else if (how === "remove") delete parent[name];
    else parent[how === "add" && parent !== root ? key : name] = structuredClone(value);
  }
  return JSON.stringify(root[""]) ?? "";
}

type Location = [parent: Record<string, unknown> | unknown[], name: string];

function collectLocations(value: unknown, locations: Location[]): Location[] {
  if (typeof value !== "object" || value === null) return locations;
  const parent = value as Record<string, unknown>;
  for (const name of Object.keys(parent)) {
    locations.push([parent, name]);
    collectLocations(parent[name], locations);
  }
  return locations;
}

const request = fc.constantFrom(...validRequests);
const subresourceSuffix = fc.constantFrom("", "", "/status", "/scale");
const objectPath = (path: string, object: { metadata?: { name?: string } }): string =>
  `${path}/${object.metadata?.name ?? "x"}`;

test("mutated objects cause no internal error on create or update", async () => {
  await fc.assert(
    fc.property(
      request,
      mutationLists,
      fc.constantFrom("POST", "PUT"),
      subresourceSuffix,
      async ({ path, object }, mutations, method, suffix) => {
        const target = method === "POST" ? path : objectPath(path, object) + suffix;
        await assertHandled(method, `${target}?dryRun=All`, "application/json", mutate(object, mutations));
      },
    ),
    { numRuns: runs * 3 },
  );
});

const patchTypes = [
  "application/merge-patch+json",
  "application/strategic-merge-patch+json",
  "application/apply-patch+yaml",
];

test("mutated objects cause no internal error as patches", async () => {
  await fc.assert(
    fc.property(
      request,
      mutationLists,
      fc.constantFrom(...patchTypes),
      subresourceSuffix,
      async ({ path, object }, mutations, type, suffix) => {
        const target = `${objectPath(path, object)}${suffix}?dryRun=All&fieldManager=m&force=true`;
        const query = type === "application/apply-patch+yaml" ? target : target.replace("&force=true", "");
        await assertHandled("PATCH", query, type, mutate(object, mutations));
      },
    ),
    { numRuns: runs * 3 },
  );
});

test("random JSON patches cause no internal error", async () => {
  const operation = fc.record({
    op: fc.constantFrom("add", "remove", "replace", "move", "copy", "test"),
    at: fc.nat(10_000),
    to: fc.nat(10_000),
    value: mutation.map(({ value }) => value),
  });
  await fc.assert(
    fc.property(request, fc.array(operation, { maxLength: 4 }), async ({ path, object }, operations) => {
      const pointers = pointersIn(object, "");
      const pointer = (at: number): string => pointers[at % pointers.length] ?? "";
      const patch = operations.map(({ op, at, to, value }) => ({
        op,
        path: pointer(at),
        from: pointer(to),
        value,
      }));
      const target = `${objectPath(path, object)}?dryRun=All`;
      await assertHandled("PATCH", target, "application/json-patch+json", JSON.stringify(patch));
    }),
    { numRuns: runs * 2 },
  );
});

function pointersIn(value: unknown, path: string): string[] {
  if (typeof value !== "object" || value === null) return [path];
  return [
    path,
    `${path}/-`,
    ...Object.entries(value).flatMap(([key, each]) => pointersIn(each, `${path}/${key}`)),
  ];
}

const inserted = [
  "{",
  "}",
  "[",
  "]",
  '"',
  "\\u",
  "\\",
  "&a ",
  "*a ",
  "!!binary ",
  "!!map",
  "- ",
  ": ",
  "\t",
  "\n",
];
const alsoInserted = [
  "<<: ",
  "? ",
  "|\n",
  ">-\n",
  "---\n",
  "%YAML 9\n",
  "#",
  "\0",
  "é",
  "\ud800",
  ",",
  "1e999",
  "0x",
  "null",
];
const edit = fc.record({
  at: fc.nat(100_000),
  drop: fc.nat(3),
  text: fc.constantFrom("", ...inserted, ...alsoInserted),
});

test("corrupt JSON and YAML cause no internal error", async () => {
  await fc.assert(
    fc.property(
      request,
      fc.array(edit, { minLength: 1, maxLength: 4 }),
      fc.constantFrom("application/json", "application/yaml"),
      async ({ path, object }, edits, type) => {
        let text = type === "application/yaml" ? toYaml(object) : JSON.stringify(object);
        for (const { at, drop, text: more } of edits) {
          const start = at % (text.length + 1);
          text = text.slice(0, start) + more + text.slice(start + drop);
        }
        await assertHandled("POST", `${path}?dryRun=All`, type, text);
      },
    ),
    { numRuns: runs * 3 },
  );
});

test("corrupt protobuf causes no internal error", async () => {
  const bytes = fc.record({ at: fc.nat(100_000), drop: fc.nat(2), bytes: fc.uint8Array({ maxLength: 3 }) });
  const encodable = validRequests.filter(({ object }) =>
    hasProtobufForm(object.apiVersion ?? "", object.kind ?? ""),
  );
  await fc.assert(
    fc.property(
      fc.constantFrom(...encodable),
      fc.array(bytes, { minLength: 1, maxLength: 4 }),
      async ({ path, object }, edits) => {
        let body: Uint8Array = encodeProtobuf(object);
        for (const { at, drop, bytes: more } of edits) {
          // Keep the four-byte magic prefix intact.
          const start = 4 + (at % (body.length - 3));
          body = Buffer.concat([body.subarray(0, start), more, body.subarray(start + drop)]);
        }
        await assertHandled("POST", `${path}?dryRun=All`, "application/vnd.kubernetes.protobuf", body);
      },
    ),
    { numRuns: runs * 3 },
  );
});

test("random selectors and list options cause no internal error", async () => {
  const pieces = [
    "a",
    "b/c",
    "=",
    "==",
    "!=",
    "!",
    " in ",
    " notin ",
    "(",
    ")",
    ",",
    " ",
    "1",
    ">",
    "<",
    "\\",
    "é",
    "\0",
  ];
  const selector = fc.array(fc.constantFrom(...pieces, "metadata.name", "status.phase"), { maxLength: 8 });
  const text = fc.oneof(
    selector.map((each) => each.join("")),
    fc.string(),
  );
  const names = [
    "labelSelector",
    "fieldSelector",
    "limit",
    "continue",
    "resourceVersion",
    "resourceVersionMatch",
  ];
  const more = ["timeoutSeconds", "sendInitialEvents", "allowWatchBookmarks", "includeObject", "pretty"];
  const query = fc.dictionary(fc.constantFrom(...names, ...more), text, { minKeys: 1, maxKeys: 3 });
  await fc.assert(
    fc.property(request, query, async ({ path }, parameters) => {
      await assertHandled("GET", `${path}?${new URLSearchParams(parameters).toString()}`, "", "");
    }),
    { numRuns: runs * 3 },
  );
});

test("mutated continue tokens cause no internal error", async () => {
  const path = "/apis/rbac.authorization.k8s.io/v1/clusterroles";
  const page = JSON.parse((await sendRaw(api, "GET", `${path}?limit=1`, "", "")).text) as {
    metadata: { continue: string };
  };
  const token = JSON.parse(Buffer.from(page.metadata.continue, "base64url").toString()) as object;
  await fc.assert(
    fc.property(mutationLists, async (mutations) => {
      const forged = Buffer.from(mutate(token, mutations)).toString("base64url");
      await assertHandled("GET", `${path}?limit=1&continue=${forged}`, "", "");
    }),
    { numRuns: runs },
  );
});
