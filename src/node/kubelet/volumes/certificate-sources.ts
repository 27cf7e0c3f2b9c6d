/**
 * Collects the files of a projected volume's trust bundles and certificates. A source that has no content keeps the
 * files that the volume already has, so that the rest of the volume, such as a token, is still updated.
 */
import { maxCertificatesPerPod } from "#kube/contracts/pod-certificates.ts";
import { aggregateMessages } from "#kube/kinds/field-error.ts";
import type { Volume, VolumeProjection } from "#kube/kinds/types/core-v1.d.ts";
import { certificateCountOf } from "#node/volumes/pod-volumes.ts";
import type { PodCertificates } from "../certificates/pod-certificates.ts";
import { credentialFiles, missingBundleMessage, trustBundleText } from "../plan/certificate-files.ts";
import type { ReferenceCache } from "../references.ts";
import type { Pod } from "../types.ts";
import { readCurrentFile } from "./atomic-writer.ts";

export interface CertificateSources {
  /** The content of each source's files, by path. */
  files: Map<VolumeProjection, Map<string, Uint8Array>>;
  /** Set if a required bundle has disappeared, or a certificate will not be renewed. Throw it after the volume is written. */
  failure: Error | undefined;
}

/** Rejects if a source has neither content nor earlier files. The caller must exclude other writers of `directory`. */
export async function readCertificateSources(
  { pod, volume, directory }: { pod: Pod; volume: Volume; directory: string },
  references: ReferenceCache,
  certificates: PodCertificates | undefined,
): Promise<CertificateSources> {
  const files: CertificateSources["files"] = new Map();
  const problems: string[] = [];
  let isComplete = true;
  const hasTooMany =
    volume.projected?.sources?.some((each) => each.podCertificate) &&
    certificateCountOf(pod) > maxCertificatesPerPod;
  if (hasTooMany) problems.push(`a pod can mount at most ${maxCertificatesPerPod} podCertificate sources`);
  for (const [index, source] of (volume.projected?.sources ?? []).entries()) {
    const { clusterTrustBundle: bundle, podCertificate } = source;
    const certificate = certificates?.get(pod.metadata.uid, volume.name, index);
    const texts = podCertificate ? credentialFiles(podCertificate, certificate?.credential) : [];
    if (bundle) {
      const text = trustBundleText(bundle, references.trustBundles());
      texts.push([bundle.path, text]);
      if (text === undefined) problems.push(missingBundleMessage(bundle));
    }
    for (const [path, text] of texts) {
      const data = text === undefined ? await readCurrentFile(directory, path) : Buffer.from(text);
      if (data !== undefined) files.getOrInsert(source, new Map()).set(path, data);
      else isComplete = false;
      if (data === undefined && podCertificate && !hasTooMany)
        problems.push(certificate?.problem ?? "the pod is not synced yet");
    }
  }
  const failure = problems.length === 0 ? undefined : new Error(aggregateMessages(problems));
  if (!isComplete) throw failure!;
  return { files, failure };
}
