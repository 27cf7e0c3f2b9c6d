/**
 * Retires the etcd API's CA of a cluster that stored it in the datastore, with its key in plaintext. A witness may have
 * a copy of that key, so sealing it would not help. Nodes use the derived CA instead (`etcd-pki.ts`).
 */
import { join } from "node:path";
import { writeStored } from "#cluster/state/stored-json.ts";
import type { Backend } from "#lib/backend/backend.ts";
import { readIfExists } from "#lib/host/files.ts";
import { deriveKey, matchesKey } from "./derived-key.ts";
import { readTrust } from "./key-state.ts";

export function deleteStoredEtcdAuthority(backend: Backend): Promise<void> {
  return writeStored(backend, "/trivet/etcd-authority", undefined);
}

/** Whether the etcd API of this control-plane node has issued certificates that its next start will reject. */
export function replacesEtcdAuthority(dataDir: string): boolean {
  const certificate = readIfExists(join(dataDir, "etcd/ca.crt"));
  if (certificate === undefined) return false;
  return !matchesKey(certificate, deriveKey(readTrust(dataDir).settled.cluster.key, "etcd"));
}
