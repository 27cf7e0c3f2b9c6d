/**
 * The keys that all control-plane nodes of a cluster share. Each rotation creates a new generation of them, whose CAs
 * are also signed by the CAs that they replace.
 */
import { generateKeyPair, X509Certificate } from "node:crypto";
import { promisify } from "node:util";
import * as v from "valibot";
import { earliestTimeMs } from "#cluster/state/clock-problems.ts";
import { isSameKey } from "#lib/tls/same-key.ts";
import { createAuthority, crossSign } from "./certificates.ts";

const keyAndCertificateSchema = v.object({ key: v.string(), certificate: v.string() });

const predecessorSchema = v.object({
  /** The certificates of this generation's CAs. */
  cluster: v.string(),
  peer: v.string(),
  /** The next generation's CAs, signed by this generation's. */
  crossCertificates: v.object({ cluster: v.string(), peer: v.string() }),
  /** Opens the values that this generation sealed, which history and backups still contain. */
  serviceAccountKey: v.string(),
  replacedMs: v.number(),
});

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
  /** The earlier generations, oldest first. */
  predecessors: v.exactOptional(v.array(predecessorSchema)),
});
export type Authorities = v.InferOutput<typeof authoritiesSchema>;
export type AuthorityName = "cluster" | "peer";

const authorityDays = 3650;
/** Java rejects a chain of more than eight to ten certificates. */
const maxServedCrossCertificates = 5;

export async function createAuthorities(generation = 1): Promise<Authorities> {
  // A machine without a hardware clock can start in 1970.
  const validDays = authorityDays + Math.max(0, earliestTimeMs - Date.now()) / 86_400_000;
  // Some clients find an issuer by its name alone, so the names differ between generations.
  const suffix = generation === 1 ? "" : `-${generation}`;
  const [cluster, peer, { privateKey }] = await Promise.all([
    createAuthority(`trivet-ca${suffix}`, validDays),
    createAuthority(`trivet-peer-ca${suffix}`, validDays),
    promisify(generateKeyPair)("rsa", { modulusLength: 2048 }),
  ]);
  return { cluster, peer, serviceAccountKey: privateKey.export({ format: "pem", type: "pkcs8" }).toString() };
}

export async function createSuccessor(old: Authorities, nowMs: number): Promise<Authorities> {
  const next = await createAuthorities(generationOf(old) + 1);
  const predecessor = {
    cluster: old.cluster.certificate,
    peer: old.peer.certificate,
    crossCertificates: {
      cluster: await crossSign(old.cluster, next.cluster.certificate),
      peer: await crossSign(old.peer, next.peer.certificate),
    },
    serviceAccountKey: old.serviceAccountKey,
    replacedMs: nowMs,
  };
  return { ...next, predecessors: [...(old.predecessors ?? []), predecessor] };
}

/** The keys of a new cluster are generation 1. */
export function generationOf({ predecessors = [] }: Authorities): number {
  return predecessors.length + 1;
}

/** Returns the CA certificate that the cluster was created with, which identifies it across rotations. */
export function firstClusterCertificate({ cluster, predecessors }: Authorities): string {
  return predecessors?.[0]?.cluster ?? cluster.certificate;
}

/** Returns the cross-certificates that lead from the first generation's CA to the current one, oldest first. */
export function successionOf({ predecessors = [] }: Authorities, name: AuthorityName): string[] {
  return predecessors.map(({ crossCertificates }) => crossCertificates[name]);
}

/** Returns what a server appends to its certificate, so that clients that know only an earlier CA still accept it. */
export function servedCrossCertificates(authorities: Authorities, name: AuthorityName = "cluster"): string {
  return successionOf(authorities, name).slice(-maxServedCrossCertificates).reverse().join("");
}

/**
 * Reports whether `candidate` is the `trusted` CA, or `succession` proves that it replaces that CA. Validity periods are
 * ignored, because the trusted CA may have expired while its node was switched off.
 */
export function succeeds(candidate: string, trusted: string, succession: readonly string[]): boolean {
  let { publicKey } = new X509Certificate(trusted);
  for (const cross of succession.map((each) => new X509Certificate(each)))
    if (cross.ca && cross.verify(publicKey)) ({ publicKey } = cross);
  const certificate = new X509Certificate(candidate);
  return isSameKey(certificate.publicKey, publicKey) && certificate.verify(publicKey);
}
