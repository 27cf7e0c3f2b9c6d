/** Defines how a node advertises its capability number (`lib/base/capability.ts`) on its Node. */
import { capabilities } from "#lib/base/capability.ts";
import type { Feature } from "#lib/base/capability.ts";
import { capabilityOfRelease } from "#lib/base/old-releases.ts";
import { parseKubeletVersion } from "#lib/base/version.ts";
import type { Node } from "#kube/kinds/types/core-v1.d.ts";

/** The kubelet writes it together with its status, so it changes at the same time as `kubeletVersion`. */
export const capabilityAnnotation = "trivet.dev/capability";

/** Returns undefined if the kubelet is not Trivet's. */
export function capabilityOfNode(node: Node): number | undefined {
  const release = parseKubeletVersion(node.status?.nodeInfo?.kubeletVersion);
  const advertised = Number(node.metadata.annotations?.[capabilityAnnotation]) || undefined;
  return release && capabilityOfRelease(release.version, advertised);
}

/** Reports whether the node runs a Trivet that is too old for the feature. It is false for an upstream kubelet. */
export function nodePredates(node: Node | undefined, feature: Feature): boolean {
  return ((node && capabilityOfNode(node)) ?? Infinity) < capabilities[feature];
}
