/**
 * Replaces a lab worker with the upstream kubelet and kube-proxy, which take over its Node, containerd and pod network.
 */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Client } from "#kube/client/types.ts";
import { nodes } from "#kube/kinds/resources.ts";
import type { Node } from "#kube/kinds/resources.ts";
import { isNodeReady } from "#control-plane/controllers/nodes/node-conditions.ts";
import type { Lab } from "#lab/lab.ts";
import { waitFor } from "../../e2e/harness/harness.ts";
import { maskKubeletSysctls, upstreamPrograms } from "../../scripts/upstream.ts";

export const containerdSocket = "/var/lib/trivet/containerd/c.sock";
const directory = "/var/lib/bench-kubelet";

/** The kubelet's defaults, except those that would prevent it from running in the lab or make it delete the images. */
const configuration = {
  kind: "KubeletConfiguration",
  apiVersion: "kubelet.config.k8s.io/v1beta1",
  containerRuntimeEndpoint: `unix://${containerdSocket}`,
  failSwapOn: false,
  failCgroupV1: false,
  imageGCHighThresholdPercent: 100,
  evictionHard: { "memory.available": "100Mi", "nodefs.available": "0%", "imagefs.available": "0%" },
  clusterDNS: ["10.96.0.10"],
};

export async function replaceWithUpstream(
  lab: Lab,
  api: Client,
  node: string,
): Promise<{ name: string; agent: number; proxy: number }> {
  await lab.stop(node);
  const kubeconfig = readFileSync(lab.pathOf("n1", "/var/lib/trivet/kubeconfig"), "utf8");
  const kubelet = await startKubelet(lab, api, node, kubeconfig);
  // With a nonzero conntrack value, kube-proxy would raise the limit of the whole host.
  const flags = [...identityFlags(node), "--proxy-mode=nftables", "--conntrack-max-per-core=0"];
  const proxy = await lab.spawn(node, "kube-proxy", [upstreamPrograms.path("kube-proxy"), ...flags], {
    once: true,
  });
  await waitFor("kube-proxy has installed its rules", () =>
    lab.mustRun(node, ["nft", "list", "table", "ip", "kube-proxy"]),
  );
  return { ...kubelet, proxy };
}

/** Starts the kubelet on a worker that has been stopped, and resolves when `api` reports its Node as Ready. */
export async function startKubelet(
  lab: Lab,
  api: Client,
  node: string,
  kubeconfig: string,
  settings: object = {},
): Promise<{ name: string; agent: number }> {
  const hostPath = lab.pathOf(node, directory);
  mkdirSync(hostPath);
  writeFileSync(join(hostPath, "config.json"), JSON.stringify({ ...configuration, ...settings }));
  writeFileSync(join(hostPath, "kubeconfig"), kubeconfig, { mode: 0o600 });
  await lab.mustRun(node, maskKubeletSysctls(directory));
  const binary = upstreamPrograms.path("kubelet");
  const version = (await lab.mustRun(node, [binary, "--version"])).trim().replace("Kubernetes ", "");
  const flags = [`--config=${directory}/config.json`, `--root-dir=${directory}/root`, ...identityFlags(node)];
  const agent = await lab.spawn(node, "kubelet", [binary, ...flags], { once: true });
  await waitFor("the kubelet is ready", async () => {
    const found = await api.get<Node>(nodes, undefined, node);
    return found.status.nodeInfo?.kubeletVersion === version && isNodeReady(found);
  });
  return { name: `kubelet ${version}`, agent };
}

function identityFlags(node: string): string[] {
  return [`--kubeconfig=${directory}/kubeconfig`, `--hostname-override=${node}`];
}
