/** Checks that malformed requests get the right status code and do not harm the server. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import type { Logger } from "#lib/base/ports.ts";
import type { ApiServer } from "./server.ts";
import { sendRaw, testServer } from "./server.test-support.ts";

const failures: string[] = [];
const logger: Logger = {
  debug: () => {},
  info: () => {},
  warn: () => {},
  error: (message, fields) => failures.push(`${message} ${JSON.stringify(fields)}`),
};
const backend = new MemoryBackend();
let api: ApiServer;

before(async () => {
  api = testServer({ backend, logger });
  await api.ready();
});

after(async () => {
  await api.close();
  await backend.close();
});

const objects = "/api/v1/namespaces/default/configmaps";
const namespacePath = "/api/v1/namespaces/default";
const yaml = "application/yaml";
const patchType = (name: string): string => `application/${name}+json`;

const nested = (count: number, open: string, close: string): string =>
  open.repeat(count) + close.repeat(count);
/** A "billion laughs" YAML document: a few hundred bytes of nested aliases that expand to gigabytes. */
const laughs = "abcdefghij"
  .split("")
  .map((name, index) =>
    index === 0
      ? `a: &a [${Array(9).fill("x").join()}]`
      : `${name}: &${name} [${Array(9)
          .fill(`*${"abcdefghij"[index - 1]}`)
          .join()}]`,
  )
  .join("\n");
const duplicateKeys = '{"metadata":{"name":"t"},"data":{"a":"1","a":"2"}}';
const copies = Array.from({ length: 40 }, (_, index) => ({
  op: "copy",
  from: "/metadata",
  path: `/metadata/x${index}`,
}));

const cases: readonly [
  name: string,
  status: number,
  method: string,
  target: string,
  type: string,
  body: string | Uint8Array,
][] = [
  ["deeply nested arrays", 400, "POST", objects, "application/json", nested(100_000, "[", "]")],
  ["unclosed arrays", 400, "POST", objects, "application/json", "[".repeat(100_000)],
  [
    "deeply nested objects",
    400,
    "POST",
    objects,
    "application/json",
    `{"kind":"ConfigMap","kind":"","x":${'{"a":'.repeat(20_000)}1${"}".repeat(20_001)}`,
  ],
  ["deeply nested arrays in YAML", 400, "POST", objects, yaml, nested(5_000, "[", "]")],
  ["a billion laughs", 400, "POST", objects, yaml, laughs],
  [
    "a billion laughs, applied",
    400,
    "PATCH",
    `${objects}/x?fieldManager=m`,
    "application/apply-patch+yaml",
    laughs,
  ],
  [
    "not UTF-8",
    422,
    "POST",
    objects,
    "application/json",
    Uint8Array.of(0x7b, 0x22, 0xff, 0x22, 0x3a, 0x31, 0x7d),
  ],
  ["more than 3 MiB", 413, "POST", objects, "application/json", `{"data":{"k":"${"x".repeat(4 << 20)}"}}`],
  ["a list", 400, "POST", objects, "application/json", "[]"],
  ["metadata that is a list", 400, "POST", objects, "application/json", '{"metadata":[]}'],
  ["an unknown media type", 415, "POST", objects, "text/plain", "x"],
  [
    "truncated protobuf",
    400,
    "POST",
    objects,
    "application/vnd.kubernetes.protobuf",
    Buffer.from("k8s\0\x0a\xff\xff\xff\xff\x0f", "latin1"),
  ],
  ["an unknown patch type", 415, "PATCH", namespacePath, "application/x", "{}"],
  [
    "a deep merge patch",
    400,
    "PATCH",
    namespacePath,
    patchType("merge-patch"),
    `${'{"a":'.repeat(20_000)}1${"}".repeat(20_000)}`,
  ],
  [
    "a deep strategic patch",
    400,
    "PATCH",
    namespacePath,
    patchType("strategic-merge-patch"),
    `${'{"a":'.repeat(20_000)}1${"}".repeat(20_000)}`,
  ],
  [
    "a deep value in a JSON patch",
    400,
    "PATCH",
    namespacePath,
    patchType("json-patch"),
    `[{"op":"test","path":"/a","value":${nested(5_000, "[", "]")}}]`,
  ],
  [
    "a JSON patch with exponential growth",
    422,
    "PATCH",
    `${namespacePath}?dryRun=All`,
    patchType("json-patch"),
    JSON.stringify(copies),
  ],
  [
    "a number of 1e400",
    400,
    "POST",
    "/api/v1/namespaces/default/pods",
    "application/json",
    '{"metadata":{"name":"a"},"spec":{"containers":[],"priority":1e400}}',
  ],
  ["a path with dots", 404, "GET", "/api/v1/namespaces/default/../../../etc", "", ""],
  ["an encoded path with dots", 404, "GET", "/api/v1/namespaces/%2e%2e/configmaps/%2f%2e%2e", "", ""],
  ["a zero byte", 404, "GET", "/api/v1/namespaces/a%00b/configmaps/x%00", "", ""],
  ["a non-numeric limit", 400, "GET", `${objects}?limit=abc`, "", ""],
  ["a forged continue token", 400, "GET", `${objects}?limit=1&continue=abc`, "", ""],
  ["a null continue token", 400, "GET", `${objects}?limit=1&continue=bnVsbA`, "", ""],
  ["a selector with unbalanced parentheses", 400, "GET", `${objects}?labelSelector=((((!a=b`, "", ""],
  ["an unknown method", 405, "FOO", objects, "", ""],
  [
    "a duplicate key with strict validation",
    400,
    "POST",
    `${objects}?fieldValidation=Strict`,
    "application/json",
    duplicateKeys,
  ],
  ["a negative limit", 200, "GET", `${objects}?limit=-1`, "", ""],
  ["a broken escape in the path", 404, "GET", "/api/v1/namespaces/%zz/configmaps/%", "", ""],
  [
    "invalid managedFields",
    201,
    "POST",
    objects,
    "application/json",
    `{"metadata":{"name":"m","managedFields":[{"manager":"m","operation":"Apply","apiVersion":"v1","fieldsType":"FieldsV1","fieldsV1":{"f:data":"x"}}]}}`,
  ],
];

for (const [name, expected, method, target, type, body] of cases) {
  test(`${name}: ${expected}`, async () => {
    const before = process.threadCpuUsage();
    assert.equal((await sendRaw(api, method, target, type, body)).status, expected);
    assert.ok(process.threadCpuUsage(before).user < 2e6, "the request used too much CPU time");
    assert.deepEqual(failures, []);
  });
}

test("forged service account tokens are rejected", async () => {
  const path = "/api/v1/namespaces/default/serviceaccounts/default/token";
  const request = { method: "POST", path, query: "", signal: new AbortController().signal };
  const admin = { name: "admin", groups: ["system:masters"] };
  const headers = { "content-type": "application/json" };
  const account = Buffer.from('{"metadata":{"name":"default"}}');
  const accounts = path.slice(0, path.indexOf("/default/token"));
  await api.handler({ ...request, path: accounts, headers, body: account, user: admin });
  const issued = await api.handler({ ...request, headers, body: Buffer.from("{}"), user: admin });
  const { status } = JSON.parse(Buffer.from(issued.body as Uint8Array).toString()) as {
    status: { token: string };
  };
  const [head = "", claims = "", signature = ""] = status.token.split(".");
  const encode = (value: object): string => Buffer.from(JSON.stringify(value)).toString("base64url");
  const decoded = JSON.parse(Buffer.from(claims, "base64url").toString()) as object;
  const forgedClaims = encode({ ...decoded, sub: "system:serviceaccount:kube-system:default" });
  const statusWithToken = async (token: string): Promise<number> => {
    const authorization = `Bearer ${token}`;
    const review = {
      ...request,
      path: "/apis/authentication.k8s.io/v1/selfsubjectreviews",
      body: Buffer.from("{}"),
    };
    return (await api.handler({ ...review, headers: { ...headers, authorization } })).status;
  };
  assert.equal(await statusWithToken(status.token), 201);
  const forged = [
    `${head}.${forgedClaims}.${signature}`,
    `${encode({ alg: "none" })}.${forgedClaims}.`,
    `${encode({ alg: "HS256", typ: "JWT" })}.${forgedClaims}.${signature}`,
    `${head}.${claims}.`,
    `${head}.${claims}`,
    `${head}.${claims}.${signature}.${signature}`,
    "x".repeat(100_000),
    "...",
    "\0",
  ];
  for (const token of forged) assert.equal(await statusWithToken(token), 401, token.slice(0, 80));
  assert.deepEqual(failures, []);
});

const types = [
  "application/json",
  yaml,
  "application/vnd.kubernetes.protobuf",
  patchType("json-patch"),
  patchType("merge-patch"),
  patchType("strategic-merge-patch"),
  "application/apply-patch+yaml",
];
const targets = [
  objects,
  `${namespacePath}?fieldManager=m&dryRun=All`,
  "/apis/apps/v1/namespaces/default/deployments",
];

test("random bodies cause no internal error", async () => {
  const json = fc.json({ maxDepth: 6 });
  const object = fc
    .record({ metadata: fc.jsonValue(), spec: fc.jsonValue(), data: fc.jsonValue(), status: fc.jsonValue() })
    .map((value) => JSON.stringify(value));
  const operations = fc
    .array(
      fc.record({
        op: fc.constantFrom("add", "remove", "replace", "move", "copy", "test", "odd"),
        path: fc.constantFrom(
          "",
          "/",
          "/metadata",
          "/metadata/labels",
          "/metadata/labels/-",
          "/spec/finalizers/0",
          "/~2",
        ),
        from: fc.constantFrom("", "/metadata", "/spec"),
        value: fc.jsonValue(),
      }),
      { maxLength: 4 },
    )
    .map((value) => JSON.stringify(value));
  const body = fc.oneof(json, object, operations, fc.string(), fc.uint8Array({ maxLength: 200 }));
  const protobuf = fc
    .uint8Array({ maxLength: 200 })
    .map((bytes) => Buffer.concat([Buffer.from("k8s\0"), bytes]));
  await fc.assert(
    fc.property(
      fc.constantFrom("POST", "PUT", "PATCH", "DELETE"),
      fc.constantFrom(...targets),
      fc.constantFrom(...types),
      fc.oneof(body, protobuf),
      async (method, target, type, content) => {
        failures.length = 0;
        const [path = "", query = ""] = target.split("?");
        await sendRaw(api, method, `${path}?${query}&dryRun=All`, type, content);
        assert.deepEqual(failures, []);
      },
    ),
    { numRuns: 2_000 },
  );
});
