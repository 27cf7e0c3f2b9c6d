/**
 * Records which certificate may use a node name. A join binds the name to the joining host, and a removal clears the
 * binding. A name without a record accepts every certificate that the CA issued for it. The first node and upstream
 * kubelets have no record. A worker or witness without a record gets one when it checks in.
 */
import { hash, X509Certificate } from "node:crypto";
import type { KeyObject } from "node:crypto";
import * as v from "valibot";
import type { Backend } from "#lib/backend/backend.ts";
import { StatusError } from "#lib/base/errors.ts";
import { isObject } from "#lib/base/json.ts";
import { readStored, updateStored } from "#cluster/state/stored-json.ts";
import type { NodeRole } from "#cluster/state/token.ts";
import { credentialPrefix, epochOf } from "#datastore/replica/peers/revocations.ts";
import { hasJoinUsages, revokedNodeCause } from "#kube/contracts/node-identity.ts";
import { completeRecord, currentEntry, machinePrefix, machineRecordSchema, nextEpoch } from "./machines.ts";

export { credentialPrefix };

export const credentialSchema = v.object({ keyHash: v.optional(v.string()), sinceMs: v.number() });
export type NodeCredential = v.InferOutput<typeof credentialSchema>;

export interface Holder {
  /** SHA-256 of the public key of a worker or witness (a datastore-only node). */
  keyHash?: string;
  /**
   * Control-plane nodes change their key without a quorum, so their certificates contain their datastore member ID
   * instead.
   */
  memberGroup?: string;
}

const memberGroupPrefix = "trivet:member:";
/** The Certificates API sets `notBefore` this long before the time of issue. */
const backdatingMs = 5 * 60_000;

/**
 * Returns the organization in a control-plane node's kubelet certificate. `memberId` is the ID granted at its join. That
 * ID alone would not tell a removed node from its successor after a restore, or with an external datastore.
 */
export function memberGroupOf(memberId = "founder", epoch = 0): string {
  return memberGroupPrefix + memberId + (epoch === 0 ? "" : `:${epoch}`);
}

export function readCredential(backend: Backend, name: string): Promise<unknown> {
  return readStored(backend, credentialPrefix + name, v.unknown());
}

export function holderOf(certificatePem: string): Holder {
  return identify(new X509Certificate(certificatePem));
}

/** Revokes all other certificates of this node name. */
export function bindNodeName(
  backend: Backend,
  name: string,
  { epoch = 0, ...holder }: Holder & { role?: NodeRole; epoch?: number },
  nowMs: number,
): Promise<void> {
  return updateStored(backend, credentialPrefix + name, v.unknown(), (record) => ({
    ...holder,
    sinceMs: nowMs,
    epoch: Math.max(epoch, epochOf(record)),
  }));
}

/** Raises the name's epoch. The machine's record is written first, because the revocation erases its role. */
export async function revokeNode(backend: Backend, name: string, nowMs: number): Promise<void> {
  const credential = await readCredential(backend, name);
  let removedMs = 0;
  await updateStored(backend, machinePrefix + name, machineRecordSchema, (stored = []) => {
    const entries = completeRecord(stored, credential, {});
    const last = currentEntry(entries, credential) ?? entries.at(-1);
    removedMs = nextEpoch(entries, credential, nowMs);
    return entries.map((each) => (each === last ? { ...each, removedMs } : each));
  });
  await updateStored(backend, credentialPrefix + name, v.unknown(), (record) => ({
    sinceMs: Math.max(removedMs, epochOf(record) + 1),
  }));
}

/**
 * Binds a running control-plane node's name to its certificate, because a restored backup may bind it to an earlier
 * host. Does nothing if the node has been removed.
 */
export async function reclaimNodeName(
  backend: Backend,
  { name, epoch = 0 }: { name: string; epoch?: number },
  certificatePem: string,
  nowMs: number,
): Promise<void> {
  const isOutdated = (record: unknown): boolean =>
    epochOf(record) === epoch
      ? !acceptsCertificate(record, new X509Certificate(certificatePem))
      : epochOf(record) < epoch;
  if (!isOutdated(await readCredential(backend, name))) return;
  await updateStored(backend, credentialPrefix + name, v.unknown(), (record) =>
    isOutdated(record) ? { ...holderOf(certificatePem), sinceMs: nowMs, epoch } : record,
  );
}

/** Rejects with Unauthorized if the certificate is revoked. Needs a quorum. */
export async function requireUnrevoked(
  backend: Backend,
  name: string,
  certificate: X509Certificate,
): Promise<void> {
  if (acceptsCertificate(await readCredential(backend, name), certificate)) return;
  throw new StatusError(
    "Unauthorized",
    `the certificate of node "${name}" is revoked, because the node was removed or replaced: run "trivet reset --keep-volumes --yes" on that machine and join it again`,
    { details: { causes: [{ reason: revokedNodeCause }] } },
  );
}

/** `record` is the stored value for the certificate's node name. The caller has verified the signature. */
export function acceptsCertificate(record: unknown, certificate: X509Certificate): boolean {
  if (record === undefined) return true;
  if (!isObject(record)) return false;
  const { keyHash, memberGroup } = identify(certificate);
  if (keyHash === record["keyHash"]) return true;
  // The Certificates API signs any subject, so nothing follows from the subject of such a certificate.
  if (!hasJoinUsages(certificate.keyUsage))
    return certificate.validFromDate.getTime() + backdatingMs > Number(record["sinceMs"]);
  if (memberGroup !== undefined && memberGroup === record["memberGroup"]) return true;
  // A renewed certificate lists the node's former keys, because the record can be older than the node's key.
  return (
    typeof record["keyHash"] === "string" &&
    certificate.subject.split("\n").includes(`OU=${record["keyHash"]}`)
  );
}

export function keyHashOf(publicKey: KeyObject): string {
  return hash("sha256", publicKey.export({ format: "der", type: "spki" }));
}

function identify({ publicKey, subject }: X509Certificate): Holder {
  const group = subject.split("\n").find((line) => line.startsWith(`O=${memberGroupPrefix}`));
  return {
    keyHash: keyHashOf(publicKey),
    ...(group !== undefined && { memberGroup: group.slice("O=".length) }),
  };
}
