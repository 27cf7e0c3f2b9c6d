/**
 * Signs the Raft peer certificates of witnesses, which are nodes that run only a datastore replica to complete a
 * quorum. A witness has no CA key and no API credentials. It receives its first certificate when it joins, and the later
 * ones when it checks in (`../rotation/check-in`).
 */
import { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import * as v from "valibot";
import type { Backend } from "#lib/backend/backend.ts";
import { StatusError } from "#lib/base/errors.ts";
import { holdsKeyOf, signRequest } from "./certificates.ts";
import { epochHosts, epochOf } from "#datastore/replica/peers/revocations.ts";
import { readCredential, requireUnrevoked } from "./node-credentials.ts";
import { leafDays } from "./pki.ts";
import type { CertificateRequest, KeyAndCertificate } from "./signing.ts";

export const witnessCertificateRequestSchema = v.object({
  /** IP address of the witness. */
  address: v.string(),
  /** PKCS#10 (PEM), signed by the key of `certificate`. */
  certificateRequest: v.string(),
  /** The witness's current certificate (PEM). */
  certificate: v.string(),
});
type WitnessCertificateRequest = v.InferOutput<typeof witnessCertificateRequestSchema>;

export interface WitnessCertificateResponse {
  peerCertificate: string;
}

interface WitnessRenewalOptions {
  backend: Backend;
  authorities: { peer: KeyAndCertificate };
  membership: { members(): Promise<{ name: string }[]> };
  nowMs(): number;
}

/** Returns a peer certificate (PEM) for the witness `name`. */
export async function signWitnessCertificate(
  authority: KeyAndCertificate,
  name: string,
  { address, certificateRequest, epoch }: { address: string; certificateRequest: string; epoch?: number },
  nowMs: number,
): Promise<string> {
  return signRequest(authority, certificateRequest, witnessCertificateOf(name, address, epoch), nowMs);
}

export function witnessCertificateOf(
  name: string,
  address: string,
  epoch: number | undefined,
): CertificateRequest {
  return {
    commonName: name,
    hosts: [name, address, "trivet-replica", ...epochHosts(epoch)],
    usages: ["server", "client"],
    validDays: leafDays,
  };
}

/**
 * Renews the certificate of a witness that runs 0.3.0 or earlier, with the CA that issued it, if it is still valid and
 * its node is still a member. The route needs no other authentication.
 */
export async function renewWitnessCertificate(
  options: WitnessRenewalOptions,
  request: WitnessCertificateRequest,
): Promise<WitnessCertificateResponse> {
  const authority = options.authorities.peer;
  const nowMs = options.nowMs();
  const name = await authenticateWitness(authority, request, nowMs);
  if (!(await options.membership.members()).some((member) => member.name === name))
    throw new StatusError("Forbidden", `node "${name}" is no longer in this cluster`);
  // Read before the check, or a concurrent removal would give this node the epoch of its successor.
  const epoch = epochOf(await readCredential(options.backend, name));
  await requireUnrevoked(options.backend, name, new X509Certificate(request.certificate));
  if (isIP(request.address) === 0)
    throw new StatusError("BadRequest", "the certificate request has no valid node address");
  return { peerCertificate: await signWitnessCertificate(authority, name, { ...request, epoch }, nowMs) };
}

async function authenticateWitness(
  authority: KeyAndCertificate,
  { certificate, certificateRequest }: WitnessCertificateRequest,
  nowMs: number,
): Promise<string> {
  let current: X509Certificate;
  try {
    current = new X509Certificate(certificate);
  } catch (cause) {
    throw new StatusError("BadRequest", "the current certificate is not a PEM-encoded certificate", {
      cause,
    });
  }
  const issuer = new X509Certificate(authority.certificate);
  const name = /^CN=(.+)$/m.exec(current.subject)?.[1];
  if (name === undefined || !current.verify(issuer.publicKey))
    throw new StatusError("Unauthorized", "the current certificate was not issued by this cluster's peer CA");
  if (current.validToDate.getTime() < nowMs)
    throw new StatusError(
      "Unauthorized",
      `the certificate of "${name}" expired at ${current.validToDate.toISOString()}: remove the node and join it again`,
    );
  if (!(await holdsKeyOf(certificateRequest, current.toString())))
    throw new StatusError("Unauthorized", "the request is not signed by the key of the current certificate");
  return name;
}
