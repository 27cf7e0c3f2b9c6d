/**
 * Reads and writes a node's keys and certificates under `DATA/pki`. A control-plane node holds the CA keys and issues
 * its own leaf certificates. It reissues them when they are about to expire or its addresses change. A worker holds
 * only the CA certificate and its own key pair.
 */
import { createPrivateKey, generateKeyPairSync, X509Certificate } from "node:crypto";
import { join } from "node:path";
import * as v from "valibot";
import { FatalError } from "#lib/base/errors.ts";
import { nthAddressInCidr, familiesIn } from "#kube/kinds/ip-families.ts";
import { earliestTimeMs } from "#cluster/state/clock-problems.ts";
import { readApiServers } from "#cluster/state/api-servers.ts";
import {
  keyMatchesCertificate,
  certificateCovers,
  createAuthority,
  needsRenewal,
  issueCertificate,
} from "./certificates.ts";
import { readIfExists, writeFileAtomicSync } from "#lib/host/files.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { memberGroupOf } from "./node-credentials.ts";
import { readNodeSettings } from "#cluster/state/node-settings.ts";
import type { CertificateRequest, KeyAndCertificate } from "./signing.ts";

const authorityDays = 3650;
export const leafDays = 365;

export const keyAndCertificateSchema = v.object({ key: v.string(), certificate: v.string() });

/** The secrets that all control-plane nodes of a cluster share. */
export const authoritiesSchema = v.object({
  /** Signs the certificates of API servers, kubelets and API clients. */
  cluster: keyAndCertificateSchema,
  /**
   * Signs the peer certificates of the Raft datastore's replicas. It is separate so that no API client can impersonate
   * a replica.
   */
  peer: keyAndCertificateSchema,
  /** RSA private key (PEM) that signs service-account tokens. */
  serviceAccountKey: v.string(),
});
export type Authorities = v.InferOutput<typeof authoritiesSchema>;

export interface NodePki {
  authorities: Authorities;
  apiServer: KeyAndCertificate;
  /** The API server's client certificate for requests to kubelets. */
  apiClient: KeyAndCertificate;
  /** The kubelet's certificate. It serves port 10250, and authenticates to the API server as "system:node:NAME". */
  agent: KeyAndCertificate;
  peer: KeyAndCertificate;
  admin: KeyAndCertificate;
}

/** Advice for a missing or corrupt key file. */
const recoveryAdvice =
  'restore the keys from a backup ("trivet restore FILE --keys-only --yes"), or, if the cluster has other nodes, ' +
  'run "trivet reset --yes --keep-volumes" and join again';

/** The common name of the API server's serving certificate. */
export const apiServerName = "kube-apiserver";
/** The common name of the API server's kubelet client certificate. */
const apiClientName = "trivet:api-server";

export async function createAuthorities(): Promise<Authorities> {
  const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
  // A machine without a hardware clock can start in 1970.
  const validDays = authorityDays + Math.max(0, earliestTimeMs - Date.now()) / 86_400_000;
  return {
    cluster: await createAuthority("trivet-ca", validDays),
    peer: await createAuthority("trivet-peer-ca", validDays),
    serviceAccountKey: privateKey.export({ format: "pem", type: "pkcs8" }).toString(),
  };
}

export function writeAuthorities(dataDir: string, authorities: Authorities): void {
  writeKeyPair(dataDir, "ca", authorities.cluster);
  writeKeyPair(dataDir, "peer-ca", authorities.peer);
  writeFileAtomicSync(pkiPath(dataDir, "service-account.key"), authorities.serviceAccountKey);
}

/** Throws FatalError when a file is missing or corrupt. */
export function readAuthorities(dataDir: string): Authorities {
  requireValidFiles(dataDir, ["ca.crt", "ca.key", "peer-ca.crt", "peer-ca.key", "service-account.key"]);
  return {
    cluster: readKeyPair(dataDir, "ca"),
    peer: readKeyPair(dataDir, "peer-ca"),
    serviceAccountKey: mustRead(pkiPath(dataDir, "service-account.key")),
  };
}

function requireValidFiles(dataDir: string, files: readonly string[]): void {
  for (const path of files.map((file) => pkiPath(dataDir, file)))
    if (!isValidPem(path, mustRead(path)))
      throw new FatalError("badDataDir", `${path} is corrupt; ${recoveryAdvice}`);
}

function isValidPem(path: string, text: string): boolean {
  try {
    if (path.endsWith(".key")) createPrivateKey(text);
    else new X509Certificate(text);
    return true;
  } catch {
    return false;
  }
}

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
  const authorities = readAuthorities(dataDir);
  const leaf = (
    file: string,
    authority: KeyAndCertificate,
    commonName: string,
    organizations: string[],
    hosts: string[],
    usages: CertificateRequest["usages"],
  ) =>
    ensureLeaf(pkiPath(dataDir, file), authority, { commonName, organizations, hosts, usages }, nowMs, force);
  const { cluster, peer } = authorities;
  const apiHosts = [...new Set([...apiServerHosts(identity), ...extraApiSans(dataDir)])];
  const nodeHosts = [identity.name, identity.address];
  const nodeGroups = ["system:nodes", memberGroupOf(identity.grant?.member.id)];
  return {
    authorities,
    apiServer: await leaf("api-server", cluster, apiServerName, [], apiHosts, ["server"]),
    apiClient: await leaf("api-client", cluster, apiClientName, ["system:masters"], [], ["client"]),
    agent: await leaf("agent", cluster, `system:node:${identity.name}`, nodeGroups, nodeHosts, [
      "server",
      "client",
    ]),
    peer: await leaf("peer", peer, identity.name, [], [...nodeHosts, "trivet-replica"], ["server", "client"]),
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

/** A worker's kubelet certificate and the cluster CA certificate. */
export interface WorkerPki {
  authorityCertificate: string;
  agent: KeyAndCertificate;
}

export function writeWorkerPki(dataDir: string, pki: WorkerPki): void {
  writeFileAtomicSync(pkiPath(dataDir, "ca.crt"), pki.authorityCertificate);
  writeKeyPair(dataDir, "agent", pki.agent);
}

export function readWorkerPki(dataDir: string): WorkerPki {
  return { authorityCertificate: mustRead(pkiPath(dataDir, "ca.crt")), agent: readKeyPair(dataDir, "agent") };
}

/** The peer certificate and peer CA certificate of a witness, a node that runs only a datastore replica. */
export interface WitnessPki {
  peerAuthorityCertificate: string;
  peer: KeyAndCertificate;
}

export function writeWitnessPki(dataDir: string, pki: WitnessPki): void {
  writeFileAtomicSync(pkiPath(dataDir, "peer-ca.crt"), pki.peerAuthorityCertificate);
  writeKeyPair(dataDir, "peer", pki.peer);
}

export function readWitnessPki(dataDir: string): WitnessPki {
  return {
    peerAuthorityCertificate: mustRead(pkiPath(dataDir, "peer-ca.crt")),
    peer: readKeyPair(dataDir, "peer"),
  };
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
  if (role === "control-plane") readAuthorities(dataDir);
  else if (role === "worker") requireValidFiles(dataDir, ["ca.crt", "agent.crt", "agent.key"]);
  else requireValidFiles(dataDir, ["peer-ca.crt", "peer.crt", "peer.key"]);
}

function pkiPath(dataDir: string, file: string): string {
  return join(dataDir, "pki", file);
}

function writeKeyPair(dataDir: string, name: string, pair: KeyAndCertificate): void {
  writeFileAtomicSync(pkiPath(dataDir, `${name}.key`), pair.key);
  writeFileAtomicSync(pkiPath(dataDir, `${name}.crt`), pair.certificate);
}

function readKeyPair(dataDir: string, name: string): KeyAndCertificate {
  return {
    key: mustRead(pkiPath(dataDir, `${name}.key`)),
    certificate: mustRead(pkiPath(dataDir, `${name}.crt`)),
  };
}

function mustRead(path: string): string {
  const text = readIfExists(path);
  if (text !== undefined) return text;
  throw new FatalError("badDataDir", `${path} is missing; ${recoveryAdvice}`);
}
