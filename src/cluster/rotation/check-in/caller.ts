/** Verifies the signatures of a check-in, before the datastore is read. */
import { createPublicKey, X509Certificate } from "node:crypto";
import type { KeyObject } from "node:crypto";
import type { Authorities, AuthorityName } from "#cluster/pki/authorities.ts";
import { holderOf, keyHashOf } from "#cluster/pki/node-credentials.ts";
import { errorMessage, StatusError } from "#lib/base/errors.ts";
import { parseJson } from "#lib/base/validate.ts";
import { hasJoinUsages } from "#kube/contracts/node-identity.ts";
import { isSignedBy, requestSchema } from "./messages.ts";
import type { CheckInRequest, Envelope } from "./messages.ts";

export interface Caller {
  request: CheckInRequest;
  /** Only a claim, because the holder of a retired CA key can certify any name. */
  name: string;
  authority: AuthorityName;
  /** The generation that issued the certificate. */
  generation: number;
  nextKey: KeyObject;
  /** The key that the caller holds, and then each key that signed the one before it in this list. */
  keyHashes: [string, ...string[]];
}

/** Throws Unauthorized. Accepts an expired certificate, and that of any generation. */
export function identifyCaller(envelope: Envelope, newest: Authorities): Caller {
  try {
    return verify(envelope, newest);
  } catch (cause) {
    throw new StatusError("Unauthorized", `failed to identify the node: ${errorMessage(cause)}`, { cause });
  }
}

function verify(envelope: Envelope, newest: Authorities): Caller {
  const request = parseJson(requestSchema, envelope.message, "the request");
  const authority = request.role === "worker" ? "cluster" : "peer";
  const certificate = new X509Certificate(request.certificate);
  const { publicKey, subject } = certificate;
  const issuers = [
    ...(newest.predecessors ?? []).map((each) => each[authority]),
    newest[authority].certificate,
  ];
  const generation = issuers.findIndex((each) => certificate.verify(new X509Certificate(each).publicKey)) + 1;
  if (generation === 0) throw new Error("the certificate was not issued by this cluster");
  const name = (request.role === "worker" ? /^CN=system:node:(.+)$/m : /^CN=(.+)$/m).exec(subject)?.[1];
  if (name === undefined || !hasJoinUsages(certificate.keyUsage) || holderOf(request.certificate).memberGroup)
    throw new Error(`the certificate does not belong to a ${request.role}`);
  if (!isSignedBy("request", envelope, requireP256(publicKey)))
    throw new Error("the request is not signed by the key of the certificate");
  const keyHashes: Caller["keyHashes"] = [keyHashOf(publicKey)];
  for (const { publicKey: pem, signature } of request.formerKeys) {
    const formerKey = requireP256(createPublicKey(pem));
    if (!isSignedBy("next key", { message: keyHashes.at(-1)!, signature }, formerKey))
      throw new Error("a former key has not signed its successor");
    keyHashes.push(keyHashOf(formerKey));
  }
  const nextKey = requireP256(createPublicKey(request.nextKey));
  return { request, name, authority, generation, nextKey, keyHashes };
}

function requireP256(key: KeyObject): KeyObject {
  if (key.asymmetricKeyDetails?.namedCurve !== "prime256v1") throw new Error("a key is not ECDSA P-256");
  return key;
}
