/** Checks that the CRDs accept and reject the same values as the CRDs of Gateway API 1.6.1. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { jsonClient, testServer } from "#apiserver/server/server.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { gatewayApiCrds } from "./definitions.ts";

const apiVersion = "gateway.networking.k8s.io/v1";
const base = `/apis/${apiVersion}/namespaces/default`;
const specs: Record<string, object> = {
  Gateway: { gatewayClassName: "a", listeners: [{ name: "a", port: 80, protocol: "HTTP" }] },
  HTTPRoute: {},
  BackendTLSPolicy: {
    targetRefs: [{ group: "", kind: "Service", name: "a" }],
    validation: { hostname: "a.test", wellKnownCACertificates: "System" },
  },
};
const api = testServer();
const send = jsonClient(api);

before(async () => {
  await api.ready();
  for (const crd of gatewayApiCrds()) {
    const { kind, plural } = (crd["spec"] as { names: { kind: string; plural: string } }).names;
    if (!(kind in specs)) continue;
    const { status, body } = await send(
      "POST",
      "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
      crd,
    );
    assert.equal(status, 201, body.message);
    const object = { apiVersion, kind, metadata: { name: "a" }, spec: specs[kind] };
    await until(async () => (await send("POST", `${base}/${plural}`, object)).status === 201, plural);
  }
});
after(() => api.close());

for (const [field, path] of [
  ["spec", "gateways/a"],
  ["status", "gateways/a/status"],
] as const) {
  test(`${field}.addresses must match their type`, async () => {
    const typed = (type?: string) => (value: string) => ({ [field]: { addresses: [{ type, value }] } });
    await check(path, typed(), ["1.2.3.4", "2001:db8::1", "::ffff:1.2.3.4"], ["1.2.3.4:8080", "a.test"]);
    await check(path, typed("Hostname"), ["a.test", "*.a.test"], ["a.test:80", "A.test", "*a"]);
    await check(path, (type) => typed(type)("a:1"), ["NamedAddress", "a.test/custom"], ["custom"]);
  });
}

test("the keys of infrastructure labels and annotations are qualified names", async () => {
  for (const field of ["labels", "annotations"])
    await check(
      "gateways/a",
      (key) => ({ spec: { infrastructure: { [field]: { [key]: "a" } } } }),
      ["a", "a.test/B_c"],
      ["a b", "a/b/c", "a".repeat(64), `${"a".repeat(253)}/a`],
    );
});

test("retry.attempts must be at least 1, and cookieConfig requires the type Cookie", async () => {
  const withRule = (rule: object) => ({ spec: { rules: [rule] } });
  await check("httproutes/a", (attempts) => withRule({ retry: { attempts } }), [1], [0]);
  await check(
    "httproutes/a",
    (type) => withRule({ sessionPersistence: { type, cookieConfig: {} } }),
    ["Cookie"],
    ["Header"],
  );
});

test("wellKnownCACertificates must be a qualified name", () =>
  check(
    "backendtlspolicies/a",
    (name) => ({ spec: { validation: { wellKnownCACertificates: name } } }),
    ["a.test/b"],
    ["a.test/b-", `a.test/${"b".repeat(64)}`],
  ));

async function check<T>(
  path: string,
  patchOf: (value: T) => object,
  valid: T[],
  invalid: T[],
): Promise<void> {
  for (const value of [...valid, ...invalid]) {
    const { status, body } = await send("PATCH", `${base}/${path}?dryRun=All`, patchOf(value));
    assert.equal(status, valid.includes(value) ? 200 : 422, `${String(value)}: ${body.message}`);
  }
}
