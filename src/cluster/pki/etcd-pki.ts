/**
 * Manages the certificates of the etcd-compatible API that Trivet's built-in datastore can serve. That API has its own
 * CA, so Kubernetes API and peer certificates grant no access to it, and its client certificates grant access to
 * nothing else. The CA is stored in the datastore, so that all nodes, including those that join later, accept the same
 * clients. The leaf certificates are local files.
 */
import { join } from "node:path";
import { encode, readStored } from "#cluster/state/stored-json.ts";
import { assert } from "#lib/base/assert.ts";
import type { Backend } from "#lib/backend/backend.ts";
import { createAuthority } from "./certificates.ts";
import { readIfExists, writeFileAtomicSync } from "#lib/host/files.ts";
import { ensureLeaf } from "./pki.ts";
import { keyAndCertificateSchema } from "./authorities.ts";
import type { CertificateRequest, KeyAndCertificate } from "./signing.ts";

/** The CA's datastore key, which is not accessible through the Kubernetes API. */
const authorityKey = "/trivet/etcd-authority";
const authorityDays = 3650;

export interface EtcdPki {
  /** The CA certificate (PEM) used to verify clients. */
  authorityCertificate: string;
  server: KeyAndCertificate;
}

/**
 * Issues missing or expiring certificates, and writes `ca.crt`, `client.crt` and `client.key` to `directory` for
 * etcdctl. `hosts` lists the names and addresses that clients use to reach this node.
 */
export async function ensureEtcdPki(
  backend: Backend,
  directory: string,
  hosts: string[],
  nowMs: number,
): Promise<EtcdPki> {
  const authority = await ensureAuthority(backend);
  const leaf = (name: string, commonName: string, names: string[], usages: CertificateRequest["usages"]) =>
    ensureLeaf(join(directory, name), authority, { commonName, hosts: names, usages }, nowMs);
  const server = await leaf("server", "trivet-etcd", hosts, ["server", "client"]);
  await leaf("client", "trivet-etcd-client", [], ["client"]);
  const authorityPath = join(directory, "ca.crt");
  if (readIfExists(authorityPath) !== authority.certificate)
    writeFileAtomicSync(authorityPath, authority.certificate);
  return { authorityCertificate: authority.certificate, server };
}

/** Creates the CA on first use. If two nodes race, both use the CA of the winner. */
async function ensureAuthority(backend: Backend): Promise<KeyAndCertificate> {
  const read = () => readStored(backend, authorityKey, keyAndCertificateSchema);
  const existing = await read();
  if (existing !== undefined) return existing;
  const created = await createAuthority("trivet-etcd-ca", authorityDays);
  await backend.transact({
    compare: [{ key: authorityKey, target: "create", operator: "=", number: 0 }],
    success: [{ type: "put", key: authorityKey, value: encode(created) }],
    failure: [],
  });
  const stored = await read();
  assert(stored !== undefined, "the etcd CA must exist after it was written");
  return stored;
}
