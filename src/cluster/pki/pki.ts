/**
 * Reads and writes a node's keys and certificates under `DATA/pki`. A control-plane node holds the CA keys and issues
 * its own leaf certificates. It reissues them when they are about to expire or its addresses change. A worker holds
 * only the CA certificate and its own key pair.
 */
import { isValidPem, mustRead, pkiPath, readKeyPair, requireValidFiles } from "./files.ts";
import { readTrust, writePemFiles } from "./key-state.ts";
import type { Trust } from "./trust.ts";
import { nthAddressInCidr, familiesIn } from "#kube/kinds/ip-families.ts";
import { readApiServers } from "#cluster/state/api-servers.ts";
import { keyMatchesCertificate, certificateCovers, needsRenewal, issueCertificate } from "./certificates.ts";
import { readIfExists, writeFileAtomicSync } from "#lib/host/files.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { epochHosts } from "#datastore/replica/peers/revocations.ts";
import { memberGroupOf } from "./node-credentials.ts";
import { readNodeSettings } from "#cluster/state/node-settings.ts";
import type { CertificateRequest, KeyAndCertificate } from "./signing.ts";

export const leafDays = 365;

export interface NodePki {
  trust: Trust;
  apiServer: KeyAndCertificate;
  /** The API server's client certificate for requests to kubelets. */
  apiClient: KeyAndCertificate;
  /** The kubelet's certificate. It serves port 10250, and authenticates to the API server as "system:node:NAME". */
  agent: KeyAndCertificate;
  peer: KeyAndCertificate;
  admin: KeyAndCertificate;
}

/** The common name of the API server's serving certificate. */
export const apiServerName = "kube-apiserver";
/** The common name of the API server's kubelet client certificate. */
const apiClientName = "trivet:api-server";

/** Returns the default SANs of the API server's certificate. */
export function apiServerHosts(identity: NodeIdentity): string[] {
  const domain = identity.settings.clusterDomain;
  return [
    "kubernetes",
    "kubernetes.default",
    "kubernetes.default.svc",
    `kubernetes.default.svc.${domain}`,
    "localhost",
    identity.name,
    "127.0.0.1",
    nthAddressInCidr(identity.settings.serviceCidr, 1),
    identity.address,
    ...(familiesIn(identity.settings.serviceCidr).includes("IPv6") ? ["::1"] : []),
    ...(identity.secondAddress === undefined ? [] : [identity.secondAddress]),
  ];
}

/** Returns the SANs that the administrator added: tls-sans and the cluster's API address. */
export function extraApiSans(dataDir: string): string[] {
  return readNodeSettings(dataDir)["tls-sans"].concat(readApiServers(dataDir).address ?? []);
}

/**
 * Reads the node's certificates, and reissues those that are missing, about to expire or missing a SAN. With `force`,
 * reissues all of them.
 */
export async function ensureNodePki(
  dataDir: string,
  identity: NodeIdentity,
  nowMs: number,
  force = false,
): Promise<NodePki> {
  const trust = readTrust(dataDir);
  writePemFiles(dataDir, trust);
  const leaf = (
    file: string,
    authority: KeyAndCertificate,
    commonName: string,
    organizations: string[],
    hosts: string[],
    usages: CertificateRequest["usages"],
  ) =>
    ensureLeaf(pkiPath(dataDir, file), authority, { commonName, organizations, hosts, usages }, nowMs, force);
  const { cluster, peer } = trust.signer;
  const apiHosts = [...new Set([...apiServerHosts(identity), ...extraApiSans(dataDir)])];
  const nodeHosts = [identity.name, identity.address];
  const nodeGroups = ["system:nodes", memberGroupOf(identity.grant?.member.id, identity.epoch)];
  return {
    trust,
    apiServer: await leaf("api-server", cluster, apiServerName, [], apiHosts, ["server"]),
    apiClient: await leaf("api-client", cluster, apiClientName, ["system:masters"], [], ["client"]),
    agent: await leaf("agent", cluster, `system:node:${identity.name}`, nodeGroups, nodeHosts, [
      "server",
      "client",
    ]),
    peer: await leaf(
      "peer",
      peer,
      identity.name,
      [],
      [...nodeHosts, "trivet-replica", ...epochHosts(identity.epoch)],
      ["server", "client"],
    ),
    admin: await leaf("admin", cluster, "kubernetes-admin", ["system:masters"], [], ["client"]),
  };
}

/**
 * Reads PATH.key and PATH.crt. Issues a new pair if they are missing, corrupt, mismatched, due for renewal or lack a
 * host.
 */
export async function ensureLeaf(
  path: string,
  authority: KeyAndCertificate,
  request: Omit<CertificateRequest, "validDays">,
  nowMs: number,
  force = false,
): Promise<KeyAndCertificate> {
  const certificate = readIfExists(`${path}.crt`) ?? "";
  const key = readIfExists(`${path}.key`) ?? "";
  if (
    !force &&
    isValidPem(`${path}.crt`, certificate) &&
    isValidPem(`${path}.key`, key) &&
    certificateCovers(certificate, authority.certificate, request.hosts) &&
    !needsRenewal(certificate, authority.certificate, nowMs) &&
    keyMatchesCertificate({ key, certificate })
  )
    return { key, certificate };
  const issued = await issueCertificate(authority, { ...request, validDays: leafDays }, nowMs);
  writeFileAtomicSync(`${path}.key`, issued.key);
  writeFileAtomicSync(`${path}.crt`, issued.certificate);
  return issued;
}

/** Reads one of the node's certificates from disk, together with its key and its CA certificate. */
export function readCredentials(
  dataDir: string,
  leaf: "agent" | "api-server" | "peer",
): { ca: string; cert: string; key: string } {
  const { key, certificate } = readKeyPair(dataDir, leaf);
  return { ca: readAuthorityCertificate(dataDir, leaf), cert: certificate, key };
}

export function readAuthorityCertificate(dataDir: string, leaf: "agent" | "api-server" | "peer"): string {
  return mustRead(pkiPath(dataDir, leaf === "peer" ? "peer-ca.crt" : "ca.crt"));
}

/** Throws FatalError "badDataDir" if a file that the node cannot recreate is missing or corrupt. */
export function checkPki(dataDir: string, role: NodeIdentity["role"]): void {
  if (role === "control-plane") readTrust(dataDir);
  else if (role === "worker") requireValidFiles(dataDir, ["ca.crt", "agent.crt", "agent.key"]);
  else requireValidFiles(dataDir, ["peer-ca.crt", "peer.crt", "peer.key"]);
}
