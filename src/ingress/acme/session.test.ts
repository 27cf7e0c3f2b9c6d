import assert from "node:assert/strict";
import { createServer } from "node:https";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { createAuthority, issue } from "#cluster/pki/signing.ts";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { AcmeSession } from "./session.ts";

test("an existing account gets a changed email address, and stays usable if that is rejected", async (t) => {
  const authority = await createAuthority("ca", 1);
  const { certificate: cert, key } = await issue(authority, {
    commonName: "acme",
    hosts: ["127.0.0.1"],
    usages: ["server"],
    validDays: 1,
  });
  let contact: string | undefined;
  const statusFor = (path: string | undefined, body: string): number => {
    if (body === "" || (path === "/new" && contact !== undefined)) return 200;
    const [requested] = JSON.parse(Buffer.from(JSON.parse(body).payload, "base64url").toString()).contact;
    if (!requested.includes("@")) return 400;
    contact = requested;
    return path === "/new" ? 201 : 200;
  };
  await using server = createServer({ cert, key }, async (request, response) => {
    response.writeHead(statusFor(request.url, await text(request)), { location: `${url}/account` });
    response.end(JSON.stringify({ newNonce: url, newAccount: `${url}/new`, newOrder: url }));
  });
  const port = await listenOnFreePort(server);
  const url: string = `https://127.0.0.1:${port}`;
  for (const email of ["old@shop.test", "new@shop.test", "invalid"])
    await new AcmeSession(
      { directory: url, authorities: authority.certificate, email },
      key,
      t.signal,
    ).open();
  assert.equal(contact, "mailto:new@shop.test");
});
