/** Tests cluster IP allocation with several ServiceCIDRs, and the repair of IPAddresses. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { jsonClient, testServer } from "../server.test-support.ts";

const services = "/api/v1/namespaces/default/services";
const ranges = "/apis/networking.k8s.io/v1/servicecidrs";
const addresses = "/apis/networking.k8s.io/v1/ipaddresses";

test("a dry run checks that an address is in range, but not that it is free", async (t) => {
  const { send, create } = await start(t, new MemoryBackend());
  const dryRun = (clusterIP: string) =>
    send("POST", `${services}?dryRun=All`, {
      metadata: { name: "b" },
      spec: { clusterIP, ports: [{ port: 80 }] },
    });
  assert.equal((await dryRun(await create("a"))).status, 201);
  assert.match((await dryRun("10.0.0.1")).body.message, /The range of valid IPs is 10\.96\.0\.0\/16$/);
});

test("Services fill the default range, then an added range, but never a terminating range", async (t) => {
  const { send, create } = await start(t, new MemoryBackend(), "10.96.0.0/30");
  assert.equal(await create("a"), "10.96.0.2");
  assert.match(await create("b"), /range is full/);
  const metadata = { name: "more", finalizers: ["example.com/held"] };
  await send("POST", ranges, { metadata, spec: { cidrs: ["2001:db8::/64", "10.44.0.0/24"] } });
  assert.match(await create("b"), /^10\.44\.0\./);
  assert.match(await create("c", "10.44.0.255"), /does not match the current range/);
  await send("DELETE", `${ranges}/more`);
  assert.match(await create("c"), /range is full/);
  assert.match(await create("c", "10.44.0.3"), /does not match the current range/);
  assert.equal(
    (await send("PATCH", `${services}/b`, { metadata: { labels: { still: "mine" } } })).status,
    200,
  );
});

test("any change of a cluster IP is rejected as immutable", async (t) => {
  const { send, create } = await start(t, new MemoryBackend(), "10.96.0.0/16");
  await create("a");
  const spec = { clusterIP: "None", selector: { a: "b" }, ports: [{ port: 80 }] };
  await send("POST", services, { metadata: { name: "headless" }, spec });
  for (const [name, clusterIP] of [
    ...["None", "1.2.3.4", "10.96.0.1"].map((each) => ["a", each]),
    ["headless", "1.2.3.4"],
  ])
    for (const method of ["PUT", "PATCH"]) {
      const changed = { metadata: { name }, spec: { ...spec, clusterIP } };
      assert.equal(
        (await send(method, `${services}/${name}`, changed)).body.message,
        `Service "${name}" is invalid: spec.clusterIPs[0]: Invalid value: ["${clusterIP}"]: may not change once set`,
      );
    }
});

test("a dual-stack cluster allocates by the Service's IP family policy and family order", async (t) => {
  const { send } = await start(t, new MemoryBackend(), "fd43::/112,10.96.0.0/16");
  let count = 0;
  async function allocate(spec: object): Promise<string> {
    const { body } = await send("POST", services, {
      metadata: { name: `s${count++}` },
      spec: { ports: [{ port: 80 }], ...spec },
    });
    return body.message ?? `${body.spec.ipFamilies} ${body.spec.clusterIPs}`;
  }
  const ipFamilyPolicy = "PreferDualStack";
  assert.match(await allocate({}), /^IPv6 fd43::\w+$/);
  assert.match(await allocate({ ipFamilies: ["IPv4"] }), /^IPv4 10\.96\.[\d.]+$/);
  assert.match(await allocate({ ipFamilyPolicy }), /^IPv6,IPv4 fd43::\w+,10\.96\./);
  assert.match(
    await allocate({ ipFamilyPolicy: "RequireDualStack", clusterIP: "10.96.0.9" }),
    /^IPv4,IPv6 10\.96\.0\.9,fd43:/,
  );
  assert.equal(await allocate({ ipFamilyPolicy, clusterIP: "None", selector: { a: "b" } }), "IPv6,IPv4 None");
  assert.match(await allocate({ ipFamilies: ["IPv4", "IPv6"] }), /when multiple IP families are specified/);
  const taken = { ipFamilyPolicy, clusterIP: "fd43::9", clusterIPs: ["fd43::9", "10.96.0.9"] };
  assert.match(await allocate(taken), /failed to allocate IP 10.96.0.9: provided IP is already allocated/);
  assert.equal(await allocate({ clusterIP: "fd43::9" }), "IPv6 fd43::9");
  assert.deepEqual((await send("GET", `${ranges}/kubernetes`)).body.spec.cidrs, [
    "fd43::/112",
    "10.96.0.0/16",
  ]);
  assert.equal((await send("GET", `${services}/kubernetes`)).body.spec.clusterIP, "fd43::1");
});

test("changing the IP family policy adds and releases the secondary IP and keeps the primary", async (t) => {
  const { send, create, parentOf } = await start(t, new MemoryBackend(), "10.96.0.0/16,fd43::/64");
  const change = async (spec: object) => (await send("PATCH", `${services}/a`, { spec })).body;
  await create("a", "10.96.0.9");
  const [first, second] = (await change({ ipFamilyPolicy: "RequireDualStack" })).spec.clusterIPs;
  assert.deepEqual([first, await parentOf(second)], ["10.96.0.9", "a"]);
  assert.match(
    (await change({ clusterIPs: [first] })).message,
    /must be 'SingleStack' to release the secondary cluster IP/,
  );
  const { spec } = await change({ ipFamilyPolicy: "SingleStack" });
  assert.deepEqual(
    [spec.clusterIPs, spec.ipFamilies, await parentOf(second)],
    [[first], ["IPv4"], undefined],
  );
  await change({ ipFamilyPolicy: "PreferDualStack", clusterIPs: [first, second] });
  assert.equal(await parentOf(second), "a");
  await send("DELETE", `${services}/a`);
  assert.equal(await create("b", second), second);
});

test("the kubernetes Service gets its IP while the default range is terminating", async (t) => {
  const { send, create } = await start(t, new MemoryBackend());
  await send("PATCH", `${ranges}/kubernetes`, { metadata: { finalizers: ["example.com/held"] } });
  await send("DELETE", `${ranges}/kubernetes`);
  await send("DELETE", `${services}/kubernetes`);
  assert.match(await create("a", "10.96.0.1"), /does not match the current range/);
  assert.equal(await create("kubernetes", "10.96.0.1"), "10.96.0.1");
});

test("an IPAddress is repaired after a deletion or an edit, and is released for ExternalName", async (t) => {
  const { send, create, parentOf, advance } = await start(t, new MemoryBackend());
  await create("a", "10.96.0.9");
  await send("DELETE", `${addresses}/10.96.0.9`);
  assert.match(await create("b", "10.96.0.9"), /already allocated/);
  await advance(1000);
  assert.equal(await parentOf("10.96.0.9"), "a");
  await send("PATCH", `${addresses}/10.96.0.9`, { metadata: { labels: null } });
  await advance(1000);
  assert.equal(Object.keys((await send("GET", `${addresses}/10.96.0.9`)).body.metadata.labels).length, 2);
  await send("PATCH", `${services}/a`, { spec: { type: "ExternalName", externalName: "example.com" } });
  assert.equal(await parentOf("10.96.0.9"), undefined);
});

test("stored Services without an IPAddress keep their IPs and get one", async (t) => {
  const backend = new MemoryBackend();
  await directly(backend).create("before", "10.96.0.011", "10.96.0.11");
  const { send, create, parentOf, advance } = await start(t, backend);
  await directly(backend).create("beside", "10.96.0.12");
  for (const address of ["10.96.0.11", "10.96.0.12"])
    assert.match(await create("new", address), /already allocated/);
  await advance(1000);
  assert.deepEqual([await parentOf("10.96.0.11"), await parentOf("10.96.0.12")], ["before", "beside"]);
  assert.equal((await send("GET", `${services}/before`)).body.spec.clusterIP, "10.96.0.011");
  const revision = await backend.readRevision();
  await advance(120_000);
  assert.equal(await backend.readRevision(), revision);
});

test("an IP stays reserved for as long as its Service exists", async (t) => {
  const backend = new MemoryBackend();
  const { send, create } = await start(t, backend);
  const address = await create("first");
  assert.equal(await directly(backend).create("second", address), false);
  await send("DELETE", `${services}/first`);
  assert.equal(await directly(backend).create("second", address), true);
});

test("a leaked IPAddress blocks its IP until it is removed", async (t) => {
  const backend = new MemoryBackend();
  const { send, create, parentOf, advance } = await start(t, backend);
  await send("POST", addresses, {
    metadata: { name: "10.96.0.7" },
    spec: { parentRef: { resource: "doors", name: "door" } },
  });
  await create("gone", "10.96.0.8");
  await directly(backend).delete("gone", "10.96.0.8");
  assert.match(await create("next", "10.96.0.8"), /already allocated/);
  await advance(70_000);
  assert.equal(await parentOf("10.96.0.7"), "door");
  assert.equal(await create("next", "10.96.0.8"), "10.96.0.8");
});

async function start(t: TestContext, backend: MemoryBackend, serviceCidr = "10.96.0.0/16") {
  const clock = new SimulatedClock();
  const api = testServer({ backend, clock, serviceCidr });
  t.after(() => api.close());
  await api.ready();
  const send = jsonClient(api);
  return {
    send,
    advance: (ms: number) => clock.runUntil(clock.monotonicMs() + ms, () => 0),
    /** Creates a Service and returns its cluster IP, or the error message. */
    create: async (name: string, clusterIP?: string): Promise<string> => {
      const { body } = await send("POST", services, {
        metadata: { name },
        spec: { clusterIP, ports: [{ port: 80 }] },
      });
      return body.message ?? body.spec.clusterIP;
    },
    parentOf: async (address: string): Promise<string | undefined> =>
      (await send("GET", `${addresses}/${address}`)).body.spec?.parentRef.name,
  };
}

/** Writes Services and their reservations to the datastore, without IPAddresses. */
function directly(backend: MemoryBackend) {
  const keysOf = (name: string, address: string): [string, string] => [
    `/registry/services/specs/default/${name}`,
    `/registry/trivet/serviceips/${address}`,
  ];
  return {
    async create(name: string, clusterIP: string, canonical = clusterIP): Promise<boolean> {
      const [key, reservation] = keysOf(name, canonical);
      const spec = { ports: [{ port: 80 }], clusterIP, clusterIPs: [clusterIP], type: "ClusterIP" };
      const service = {
        kind: "Service",
        apiVersion: "v1",
        metadata: { name, namespace: "default", uid: name },
        spec,
      };
      const { succeeded } = await backend.transact({
        compare: [key, reservation].map((each) => ({
          key: each,
          operator: "=",
          target: "create",
          number: 0,
        })),
        success: [
          { type: "put", key, value: Buffer.from(JSON.stringify(service)) },
          { type: "put", key: reservation, value: Buffer.from(`default/${name}`) },
        ],
        failure: [],
      });
      return succeeded;
    },
    async delete(name: string, address: string): Promise<void> {
      const success = keysOf(name, address).map((key) => ({ type: "delete" as const, key }));
      await backend.transact({ compare: [], success, failure: [] });
    },
  };
}
