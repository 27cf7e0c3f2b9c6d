/**
 * The client and server of the certificate review request. A kubelet has no datastore access, so it uses this request
 * to check whether another node's certificate is revoked.
 */
import { X509Certificate } from "node:crypto";
import { buffer } from "node:stream/consumers";
import type { TLSSocket } from "node:tls";
import * as v from "valibot";
import type { Backend } from "#lib/backend/backend.ts";
import { hasReason, StatusError } from "#lib/base/errors.ts";
import type { HttpHandler } from "#lib/base/http.ts";
import { requireUnrevoked } from "./node-credentials.ts";
import { encode } from "#cluster/state/stored-json.ts";
import { tryParseJson } from "#lib/base/validate.ts";
import { isSameKey } from "#lib/tls/same-key.ts";

export const reviewPath = "certificates/review";
export const reviewRequestSchema = v.object({ name: v.string(), certificate: v.string() });
const timeoutMs = 10_000;

export async function reviewCertificate(
  backend: Backend,
  request: v.InferOutput<typeof reviewRequestSchema>,
): Promise<{ revoked: boolean }> {
  try {
    await requireUnrevoked(backend, request.name, parseCertificate(request.certificate));
    return { revoked: false };
  } catch (error) {
    if (hasReason(error, "Unauthorized")) return { revoked: true };
    throw error;
  }
}

/** Rejects if the certificate that node `name` presented on the socket is revoked, or if the check fails. */
export async function verifyNodeByReview(api: HttpHandler, name: string, socket: TLSSocket): Promise<void> {
  const certificate = new X509Certificate(socket.getPeerCertificate().raw);
  // The local CLI uses the kubelet's own key, and must work without the API server.
  const own = socket.getX509Certificate();
  if (own !== undefined && isSameKey(own.publicKey, certificate.publicKey)) return;
  const { status, body } = await api({
    method: "POST",
    path: `/trivet/v1/${reviewPath}`,
    query: "",
    headers: { "content-type": "application/json", accept: "application/json" },
    body: encode({ name, certificate: certificate.toString() }),
    signal: AbortSignal.timeout(timeoutMs),
  });
  const bytes = body instanceof Uint8Array ? body : await buffer(body);
  if (status !== 200)
    throw new StatusError("ServiceUnavailable", `failed to review the client certificate: HTTP ${status}`);
  if (tryParseJson(v.object({ revoked: v.boolean() }), bytes)?.revoked !== false)
    throw new StatusError("Unauthorized", `the certificate of node "${name}" is revoked`);
}

function parseCertificate(pem: string): X509Certificate {
  try {
    return new X509Certificate(pem);
  } catch (cause) {
    throw new StatusError("BadRequest", "the certificate is not a valid PEM certificate", { cause });
  }
}
