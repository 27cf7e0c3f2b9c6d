/** Tests when NetworkPolicy enforcement lets the containers of a new pod start. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { isDeepStrictEqual } from "node:util";

import { jsonClient, testServer } from "#apiserver/server/server.test-support.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { createClient } from "#kube/client/client.ts";
import { createInformer } from "#kube/client/informer.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { controlPlaneNodeUser } from "#kube/contracts/node-identity.ts";
import * as resources from "#kube/kinds/resources.ts";
import type { Runner } from "#network/kernel/tools.ts";
import type { Node, Pod } from "#network/state/objects.ts";
import { DnsAccess } from "./dns-access.ts";
import { PolicyController } from "./policies.ts";
import { SandboxAddresses } from "./sandbox-addresses.ts";

test("a selected pod waits for its own rules, and other pods do not wait", async (t) => {
  const { state, protect, advance } = await start(t, true);
  const nft = Promise.withResolvers<void>();
  state.nft = () => nft.promise;
  const first = protect("selected", "10.42.0.2");
  await advance(100);
  const second = protect("selected", "10.42.0.3");
  const other = await protect("other", "10.42.0.4");
  nft.resolve();
  await advance(100);
  assert.equal(other, "");
  assert.match(await first, /goto ingress-pod\/10\.42\.0\.2/);
  assert.match(await second, /goto ingress-pod\/10\.42\.0\.3/);
});

test("a selected pod does not start while nftables rejects the table", async (t) => {
  const { state, protect, advance } = await start(t, true);
  state.nft = () => Promise.reject(new Error("out of memory"));
  const attempt = async (app: string) => (await Promise.all([protect(app, "10.42.0.2"), advance(100)]))[0];
  await assert.rejects(attempt("selected"), /NetworkPolicies: nftables rejected the rules: out of memory/);
  assert.equal(await attempt("other"), "");
  state.nft = async () => {};
  assert.match(await attempt("selected"), /goto ingress-pod\/10\.42\.0\.2/);
});

test("only static pods start before the policies are known, and are isolated until then", async (t) => {
  const { state, protect, advance, during, dnsAccess } = await start(t, false);
  await during(assert.rejects(protect("selected", "10.42.0.2"), /not yet read them/));
  const written = await during(protect("selected", "10.42.0.3", true));
  for (const direction of ["egress", "ingress"])
    assert.ok(written.includes(`${direction}-pods { 10.42.0.3 : drop }`), written);
  const clients = ["10.42.0.3", "10.42.0.4", "10.42.1.4", "192.0.2.1"];
  assert.deepEqual(await during(Promise.all(clients.map(dnsAccess.mayForward))), [
    undefined,
    true,
    undefined,
    true,
  ]);
  state.isReachable = true;
  await until(async () => {
    await advance(1000);
    return state.written.includes("goto ingress-pod/10.42.0.3");
  }, "the rules of the static pod");
  assert.equal(await dnsAccess.mayForward("10.42.0.3"), true);
});

test("without the API, a static pod is not isolated if its namespace was known to have no policy", async (t) => {
  const first = await start(t, true);
  await first.during(first.protect("selected", "10.42.0.2"));
  const { protect, during } = await start(t, false, first.recordDir);
  assert.equal(await during(protect("selected", "10.42.0.3", true, "kube-system")), "");
  assert.match(await during(protect("selected", "10.42.0.4", true)), /10\.42\.0\.4 : drop/);
});

test("a static pod without a mirror pod stays isolated after a restart", async (t) => {
  const first = await start(t, true);
  await first.during(first.protect("selected", "10.42.0.3", true));
  const { protect, during } = await start(t, true, first.recordDir);
  assert.match(await during(protect("selected", "10.42.0.2")), /goto ingress-pod\/10\.42\.0\.3/);
});

test("outside names follow the egress policies of local and remote pods", async (t) => {
  const { protect, during, addRemotePod, addPolicy, advance, dnsAccess } = await start(t, true);
  await addPolicy("closed", { podSelector: { matchLabels: { app: "closed" } }, policyTypes: ["Egress"] });
  await addRemotePod("closed", "10.42.1.2");
  await addRemotePod("open", "10.42.1.3");
  await during(protect("closed", "10.42.0.2"));
  await during(protect("open", "10.42.0.3"));
  const expect = (expected: (boolean | undefined)[]) =>
    until(async () => {
      await advance(100);
      const clients = ["10.42.0.2", "10.42.0.3", "10.42.1.2", "10.42.1.3", "10.42.1.4"];
      return isDeepStrictEqual(await during(Promise.all(clients.map(dnsAccess.mayForward))), expected);
    }, `the access ${expected.join()}`);
  await expect([false, true, false, true, undefined]);
  const to = [{ namespaceSelector: { matchLabels: { "kubernetes.io/metadata.name": "kube-system" } } }];
  await addPolicy("dns", { podSelector: {}, egress: [{ to, ports: [{ protocol: "UDP", port: 53 }] }] });
  await expect([true, true, true, true, undefined]);
});

test("a policy's port name also refers to the port of a sidecar", async (t) => {
  const { protect, advance } = await start(t, true);
  const [written] = await Promise.all([protect("selected", "10.42.0.2"), advance(100)]);
  assert.match(written, /ports\/default\/\w+ \{ 10\.42\.0\.2 \. tcp \. 9090 \}/);
});

test("after its first second, a burst of pods of any size causes two transactions a second", async (t) => {
  for (const count of [40, 80]) {
    const { state, protect, advance, addRemotePod } = await start(t, true);
    await Promise.all([protect("selected", "10.42.0.2"), advance(2000)]);
    let transactions = 0;
    state.nft = async () => {
      transactions++;
    };
    // The status of this pod is stale, because a sandbox on this node has its address.
    await addRemotePod("client", "10.42.0.2");
    await addRemotePod("other", "10.42.2.1");
    for (let host = 1; host <= count; host++) {
      await addRemotePod("client", `10.42.1.${host}`);
      await advance(2000 / count);
      if (host === count / 2) transactions = 0;
    }
    await advance(1000);
    assert.equal(state.written.match(/10\.42\.1\.\d+/g)?.length, count);
    assert.doesNotMatch(state.written, /add element .* peers\/.*10\.42\.[02]\./);
    assert.ok(transactions <= 3, `${transactions} transactions for ${count} pods`);
  }
});

test("a sandbox's address overrides stale statuses, and its labels follow the API", () => {
  const sandboxes = new SandboxAddresses();
  const listed = (uid: string, app: string, ip: string, version: string) => ({
    ...pod(uid, app, version),
    status: { podIPs: [{ ip }] },
  });
  const merged = (...pods: Pod[]) =>
    sandboxes
      .merge(pods)
      .map(({ metadata, status }) => `${metadata.labels!["app"]} ${status!.podIPs![0]!.ip}`);
  sandboxes.add(pod("a", "started", "5"), ["10.42.0.2"]);
  assert.deepEqual(merged(listed("a", "older", "10.42.0.9", "4"), listed("b", "stale", "10.42.0.2", "3")), [
    "started 10.42.0.2",
  ]);
  assert.deepEqual(merged(listed("a", "newer", "10.42.0.9", "6")), ["newer 10.42.0.2"]);
  sandboxes.add(pod("c", "deleted"), ["10.42.0.3"]);
  sandboxes.remove(pod("c", "deleted"));
  sandboxes.release(["10.42.0.2"]);
  assert.deepEqual(merged(), []);
});

function pod(uid: string, app: string, resourceVersion = "1"): Pod {
  return {
    metadata: { namespace: "default", name: uid, uid, resourceVersion, labels: { app } },
    spec: {
      nodeName: "n1",
      containers: [],
      initContainers: [
        { name: "setup", ports: [{ name: "metrics", containerPort: 9091 }] },
        { name: "proxy", restartPolicy: "Always", ports: [{ name: "metrics", containerPort: 9090 }] },
      ],
    },
  };
}

async function start(t: TestContext, isReachable: boolean, recordDir = temporaryDirectory(t)) {
  const clock = new SimulatedClock();
  const api = testServer({ clock });
  await api.ready();
  const state = { isReachable: true, written: "", nft: async () => {} };
  const user = controlPlaneNodeUser("n1");
  const client = createClient({
    transport: async (request) => {
      if (!state.isReachable) throw new Error("unreachable");
      return api.handler({ ...request, user });
    },
    userAgent: "test",
  });
  const addPolicy = (name: string, spec: object) =>
    jsonClient(api)("POST", "/apis/networking.k8s.io/v1/namespaces/default/networkpolicies", {
      metadata: { name },
      spec,
    });
  await addPolicy("only-metrics", {
    podSelector: { matchLabels: { app: "selected" } },
    ingress: [{ from: [{ podSelector: { matchLabels: { app: "client" } } }], ports: [{ port: "metrics" }] }],
  });
  await jsonClient(api)("POST", "/api/v1/namespaces/default/serviceaccounts", {
    metadata: { name: "default" },
  });
  state.isReachable = isReachable;
  const nodes = createInformer<Node>({ client, clock, logger: silentLogger, resource: resources.nodes });
  const run: Runner = async (_command, [flag], { input = "" } = {}) => {
    const dropped = Array.from(state.written.matchAll(/egress-pods \{ (\S+) : drop/g), ([, ip]) => [
      ip,
      { drop: null },
    ]);
    if (flag === "--json") return JSON.stringify({ nftables: [{ map: { elem: dropped } }] });
    await state.nft();
    state.written += input;
    return "";
  };
  const common = { clock, logger: silentLogger, run, readHandle: () => 1n };
  const clusterCidr = "10.42.0.0/16";
  const dnsAccess = new DnsAccess({ ...common, clusterCidr, readSubnets: () => ["10.42.0.1/24"] });
  const policies = new PolicyController({
    ...common,
    client,
    nodes,
    node: { name: "n1", nodeIP: "192.0.2.1", families: ["IPv4"], clusterCidr, ownServiceIPs: [] },
    recordDir,
    dnsAccess,
  });
  const advance = (ms: number) => clock.runUntil(clock.monotonicMs() + ms, () => 0);
  t.after(async () => {
    nodes.stop();
    await policies.close();
    await api.close();
  });
  return {
    state,
    async addRemotePod(app: string, ip: string) {
      const path = "/api/v1/namespaces/default/pods";
      const [metadata, containers] = [{ name: ip, labels: { app } }, [{ name: "main", image: "x" }]];
      await jsonClient(api)("POST", path, { metadata, spec: { nodeName: "n2", containers } });
      const status = { podIP: ip, podIPs: [{ ip }] };
      assert.equal((await jsonClient(api)("PATCH", `${path}/${ip}/status`, { status })).status, 200);
    },
    addPolicy,
    dnsAccess,
    recordDir,
    advance,
    /** Advances the clock until the work is done. */
    async during<T>(work: Promise<T>): Promise<T> {
      let isSettled = false;
      void Promise.allSettled([work]).then(() => (isSettled = true));
      await until(async () => {
        await advance(200);
        return isSettled;
      }, "the work");
      return work;
    },
    /** Resolves when the pod may start, with the scripts that nftables has accepted by then. */
    protect(app: string, ip: string, isStatic = false, namespace = "default") {
      const { metadata, ...rest } = pod(ip, app);
      return policies
        .protect(
          {
            ...rest,
            metadata: {
              ...metadata,
              namespace,
              resourceVersion: isStatic ? undefined : "1",
            } as Pod["metadata"],
          },
          { ips: [ip], isStatic },
        )
        .then(() => state.written);
    },
  };
}
