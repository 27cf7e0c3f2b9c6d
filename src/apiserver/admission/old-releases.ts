/** Guards the signer and the kubelets of release 0.4.0 and earlier, which can still run during an upgrade. */
import type { ResourceRegistry } from "#apiserver/registry/registry.ts";
import { storedOf } from "#apiserver/registry/stored.ts";
import { nodePredates } from "#kube/contracts/node-capability.ts";
import { isMirrorPod } from "#kube/kinds/core/pod-references.ts";
import type { Pod } from "#kube/kinds/types/core-v1.d.ts";
import type { AdmissionRequest } from "./admission.ts";
import { isNewPod } from "./pod-defaults.ts";

/**
 * Returns the content of everything in `spec.request` that looks like a PEM block. That signer passes the whole text to
 * the X.509 library, which accepts a block of any type and in the middle of a line.
 */
export function blocksForOldSigners(encoded: string): Buffer[] {
  const [, ...blocks] = Buffer.from(encoded, "base64").toString("latin1").split("-----BEGIN ");
  return blocks.map((block) => {
    const lines = (block.split("-----")[1] ?? "").split("\n");
    return Buffer.from(lines.filter((line) => !line.includes(":")).join(""), "base64");
  });
}

/**
 * Those kubelets run a pod with an empty `spec.resources` as BestEffort, whatever its stored class, so their upgrade
 * would change its cgroup. Without the field, every release derives the class from the containers.
 */
export function dropEmptyPodResources(registry: ResourceRegistry, request: AdmissionRequest): void {
  if (!isNewPod(request) || isMirrorPod(request.object!)) return;
  const { spec } = request.object as Pod;
  if (spec?.resources === undefined || Object.keys(spec.resources).length > 0) return;
  const nodes = storedOf(registry.builtIn("", "nodes")).cache.list("");
  if (nodes.some((each) => nodePredates(each.decode(), "kubernetes137"))) delete spec.resources;
}
