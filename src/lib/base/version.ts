/** Defines the versions of Trivet and of the Kubernetes API that it serves. */

/** Trivet's own version. */
export const version = "0.6.0";

/** The Kubernetes minor version that Trivet serves. CONTRIBUTING.md describes how to raise it. */
export const kubernetesMinorVersion = "1.37";

/** The oldest Kubernetes version that other nodes may serve during an upgrade. It is that of the previous release. */
export const kubernetesMin = "1.37";

/** The Kubernetes release whose API Trivet implements, with Trivet's version as build metadata. */
export const kubernetesVersion = `v${kubernetesMinorVersion}.0+trivet.${version}`;

/**
 * Parses a Node's `kubeletVersion` into the Kubernetes minor version (`level`) and the Trivet version. Returns
 * undefined if the kubelet is not Trivet's.
 */
export function parseKubeletVersion(kubeletVersion = ""): { level: string; version: string } | undefined {
  const parts = /^v(\d+\.\d+)\.\d+\+trivet\.(.+)/.exec(kubeletVersion);
  return parts === null ? undefined : { level: parts[1]!, version: parts[2]! };
}
