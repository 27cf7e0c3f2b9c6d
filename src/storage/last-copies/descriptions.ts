/** Names each kind of last copy, in the same words for the cluster's view and the node's disk. */
import type { LastCopy } from "./policy.ts";

export const registryCopy: LastCopy = {
  kind: "registry",
  id: "",
  description: `the built-in registry's images, which "trivet registry move" on another control-plane node takes over`,
};

export function volumeCopy(volume: { id: string; isSnapshot: boolean; owner: string | undefined }): LastCopy {
  const { id, isSnapshot, owner } = volume;
  const description = owner
    ? `${isSnapshot ? "snapshot" : "volume of PVC"} ${owner}`
    : `volume or snapshot ${id}`;
  return { kind: "volume", id, description };
}

export function replicaCopy(volume: string): LastCopy {
  return { kind: "replicated-volume", id: volume, description: `the last current copy of ${volume}` };
}

export function imageCopy(name: string): LastCopy {
  return { kind: "image", id: name, description: `imported image ${name}` };
}
