/**
 * Parses the parameters of a local StorageClass into a `Placement`, which says where and how a node creates volumes.
 * Also computes volume sizes and capacity.
 */
import type { Int64 } from "#lib/base/exact-json.ts";
import { formatQuantity } from "#kube/kinds/quantity.ts";
import type { Placement } from "./calls.ts";

export const mebibyte = 1024 * 1024;
/** A new volume of any type and size holds at least one file for this much of its size. */
export const bytesPerFile = 8192;
const csiFsTypeParameter = "csi.storage.k8s.io/fstype";
const knownParameters = [
  "directory",
  "volumeGroup",
  "enforcement",
  "fsType",
  "overcommit",
  "replicas",
  "failover",
  "writeThrough",
];

/** Returns an error message if the parameters are invalid. */
export function parsePlacement(parameters: Readonly<Record<string, string>> = {}): Placement | string {
  const unknown = Object.keys(parameters).find(
    (key) => key !== csiFsTypeParameter && !knownParameters.includes(key),
  );
  if (unknown !== undefined)
    return `unknown parameter "${unknown}": valid parameters are ${knownParameters.join(", ")}`;
  const { directory, volumeGroup, enforcement, overcommit = "1", replicas = "1" } = parameters;
  const fsType = parameters["fsType"] ?? parameters[csiFsTypeParameter] ?? "ext4";
  if (fsType !== "ext4" && fsType !== "xfs") return `fsType must be ext4 or xfs, not "${fsType}"`;
  // A class without replicas may have it too, because a converted volume keeps its class.
  const { failover = "fenced" } = parameters;
  if (failover !== "fenced" && failover !== "fast")
    return `failover must be fenced or fast, not "${failover}"`;
  if (replicas !== "1" && replicas !== "2") return `replicas must be 1 or 2, not "${replicas}"`;
  const { writeThrough = "false" } = parameters;
  if (writeThrough !== "true" && writeThrough !== "false")
    return `writeThrough must be true or false, not "${writeThrough}"`;
  if (
    replicas === "2" &&
    (volumeGroup !== undefined || overcommit !== "1" || (enforcement ?? "image") !== "image")
  )
    return "a replicated volume is a preallocated image: remove volumeGroup, overcommit and enforcement";
  if (volumeGroup !== undefined) {
    const other = ["directory", "enforcement", "overcommit"].find((key) => key in parameters);
    if (other !== undefined) return `volumeGroup and ${other} are mutually exclusive`;
    if (!/^[\w+][\w.+-]{0,126}$/.test(volumeGroup))
      return `"${volumeGroup}" is not a valid volume group name`;
    return { volumeGroup, fsType, overcommit: 1 };
  }
  if (directory !== undefined && !/^\/[^\0\n]+$/.test(directory))
    return `directory must be an absolute path below /, not "${directory}"`;
  if (!/^\d{1,3}(\.\d+)?$/.test(overcommit) || Number(overcommit) < 1)
    return `overcommit must be a number from 1 to 999, not "${overcommit}"`;
  const placement: Placement = { fsType, overcommit: Number(overcommit), ...(directory && { directory }) };
  if (replicas === "2") return { ...placement, enforcement: "image", replicas: 2 };
  if (enforcement === undefined) return placement;
  if (enforcement === "quota" || enforcement === "image" || enforcement === "none")
    return { ...placement, enforcement };
  return `enforcement must be quota, image or none, not "${enforcement}"`;
}

/** Rounds up to whole mebibytes, and to the file system's minimum size. */
export function volumeSize(requestedBytes: number, fsType: Placement["fsType"] | undefined): number {
  const minMebibytes = fsType === undefined ? 1 : { ext4: 4, xfs: 300 }[fsType];
  return Math.max(Math.ceil(requestedBytes / mebibyte), minMebibytes) * mebibyte;
}

/** Formats a size as a quantity, such as "8Gi". */
export function formatVolumeSize(bytes: Int64): string {
  return formatQuantity({ nano: BigInt(bytes) * 1_000_000_000n, format: "BinarySI" });
}

export interface DirectorySpace {
  totalBytes: number;
  availableBytes: number;
  /** The total size of the volumes on this file system. `usedBytes` is the part that they have filled. */
  committedBytes: number;
  usedBytes: number;
  /** True if the file system also holds the datastore and container images. */
  isNodeDisk: boolean;
}

/** Returns the space that is reserved for the node: a tenth of its own disk, up to 10 GiB. */
export function nodeReservedBytes({
  isNodeDisk,
  totalBytes,
}: Pick<DirectorySpace, "isNodeDisk" | "totalBytes">): number {
  return isNodeDisk ? Math.min(totalBytes / 10, 10_240 * mebibyte) : 0;
}

/** Returns the capacity for new volumes, if every existing volume fills up. `mustBeFree` caps it at the free space. */
export function remainingCapacity(space: DirectorySpace, overcommit: number, mustBeFree = false): number {
  const freeBytes = space.availableBytes - nodeReservedBytes(space);
  if (freeBytes <= 0) return 0;
  const remainingBytes = (freeBytes + space.usedBytes) * overcommit - space.committedBytes;
  const bytes = mustBeFree ? Math.min(remainingBytes, freeBytes) : remainingBytes;
  return Math.max(Math.floor(bytes / mebibyte), 0) * mebibyte;
}
