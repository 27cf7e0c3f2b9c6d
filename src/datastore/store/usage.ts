/** Measures what a store holds, for its quota and for the budget of its history. These sizes never affect `apply`. */

export interface Usage {
  /** The size of the existing keys with their values. */
  dataBytes: number;
  /** An estimate of the memory that a control-plane node needs for them. */
  memoryBytes: number;
}

/** What SQLite needs for a row, besides the key and the value. */
export const rowOverheadBytes = 100;
/** The caches of the API server and of the controllers keep the metadata of every object. */
const objectMemoryBytes = 3072;
/** An object that the controllers read is in memory both serialized and parsed. */
const parsedSizeFactor = 4;
/** The kinds whose values can leave memory: Secrets, ConfigMaps and most custom resources. */
const evictableKey =
  /^\/registry\/(secrets\/|configmaps\/(?!kube-system\/)|(?!(apiextensions|gateway\.networking)\.k8s\.io\/|[^/]*trivet\.dev\/)[^/]*\.)/;

export function rowBytes(key: string, valueBytes: number): number {
  return rowOverheadBytes + Buffer.byteLength(key) + valueBytes;
}

/** Adds a key to `usage`, or removes it. */
export function addUsage(usage: Usage, key: string, valueBytes: number, sign: 1 | -1): void {
  usage.dataBytes += sign * rowBytes(key, valueBytes);
  // The API server caches no key of another client of the etcd API.
  if (!key.startsWith("/registry/")) return;
  usage.memoryBytes +=
    sign * (objectMemoryBytes + (evictableKey.test(key) ? 0 : valueBytes * parsedSizeFactor));
}
