/** Upstream's kubelet in the place of a lab worker's own agent: it takes over the Node, the containerd and the pods' network. */
import { copyFileSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Client } from "#client/types.ts";
import { nodes } from "#controllers/kubernetes.ts";
import type { Node } from "#controllers/kubernetes.ts";
import { isNodeReady } from "#controllers/nodes/node-conditions.ts";
import type { Lab } from "#lab/lab.ts";
import { findProcess } from "#lab/node-process.ts";
import { waitFor } from "../../e2e/harness.ts";
import { upstreamPrograms } from "../../scripts/upstream.ts";

const directory = "/var/lib/bench-kubelet";

/** The kubelet would set these for the whole machine. It is shown files in their place. */
const tunables = [
  "vm/overcommit_memory",
  "vm/panic_on_oom",
  "kernel/panic",
  "kernel/panic_on_oops",
  "kernel/keys/root_maxkeys",
  "kernel/keys/root_maxbytes",
];

/** Its defaults, but for what would keep it from running here or make it remove the images. */
const configuration = {
  kind: "KubeletConfiguration",
  apiVersion: "kubelet.config.k8s.io/v1beta1",
  containerRuntimeEndpoint: "unix:///var/lib/trivet/containerd/c.sock",
  failSwapOn: false,
  failCgroupV1: false,
  imageGCHighThresholdPercent: 100,
  evictionHard: { "memory.available": "100Mi", "nodefs.available": "0%", "imagefs.available": "0%" },
  clusterDNS: ["10.96.0.10"],
};

export async function replaceByKubelet(
  lab: Lab,
  api: Client,
  node: string,
): Promise<{ pid: number; version: string }> {
  await lab.stop(node);
  const place = lab.pathOf(node, directory);
  mkdirSync(place);
  writeFileSync(join(place, "config.json"), JSON.stringify(configuration));
  copyFileSync(lab.pathOf("n1", "/var/lib/trivet/kubeconfig"), join(place, "kubeconfig"));
  const hide = `for each; do copy=${directory}/\${each##*/}; cat /proc/sys/$each > $copy; mount --bind $copy /proc/sys/$each; done`;
  await lab.must(node, ["sh", "-ec", hide, "sh", ...tunables]);
  const program = upstreamPrograms.path("kubelet");
  const version = (await lab.must(node, [program, "--version"])).trim().replace("Kubernetes ", "");
  const flags = [
    `--config=${directory}/config.json`,
    `--kubeconfig=${directory}/kubeconfig`,
    `--root-dir=${directory}/root`,
  ];
  await lab.spawn(node, "kubelet", [program, ...flags, `--hostname-override=${node}`], { once: true });
  await waitFor("the kubelet is ready", async () => {
    const found = await api.get<Node>(nodes, undefined, node);
    return found.status.nodeInfo?.kubeletVersion === version && isNodeReady(found);
  });
  return { pid: findProcess(lab.id, node, /^\S*kubelet --config/)!.pid, version };
}
