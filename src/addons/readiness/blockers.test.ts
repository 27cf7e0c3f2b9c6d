import assert from "node:assert/strict";
import { test } from "node:test";
import { StatusError } from "#lib/base/errors.ts";
import { addonParts } from "#main/addons.ts";
import { portsAnnotation } from "#ingress/names.ts";
import type { ApiClient } from "#kube/client/types.ts";
import { fencingCondition, fencingTaint } from "#kube/contracts/fencing.ts";
import type { Node, Pod } from "#kube/kinds/resources.ts";
import { createBlockerFinder } from "./blockers.ts";

function node(name: string, fencing?: { status: string; reason?: string; message?: string }): Node {
  const conditions = [
    { type: "Ready", status: "True" },
    ...(fencing ? [{ type: fencingCondition, ...fencing }] : []),
  ];
  return {
    metadata: { name, annotations: { [portsAnnotation]: '{"80":""}' } },
    status: { conditions, nodeInfo: { kubeletVersion: "v1.37.0+trivet.0.5.0" } },
  } as unknown as Node;
}

function pod(name: string, hostPort: number): Pod {
  const containers = [{ name, ports: [{ containerPort: 80, hostPort }] }];
  return { metadata: { name, namespace: "default" }, spec: { nodeName: "n1", containers } } as Pod;
}

/** Returns a function that polls once, and the names of all pods that the API has sent. */
function watchAddon(name: string, cluster: { nodes: Node[]; pods: Pod[] }) {
  const sentPods: string[] = [];
  const list: ApiClient["list"] = async ({ plural }, { fieldSelector = "" } = {}) => {
    if (plural === "nodes") return { items: cluster.nodes } as never;
    const wanted = /metadata\.name=([^,]+)/.exec(fieldSelector)?.[1];
    const items = cluster.pods.filter(({ metadata }) => wanted === undefined || metadata.name === wanted);
    sentPods.push(...items.map(({ metadata }) => metadata.name));
    return { items } as never;
  };
  const find = createBlockerFinder(
    { addonCheck: async (each) => addonParts[each]?.check?.() },
    { list } as ApiClient,
    [name],
  );
  const addons = [{ name, description: "", enabled: true, running: true }];
  return { sentPods, poll: async () => (await find(addons)).map(({ kind, cause }) => `${kind}: ${cause}`) };
}

test("all pods are listed once, and a pod on an ingress port is followed until it is gone", async () => {
  const cluster = { nodes: [node("n1")], pods: [pod("other", 8080), pod("web", 443)] };
  const { poll, sentPods } = watchAddon("ingress", cluster);
  const expected = ["fault: node n1: pod default/web receives the traffic of port 443; remove its hostPort"];
  assert.deepEqual([await poll(), await poll()], [expected, expected]);
  cluster.pods.pop();
  assert.deepEqual(await poll(), []);
  assert.deepEqual(sentPods, ["other", "web", "web"]);
});

test("fencing works only on the nodes that status counts as ready for it", async () => {
  const nodes = [
    node("n1", { status: "True" }),
    node("n2"),
    node("n3", { status: "False", reason: "NoWatchdog", message: "no watchdog" }),
    { ...node("n4", { status: "True" }), spec: { taints: [fencingTaint] } },
  ];
  assert.deepEqual(await watchAddon("fencing", { nodes, pods: [] }).poll(), [
    "starting: waiting for the watchdog of n2",
    "fault: node n3 cannot be fenced: no watchdog",
    "fault: node n4 cannot be fenced: fenced, and out of service until it is back",
  ]);
});

test("replicated storage names the nodes whose volumes cannot fail over", async () => {
  const nodes = [node("n1", { status: "False", reason: "NoWatchdog", message: "no watchdog" })];
  const [first = ""] = await watchAddon("replicated-storage", { nodes, pods: [] }).poll();
  assert.match(first, /^fault: node n1 cannot be fenced: no watchdog; volumes on that node cannot fail over/);
});

test("a failing metrics API is reported with its add-on, and with the APIService that diverts it", async () => {
  const service = { namespace: "kube-system", name: "metrics-server" };
  for (const [spec, expected] of [
    [{ service }, /^metrics fault: the APIService v1beta1.metrics.k8s.io .* kube-system\/metrics-server/],
    [{}, /^metrics starting: .*service unavailable$/],
  ] as const) {
    const list: ApiClient["list"] = async ({ group, plural }) => {
      if (group === "metrics.k8s.io") throw new StatusError("ServiceUnavailable", "service unavailable");
      return {
        items: plural === "nodes" ? [] : [{ metadata: { name: "v1beta1.metrics.k8s.io" }, spec }],
      } as never;
    };
    const checks = { addonCheck: async () => addonParts.metrics?.check?.() };
    const addons = [{ name: "metrics", description: "", enabled: true, running: true }];
    const found = await createBlockerFinder(checks, { list } as ApiClient, ["metrics"])(addons);
    assert.match(found.map(({ addon, kind, cause }) => `${addon} ${kind}: ${cause}`).join(), expected);
  }
});
