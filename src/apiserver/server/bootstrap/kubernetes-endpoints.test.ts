import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import type { Backend, MemberStatus } from "#lib/backend/backend.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import type { ApiServer } from "../server.ts";
import { testServer } from "../server.test-support.ts";
import { KubernetesEndpoints } from "./kubernetes-endpoints.ts";
import { serverUser } from "#apiserver/auth/own-identities.ts";

/** Wraps the backend so that `status()` reports the view of the given member. */
function seenBy(memory: MemoryBackend, memberId: string, members: () => MemberStatus[]): Backend {
  return new Proxy<Backend>(memory, {
    get(target, name) {
      if (name === "status") {
        return async () => ({ ...(await target.status()), memberId, members: members() });
      }
      const value: unknown = Reflect.get(target, name, target);
      return typeof value === "function" ? (value.bind(target) as unknown) : value;
    },
  });
}

function member(id: string, overrides: Partial<MemberStatus> = {}): MemberStatus {
  return {
    id,
    name: id,
    address: "",
    role: "voter",
    online: true,
    lagEntries: 0,
    failureDomain: "",
    isLeader: false,
    apiAddress: `10.0.0.${id}:16443`,
    ...overrides,
  };
}

describe("endpoints of the kubernetes Service", () => {
  const backend = new MemoryBackend();
  let api: ApiServer;
  let members: MemberStatus[] = [];
  let writes = 0;
  /** Port states by address. Unlisted ports are open. */
  const ports = new Map<string, boolean | undefined>();
  let onPortChange = (): void => {};
  const commonOptions = () => ({
    registry: api.registry,
    onMembers: undefined,
    watchPort({ address }: { address: string }, onChange: () => void) {
      onPortChange = onChange;
      return {
        get isOpen() {
          return !ports.has(address) || ports.get(address);
        },
        close() {},
      };
    },
  });

  before(async () => {
    api = testServer({ backend, logger: silentLogger, serviceCidr: "10.43.0.0/16" });
    await api.ready();
  });
  after(async () => {
    await api.close();
    await backend.close();
  });

  /**
   * Reconciles once on each online server. Returns the addresses, which the Endpoints and the EndpointSlice must agree
   * on.
   */
  async function reconcileAll(address = "10.0.0.9"): Promise<string[]> {
    for (const { id } of members.filter((each) => each.online && each.name !== "witness")) {
      const endpoints = new KubernetesEndpoints({
        ...commonOptions(),
        backend: seenBy(backend, id, () => members),
        handler: (request) => {
          if (request.method !== "GET") writes++;
          return api.handler(request);
        },
        clock: systemClock,
        logger: silentLogger,
        ownAddress: { address, port: 16443 },
      });
      await endpoints.reconcile().finally(() => endpoints.close());
    }
    const slice = await get("/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes");
    const legacy = await get("/api/v1/namespaces/default/endpoints/kubernetes");
    const addresses = (slice["endpoints"] as { addresses: string[] }[]).flatMap((each) => each.addresses);
    const subsets = legacy["subsets"] as { addresses: { ip: string }[]; ports: { port: number }[] }[];
    assert.deepEqual(
      subsets.flatMap((each) => each.addresses.map(({ ip }) => ip)),
      addresses,
    );
    assert.deepEqual(subsets[0]?.ports, [{ name: "https", port: 16443, protocol: "TCP" }]);
    return addresses;
  }

  async function get(path: string): Promise<Record<string, unknown>> {
    const response = await api.handler({
      method: "GET",
      path,
      query: "",
      headers: {},
      body: new Uint8Array(),
      signal: new AbortController().signal,
      user: serverUser,
    });
    assert.equal(response.status, 200);
    return JSON.parse(Buffer.from(response.body as Uint8Array).toString("utf8")) as Record<string, unknown>;
  }

  test("a server without an API address in the datastore publishes its own address", async () => {
    members = [member("1", { isLeader: true, apiAddress: "" })];
    assert.deepEqual(await reconcileAll(), ["10.0.0.9"]);
  });

  test("all online servers are published, and unchanged endpoints are not rewritten", async () => {
    members = [member("1"), member("2", { isLeader: true }), member("3")];
    writes = 0;
    assert.deepEqual(await reconcileAll(), ["10.0.0.1", "10.0.0.2", "10.0.0.3"]);
    assert.equal(writes, 2);
    await reconcileAll();
    assert.equal(writes, 2);
  });

  test("an offline server is removed and added back, even if the leader is a witness", async () => {
    const witness = member("4", { name: "witness", isLeader: true, apiAddress: "" });
    members = [member("1", { online: false }), member("2"), member("3"), witness];
    assert.deepEqual(await reconcileAll(), ["10.0.0.2", "10.0.0.3"]);
    members = [member("1"), member("2", { isLeader: true }), member("3")];
    assert.deepEqual(await reconcileAll(), ["10.0.0.1", "10.0.0.2", "10.0.0.3"]);
  });

  test("a closed port removes any address but the writer's, and an unknown port state changes nothing", async (t) => {
    t.after(() => ports.clear());
    members = [member("1"), member("2", { isLeader: true }), member("3")];
    ports.set("10.0.0.1", false);
    assert.deepEqual(await reconcileAll(), ["10.0.0.2", "10.0.0.3"]);
    ports.set("10.0.0.1", undefined).set("10.0.0.3", undefined);
    assert.deepEqual(await reconcileAll(), ["10.0.0.2", "10.0.0.3"]);
    for (const id of "123") ports.set(`10.0.0.${id}`, false);
    assert.deepEqual(await reconcileAll(), ["10.0.0.2"]);
  });

  test("a port change updates the endpoints without waiting for a timer", async (t) => {
    members = [member("1"), member("2", { isLeader: true }), member("3")];
    const endpoints = new KubernetesEndpoints({
      ...commonOptions(),
      backend: seenBy(backend, "2", () => members),
      handler: api.handler,
      clock: new SimulatedClock(),
      logger: silentLogger,
      ownAddress: { address: "10.0.0.2", port: 16443 },
    });
    t.after(() => endpoints.close());
    endpoints.start();
    const path = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes";
    for (const isOpen of [true, false, true]) {
      ports.set("10.0.0.1", isOpen);
      onPortChange();
      await until(
        async () => JSON.stringify(await get(path)).includes("10.0.0.1") === isOpen,
        "the endpoints to be updated",
      );
    }
  });

  test("an address that pods cannot reach causes an error", async () => {
    members = [member("1", { isLeader: true, apiAddress: "" })];
    await assert.rejects(reconcileAll("127.0.0.1"), /pods cannot reach an API server at 127\.0\.0\.1/);
  });

  test("a write from an earlier term is fenced", async () => {
    members = [member("1", { isLeader: true })];
    const stale = seenBy(backend, "1", () => members);
    const behind = new Proxy(stale, {
      get: (target, name) =>
        name === "status"
          ? async () => ({ ...(await target.status()), term: 0 })
          : (Reflect.get(target, name) as unknown),
    });
    const endpoints = new KubernetesEndpoints({
      ...commonOptions(),
      backend: behind,
      handler: api.handler,
      clock: systemClock,
      logger: silentLogger,
      ownAddress: { address: "10.0.0.1", port: 16443 },
    });
    await endpoints.reconcile();
    members = [member("1"), member("2", { isLeader: true }), member("3")];
    writes = 0;
    await reconcileAll();
    assert.equal(writes, 0, "the earlier term's write was fenced");
  });
});
