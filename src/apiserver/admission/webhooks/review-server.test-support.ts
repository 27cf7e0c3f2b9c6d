/** A test HTTPS server that responds to reviews. Shared by the tests of different webhook types. */
import https from "node:https";
import type { IncomingMessage, ServerResponse } from "node:http";
import { parseExactJson } from "#lib/base/exact-json.ts";
import { createAuthority, issueCertificate } from "#cluster/pki/certificates.ts";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";

export interface ReviewServer {
  port: number;
  caBundle: string;
  /** Closes idle connections, as a webhook does when its pod is replaced or its idle timeout expires. */
  closeIdle(): void;
  close(): void;
}

/**
 * Listens on loopback with a certificate for that address and for the Service default/hook. `respond` returns the
 * review's response, or undefined if it has written the HTTP response itself or will never respond.
 */
export async function startReviewServer<Review extends { apiVersion: string; kind: string }>(
  respond: (review: Review, http: { request: IncomingMessage; response: ServerResponse }) => unknown,
): Promise<ReviewServer> {
  const authority = await createAuthority("webhooks", 1);
  const identity = await issueCertificate(authority, {
    commonName: "hook",
    hosts: ["hook.default.svc", "127.0.0.1"],
    usages: ["server"],
    validDays: 1,
  });
  const server = https.createServer(
    { key: identity.key, cert: identity.certificate },
    (request, response) => {
      const parts: Buffer[] = [];
      request.on("data", (part: Buffer) => parts.push(part));
      request.on("end", () => {
        const review = parseExactJson(Buffer.concat(parts).toString("utf8")) as Review;
        const result = respond(review, { request, response });
        if (result === undefined) return;
        const { apiVersion, kind } = review;
        response.setHeader("content-type", "application/json");
        response.end(JSON.stringify({ apiVersion, kind, response: result }));
      });
    },
  );
  const port = await listenOnFreePort(server);
  return {
    port,
    // Many operators publish their serving certificate instead of its CA.
    caBundle: Buffer.from(identity.certificate).toString("base64"),
    closeIdle: () => server.closeIdleConnections(),
    close() {
      server.closeAllConnections();
      server.close();
    },
  };
}
