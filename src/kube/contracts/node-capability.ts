/** Defines how a node advertises its capability number (`lib/base/capability.ts`) on its Node. */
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
