/**
 * The messages with which a worker or witness checks in. They are signed and contain no secret, so the exchange does not
 * depend on TLS, which fails when a node's certificate has expired or its CA was retired.
 */
import { sign, verify } from "node:crypto";
import type { KeyObject } from "node:crypto";
import * as v from "valibot";
import { formerKeySchema, issuedRoleSchema } from "#cluster/pki/issued-keys.ts";
import { positionSchema } from "#cluster/pki/phases.ts";

/** A restored backup still recognizes a node after this many renewals. */
export const maxFormerKeys = 50;
export const maxErrorLength = 1000;

/** The body of a request or response. `message` is JSON. */
export const envelopeSchema = v.object({ message: v.string(), signature: v.string() });
export type Envelope = v.InferOutput<typeof envelopeSchema>;

/** Signed with the key of `certificate`. */
export const requestSchema = v.object({
  role: issuedRoleSchema,
  address: v.pipe(v.string(), v.ip()),
  certificate: v.string(),
  formerKeys: v.pipe(v.array(formerKeySchema), v.maxLength(maxFormerKeys)),
  /** The public key for a new certificate. Each request has another, so it is also the nonce. */
  nextKey: v.string(),
  /** Requests a certificate even if none is due. */
  force: v.boolean(),
  report: v.object({
    position: positionSchema,
    error: v.optional(v.pipe(v.string(), v.maxLength(maxErrorLength))),
  }),
});
export type CheckInRequest = v.InferOutput<typeof requestSchema>;

const grantSchema = v.object({
  position: positionSchema,
  bundle: v.string(),
  crossCertificates: v.string(),
  certificate: v.optional(v.string()),
  /** A quorum has stored the node's key and report, and `position` is the cluster's. */
  isConfirmed: v.boolean(),
});
export type Grant = v.InferOutput<typeof grantSchema>;

/** Signed with the key of `newestCa`. */
export const responseSchema = v.object({
  /** SHA-256 of the request's message. */
  requestHash: v.string(),
  newestCa: v.string(),
  succession: v.array(v.string()),
  outcome: v.union([grantSchema, v.literal("revoked")]),
});
export type CheckInResponse = v.InferOutput<typeof responseSchema>;

/** A signature for one purpose is valid for no other, and neither in a certificate nor in TLS. */
type Purpose = "request" | "response" | "next key";

export function signed(purpose: Purpose, message: string, privateKey: string): Envelope {
  return { message, signature: sign("sha256", bytesOf(purpose, message), privateKey).toString("base64") };
}

export function isSignedBy(purpose: Purpose, { message, signature }: Envelope, signer: KeyObject): boolean {
  return verify("sha256", bytesOf(purpose, message), signer, Buffer.from(signature, "base64"));
}

function bytesOf(purpose: Purpose, message: string): Buffer {
  return Buffer.from(`trivet check-in ${purpose}\n${message}`);
}
