/** Lists and renews the certificates of this node. */
import { X509Certificate } from "node:crypto";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import * as v from "valibot";
import { waitUntil } from "#lib/async/wait.ts";
import { daysLeft, expiryWarnings } from "#cluster/pki/certificates.ts";
import { queryManagement } from "#ops/admin-client/management-client.ts";
import { requireNode } from "#ops/admin-client/node-access.ts";
import { findNode, renewalSignal } from "#ops/service/process-control.ts";

const renewalTimeoutMs = 60_000;

export interface CertificateInfo {
  /** The path, relative to the data directory. */
  file: string;
  subject: string;
  ends: string;
  daysLeft: number;
  /** True for a CA, which only a key rotation replaces. */
  isAuthority: boolean;
}

/**
 * Returns the names of the renewed certificates. Returns undefined on a worker or a witness (a node that only votes in
 * the datastore), which has only one.
 */
export async function renewCertificates(dataDir: string): Promise<string[] | undefined> {
  const { role } = requireNode(dataDir);
  if (role !== "control-plane") return renewBySignal(dataDir, role === "worker" ? "agent" : "peer");
  const response = v.object({ renewed: v.array(v.string()) });
  return (await queryManagement(response, dataDir, "POST", "certificates/renew")).renewed;
}

/**
 * Workers and witnesses have no management API. A signal makes them request a new certificate from the control plane.
 */
async function renewBySignal(dataDir: string, name: "agent" | "peer"): Promise<undefined> {
  const node = findNode(dataDir);
  if (node === undefined)
    throw new Error('the node is not running, so it cannot request a certificate: run "trivet start"');
  const path = join(dataDir, "pki", `${name}.crt`);
  const oldPem = readFileSync(path, "utf8");
  process.kill(node.pid, renewalSignal);
  if (!(await waitUntil(() => readFileSync(path, "utf8") !== oldPem, { timeoutMs: renewalTimeoutMs })))
    throw new Error("timed out waiting for a new certificate from the control plane: see the node's log");
}

/** Lists all certificates in the data directory. Private keys are not read. */
export function listCertificates(dataDir: string, nowMs: number): CertificateInfo[] {
  return ["pki", "etcd"].flatMap((directory) => {
    const path = join(dataDir, directory);
    const files = existsSync(path) ? readdirSync(path).toSorted() : [];
    return files
      .filter((file) => file.endsWith(".crt"))
      .map((file) => readCertificateInfo(dataDir, `${directory}/${file}`, nowMs));
  });
}

export function authorityWarnings(dataDir: string, nowMs: number): string[] {
  return listCertificates(dataDir, nowMs)
    .filter(({ isAuthority }) => isAuthority)
    .flatMap(({ file }) =>
      expiryWarnings({ [`the CA ${file}`]: readFileSync(join(dataDir, file), "utf8") }, nowMs),
    );
}

function readCertificateInfo(dataDir: string, file: string, nowMs: number): CertificateInfo {
  const pem = readFileSync(join(dataDir, file), "utf8");
  let certificate: X509Certificate;
  try {
    certificate = new X509Certificate(pem);
  } catch (cause) {
    throw new Error(`${join(dataDir, file)} is corrupt: it is not a valid certificate`, { cause });
  }
  return {
    file,
    subject: /^CN=(.+)$/m.exec(certificate.subject)?.[1] ?? certificate.subject,
    ends: certificate.validToDate.toISOString().slice(0, 10),
    daysLeft: Math.floor(daysLeft(pem, nowMs)),
    isAuthority: certificate.ca,
  };
}
