/**
 * Manages the certificates of the etcd-compatible API that Trivet's built-in datastore can serve. That API has its own
 * CA, so Kubernetes API and peer certificates grant no access to it, and its client certificates grant access to
 * nothing else. The CA key is derived from the cluster CA key, so all nodes accept the same clients, although each has
 * its own CA certificate.
 */
import { join } from "node:path";
import { readIfExists, writeFileAtomicSync } from "#lib/host/files.ts";
import type { Authorities } from "./authorities.ts";
import { createAuthority, daysLeft } from "./certificates.ts";
import { deriveKey, matchesKey } from "./derived-key.ts";
import { ensureLeaf, leafDays } from "./pki.ts";
import type { CertificateRequest, KeyAndCertificate } from "./signing.ts";

const authorityDays = 3650;

export interface EtcdPki {
  /** The CA certificate (PEM) used to verify clients. */
  authorityCertificate: string;
  server: KeyAndCertificate;
}

export interface EtcdPkiOptions {
  directory: string;
  /** The names and addresses that clients use to reach this node. */
  hosts: string[];
}

/**
 * Issues missing or expiring certificates, and writes `ca.crt`, `client.crt` and `client.key` to `directory` for
 * etcdctl.
 */
export async function ensureEtcdPki(
  { directory, hosts }: EtcdPkiOptions,
  authorities: Authorities,
  nowMs: number,
): Promise<EtcdPki> {
  const authorityPath = join(directory, "ca.crt");
  const written = readIfExists(authorityPath) ?? "";
  const authority = await deriveAuthority(authorities, written, nowMs);
  const leaf = (name: string, commonName: string, names: string[], usages: CertificateRequest["usages"]) =>
    ensureLeaf(join(directory, name), authority, { commonName, hosts: names, usages }, nowMs);
  const server = await leaf("server", "trivet-etcd", hosts, ["server", "client"]);
  await leaf("client", "trivet-etcd-client", [], ["client"]);
  if (written !== authority.certificate) writeFileAtomicSync(authorityPath, authority.certificate);
  return { authorityCertificate: authority.certificate, server };
}

async function deriveAuthority(
  { cluster }: Authorities,
  certificate: string,
  nowMs: number,
): Promise<KeyAndCertificate> {
  const key = deriveKey(cluster.key, "etcd");
  if (matchesKey(certificate, key) && daysLeft(certificate, nowMs) > leafDays) return { key, certificate };
  return createAuthority("trivet-etcd-ca", authorityDays, key);
}
