import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { test } from "node:test";
import type { TLSSocket } from "node:tls";
import { json } from "#cluster/state/management-route.ts";
import { verifyNodeByReview } from "./certificate-review.ts";
import { createAuthority } from "./certificates.ts";

test("a kubelet accepts a node's certificate only if the review says that it is not revoked", async () => {
  const { raw } = new X509Certificate((await createAuthority("n2", 1)).certificate);
  const socket = { getPeerCertificate: () => ({ raw }), getX509Certificate: () => undefined } as TLSSocket;
  const verify = (status: number, body: object) =>
    verifyNodeByReview(async () => json(status, body), "n2", socket);
  await verify(200, { revoked: false });
  for (const body of [{ revoked: true }, {}])
    await assert.rejects(verify(200, body), { reason: "Unauthorized" });
  for (const status of [401, 403, 404, 500])
    await assert.rejects(verify(status, { revoked: false }), { reason: "ServiceUnavailable" }, `${status}`);
});
