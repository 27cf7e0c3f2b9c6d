/** Sends one check-in of a worker or witness to the control-plane nodes, and verifies the response. */
import { createPublicKey, generateKeyPairSync, hash, X509Certificate } from "node:crypto";
import { succeeds } from "#cluster/pki/authorities.ts";
import { keyMatchesCertificate } from "#cluster/pki/certificates.ts";
import type { IssuedKeys, IssuedRole } from "#cluster/pki/issued-keys.ts";
import { keyHashOf } from "#cluster/pki/node-credentials.ts";
import { isBefore } from "#cluster/pki/phases.ts";
import { failureSchema } from "#cluster/state/management-route.ts";
import { firstToSucceed } from "#lib/async/staggered.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { splitHostPort } from "#lib/base/host-port.ts";
import { equalJson } from "#lib/base/json.ts";
import { parseJson, tryParseJson } from "#lib/base/validate.ts";
import { openRequest, send } from "#lib/http/request.ts";
import type { BufferedResponse, RequestOptions } from "#lib/http/request.ts";
import {
  envelopeSchema,
  isSignedBy,
  maxErrorLength,
  maxFormerKeys,
  responseSchema,
  signed,
} from "./messages.ts";
import type { CheckInRequest, Grant } from "./messages.ts";
import { checkInPath } from "./route.ts";

interface CheckIn {
  role: IssuedRole;
  address: string;
  keys: IssuedKeys;
  force: boolean;
  /** Why the node has failed to install `keys`. */
  error?: string | undefined;
  signal: AbortSignal;
}

interface CheckInResult {
  /** An unconfirmed check-in must be repeated. See `Grant.isConfirmed`. */
  status: "confirmed" | "unconfirmed" | "revoked";
  endpoint: string;
  /** The keys to use from now on. */
  keys: IssuedKeys;
}

/** The server does not know the node or its CA, so a retry is unlikely to help. */
export class RefusedError extends Error {
  override name = "RefusedError";
}

const headStartMs = 1000;
const limits = { timeoutMs: 15_000, maxBytes: 1024 * 1024 };

/**
 * Returns the first result that is confirmed or changes the keys. A server without a quorum may have been removed, so the
 * search continues if it has nothing new. Rejects if no server responds usefully.
 */
export async function sendCheckIn(checkIn: CheckIn, endpoints: readonly string[]): Promise<CheckInResult> {
  let unchanged: CheckInResult | undefined;
  const attempt = async (endpoint: string, lost: AbortSignal): Promise<CheckInResult> => {
    const result = await checkInAt(endpoint, { ...checkIn, signal: AbortSignal.any([checkIn.signal, lost]) });
    if (result.status !== "unconfirmed" || !equalJson(result.keys, checkIn.keys)) return result;
    unchanged = result;
    throw new Error("the server has not confirmed the check-in");
  };
  try {
    return await firstToSucceed(endpoints, { headStartMs, attempt, discard: () => undefined });
  } catch (cause) {
    if (unchanged !== undefined) return unchanged;
    const failures = (cause as AggregateError).errors.map(
      (each, index) => `${endpoints[index]}: ${errorMessage(each)}`,
    );
    throw new Error(failures.join("; "), { cause });
  }
}

async function checkInAt(endpoint: string, checkIn: CheckIn): Promise<CheckInResult> {
  const { role, address, keys, force, error, signal } = checkIn;
  const next = generateKeyPairSync("ec", {
    namedCurve: "P-256",
    publicKeyEncoding: { format: "pem", type: "spki" },
    privateKeyEncoding: { format: "pem", type: "sec1" },
  });
  const request = JSON.stringify({
    role,
    address,
    certificate: keys.tls.cert,
    formerKeys: keys.formerKeys,
    nextKey: next.publicKey,
    force,
    report: { position: keys.installed, error: error?.slice(0, maxErrorLength) },
  } satisfies CheckInRequest);
  const options = { path: checkInPath, rejectUnauthorized: false, signal };
  const response = await callServer(endpoint, options, signed("request", request, keys.tls.key));
  const envelope = tryParseJson(envelopeSchema, response.body);
  if (envelope === undefined) throw responseError(response);
  const { requestHash, newestCa, succession, outcome } = parseJson(
    responseSchema,
    envelope.message,
    "the response",
  );
  if (
    !succeeds(newestCa, keys.newestCa, succession) ||
    !isSignedBy("response", envelope, new X509Certificate(newestCa).publicKey)
  )
    throw new Error("the response is not signed by this node's CA or a successor");
  if (requestHash !== hash("sha256", request)) throw new Error("the response belongs to another request");
  if (outcome === "revoked") return { status: "revoked", endpoint, keys };
  if (isBefore(outcome.position, keys.position)) throw new Error("the server is behind in the key rotation");
  const status = outcome.isConfirmed ? "confirmed" : "unconfirmed";
  return { status, endpoint, keys: withGrant({ ...keys, newestCa }, outcome, next.privateKey) };
}

function withGrant(keys: IssuedKeys, grant: Grant, nextKey: string): IssuedKeys {
  const { position, crossCertificates, certificate = keys.tls.cert } = grant;
  const key = [keys.tls.key, nextKey].find((each) => keyMatchesCertificate({ key: each, certificate }));
  if (key === undefined) throw new Error("the certificate is for another key");
  const next = { ...keys, position, crossCertificates, tls: { ca: grant.bundle, cert: certificate, key } };
  if (key !== nextKey) return { ...next, isRegistered: keys.isRegistered || grant.isConfirmed };
  const former = {
    publicKey: createPublicKey(keys.tls.key).export({ format: "pem", type: "spki" }).toString(),
    signature: signed("next key", keyHashOf(createPublicKey(key)), keys.tls.key).signature,
  };
  return { ...next, isRegistered: false, formerKeys: [former, ...keys.formerKeys].slice(0, maxFormerKeys) };
}

/** Sends a POST on a new connection. */
export function callServer(
  endpoint: string,
  options: RequestOptions,
  body: object,
): Promise<BufferedResponse> {
  const request = openRequest({
    ...splitHostPort(endpoint),
    method: "POST",
    headers: { "content-type": "application/json" },
    agent: false,
    ...options,
  });
  return send(request, { body: JSON.stringify(body), ...limits });
}

function responseError({ status, body }: BufferedResponse): Error {
  const message = tryParseJson(failureSchema, body)?.message ?? `HTTP status ${status}`;
  return status === 401 || status === 404 ? new RefusedError(message) : new Error(message);
}
