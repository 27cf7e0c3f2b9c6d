/** Selects the volumes of a pod that need a plugin, and resolves their PVCs. Error messages match upstream's. */
import type { Volume } from "#kube/kinds/types/core-v1.d.ts";
import { errorMessage } from "#lib/base/errors.ts";
import type { Client } from "#kube/client/types.ts";
import { persistentVolumeClaims, persistentVolumes } from "#kube/kinds/resources.ts";
import type { Claim, Pod } from "./objects.ts";
import type { VolumeSpec } from "./plugin.ts";

/** The volume sources that the kubelet sets up without a plugin. */
const builtInSources = ["emptyDir", "image", "hostPath", "configMap", "secret", "downwardAPI", "projected"];

export function needsPlugin(volume: Volume): boolean {
  return !builtInSources.some((source) => source in volume);
}

/** Returns the volumes that containers use; upstream sets up no others. An ephemeral container can add more. */
export function usedVolumesOf(pod: Pod): Volume[] {
  const names = new Set(
    containersOf(pod).flatMap(({ volumeMounts = [], volumeDevices = [], env = [] }) => [
      ...[...volumeMounts, ...volumeDevices].map(({ name }) => name),
      ...env.flatMap(({ valueFrom }) => valueFrom?.fileKeyRef?.volumeName ?? []),
    ]),
  );
  return (pod.spec.volumes ?? []).filter(({ name }) => names.has(name));
}

/** Returns the number of `podCertificate` sources in the volumes that containers use. */
export function certificateCountOf(pod: Pod): number {
  const sources = usedVolumesOf(pod).flatMap(({ projected }) => projected?.sources ?? []);
  return sources.filter(({ podCertificate }) => podCertificate !== undefined).length;
}

export function pluginVolumesOf(pod: Pod): Volume[] {
  return usedVolumesOf(pod).filter(needsPlugin);
}

/** Returns the supplemental group in a PersistentVolume's GID annotation, which applies to all pods that use it. */
export function groupOf({ persistent }: VolumeSpec): number | undefined {
  const text = persistent?.volume.metadata.annotations?.["pv.beta.kubernetes.io/gid"] ?? "";
  return /^\d+$/.test(text) && Number(text) < 2 ** 31 ? Number(text) : undefined;
}

export async function resolveVolume(client: Client, pod: Pod, volume: Volume): Promise<VolumeSpec> {
  const claimName = claimNameOf(pod, volume);
  if (claimName === undefined) {
    const readOnly = (volume.csi ?? volume.nfs ?? volume.iscsi ?? volume.fc)?.readOnly === true;
    return { name: volume.name, inline: volume, isBlock: false, readOnly };
  }
  const persistent = await resolvePvc(client, pod, claimName, volume.ephemeral !== undefined).catch(
    (cause: unknown) => {
      throw new Error(`error processing PVC ${pod.metadata.namespace}/${claimName}: ${errorMessage(cause)}`, {
        cause,
      });
    },
  );
  const { metadata, spec } = persistent.volume;
  const isBlock = spec.volumeMode === "Block";
  const wrongList = isBlock ? "volumeMounts" : "volumeDevices";
  if (isNamedIn(pod, wrongList, volume.name))
    throw new Error(
      `volume ${volume.name} has volumeMode ${spec.volumeMode}, but is specified in ${wrongList}`,
    );
  // A PVC that the pod lists twice is mounted once. Each container mount applies its own readOnly flag.
  const readOnly = pluginVolumesOf(pod)
    .filter((each) => claimNameOf(pod, each) === claimName)
    .every((each) => each.persistentVolumeClaim?.readOnly);
  const isSourceReadOnly = (spec.csi ?? spec.nfs ?? spec.iscsi ?? spec.fc)?.readOnly === true;
  return { name: metadata.name, persistent, isBlock, readOnly: readOnly || isSourceReadOnly };
}

export function containersOf({ spec }: Pod) {
  return [...(spec.initContainers ?? []), ...spec.containers, ...(spec.ephemeralContainers ?? [])];
}

function isNamedIn(pod: Pod, list: "volumeMounts" | "volumeDevices", name: string): boolean {
  return containersOf(pod).some((container) => container[list]?.some((each) => each.name === name));
}

function claimNameOf(pod: Pod, { name, ephemeral, persistentVolumeClaim }: Volume): string | undefined {
  return ephemeral ? `${pod.metadata.name}-${name}` : persistentVolumeClaim?.claimName;
}

async function resolvePvc(client: Client, pod: Pod, claimName: string, isEphemeral: boolean) {
  const { namespace, name: podName, uid } = pod.metadata;
  const fetchFailed = (subject: string) => (cause: unknown) => {
    throw new Error(`failed to fetch ${subject} from API server: ${errorMessage(cause)}`, { cause });
  };
  const claim = await client
    .get<Claim>(persistentVolumeClaims, namespace, claimName)
    .catch(fetchFailed("PVC"));
  // With the finalizer, the PVC exists for as long as a pod uses it, so it must stay usable after a kubelet restart.
  if (
    claim.metadata.deletionTimestamp &&
    !claim.metadata.finalizers?.includes("kubernetes.io/pvc-protection")
  )
    throw new Error("PVC is being deleted");
  if (claim.status?.phase !== "Bound") throw new Error("PVC is not bound");
  const name = claim.spec.volumeName;
  if (!name) throw new Error("PVC has empty pvc.Spec.VolumeName");
  if (isEphemeral && !claim.metadata.ownerReferences?.some((owner) => owner.controller && owner.uid === uid))
    throw new Error(
      `PVC ${namespace}/${claimName} was not created for pod ${namespace}/${podName} (pod is not owner)`,
    );
  const volume = await client.get(persistentVolumes, undefined, name).catch(fetchFailed(`PV ${name}`));
  const { claimRef } = volume.spec;
  if (!claimRef)
    throw new Error(
      `found PV object ${name} but it has a nil pv.Spec.ClaimRef indicating it is not yet bound to the claim`,
    );
  if (claimRef.uid !== claim.metadata.uid)
    throw new Error(
      `found PV object ${name} but its pv.Spec.ClaimRef.UID ${claimRef.uid} does not point to claim.UID ${claim.metadata.uid}`,
    );
  return { claim, volume };
}
