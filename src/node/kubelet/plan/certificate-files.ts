/** Computes the text of the files of `clusterTrustBundle` and `podCertificate` sources. */
import { canonicalBase64 } from "#kube/kinds/base64.ts";
import { parsePemBlocks } from "#kube/kinds/core/key-pair.ts";
import { matchesLabelSelector } from "#kube/kinds/label-selector.ts";
import type { ClusterTrustBundle } from "#kube/kinds/types/certificates-v1.d.ts";
import type { ClusterTrustBundleProjection, PodCertificateProjection } from "#kube/kinds/types/core-v1.d.ts";

/** Both are PEM. */
export interface Credential {
  key: string;
  chain: string;
}

/**
 * Returns the distinct certificates of the selected bundles, or undefined if a required source selects none. They are
 * sorted, so that the file changes only if the set does.
 */
export function trustBundleText(
  { name, signerName, labelSelector, optional }: ClusterTrustBundleProjection,
  bundles: readonly ClusterTrustBundle[],
): string | undefined {
  const selected = bundles.filter(({ metadata, spec }) =>
    name === undefined
      ? spec.signerName === signerName && matchesLabelSelector(labelSelector, metadata.labels)
      : metadata.name === name,
  );
  if (selected.length === 0 && !optional) return undefined;
  return [...new Set(selected.flatMap(({ spec }) => certificatesOf(spec.trustBundle)))].sort().join("");
}

export function missingBundleMessage({ name }: ClusterTrustBundleProjection): string {
  return name === undefined
    ? "combination of signerName and labelSelector matched zero ClusterTrustBundles"
    : `while getting ClusterTrustBundle: clustertrustbundle.certificates.k8s.io ${JSON.stringify(name)} not found`;
}

/** Returns the path and the text of each file of the source. Without a credential, the texts are undefined. */
export function credentialFiles(
  { keyPath, certificateChainPath, credentialBundlePath }: PodCertificateProjection,
  credential: Credential | undefined,
): [path: string, text: string | undefined][] {
  const files = [
    [keyPath, credential?.key],
    [certificateChainPath, credential?.chain],
    [credentialBundlePath, credential && credential.key + credential.chain],
  ];
  return files.flatMap(([path, text]) => (path ? [[path, text]] : []));
}

/** Writes each block again in canonical form, without headers or the text around it. */
export function certificatesOf(pem: string): string[] {
  return parsePemBlocks(pem).map(({ content }) => {
    const lines = canonicalBase64(content).replaceAll(/.{1,64}/g, "$&\n");
    return `-----BEGIN CERTIFICATE-----\n${lines}-----END CERTIFICATE-----\n`;
  });
}
