import { after, before, test } from "node:test";
import assert from "node:assert/strict";
import https from "node:https";
import type { RequestListener } from "node:http";
import { createAuthority, issueCertificate } from "#cluster/pki/certificates.ts";
import { testServer } from "#apiserver/server/server.test-support.ts";
import { Balancer } from "#apiserver/registry/services/balancer.ts";
import { WebhookError } from "#apiserver/webhook/webhook-response.ts";
import type { WebhookClientConfig } from "#kube/kinds/types/admissionregistration-v1.d.ts";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { WebhookClient } from "./webhook-client.ts";

const api = testServer();
const client = new WebhookClient(api.registry, new Balancer());
let handler: RequestListener;
let server: https.Server;
let target: WebhookClientConfig;
let url: string;

before(async () => {
  const authority = await createAuthority("webhooks", 1);
  const hosts = ["127.0.0.1"];
  const identity = await issueCertificate(authority, {
    commonName: "hook",
    hosts,
    usages: ["server"],
    validDays: 1,
  });
  server = https.createServer({ key: identity.key, cert: identity.certificate }, (request, response) =>
    handler(request, response),
  );
  const port = await listenOnFreePort(server);
  url = `https://127.0.0.1:${port}/hook`;
  target = { url, caBundle: Buffer.from(authority.certificate).toString("base64") };
});

after(async () => {
  client.close();
  server.closeAllConnections();
  server.close();
  await api.close();
});

/** Returns the error message of a call that is expected to fail. */
async function callError(config: WebhookClientConfig, timeoutSeconds = 30): Promise<string> {
  try {
    await client.post(config, {}, timeoutSeconds);
  } catch (error) {
    assert.ok(error instanceof WebhookError);
    return error.message;
  }
  assert.fail("expected the call to fail");
}

test("post sends the body and the timeout, and returns the response", async () => {
  handler = (request, response) => {
    const parts: Buffer[] = [];
    request.on("data", (part: Buffer) => parts.push(part));
    request.on("end", () =>
      response.end(JSON.stringify({ path: request.url, got: JSON.parse(Buffer.concat(parts).toString()) })),
    );
  };
  assert.deepEqual(await client.post(target, { a: 1 }, 7), { path: "/hook?timeout=7s", got: { a: 1 } });
});

test("a late response is reported as a timeout", async () => {
  handler = () => undefined;
  assert.equal(await callError(target, 0.05), `Post "${url}?timeout=0.05s": context deadline exceeded`);
});

test("error statuses, invalid JSON and closed connections are reported", async () => {
  handler = (_request, response) => response.writeHead(404).end("nothing here\n");
  assert.equal(await callError(target), "the server could not find the requested resource");
  const status = { kind: "Status", status: "Failure", message: "please go away" };
  handler = (_request, response) => response.writeHead(403).end(JSON.stringify(status));
  assert.equal(await callError(target), "please go away");
  handler = (_request, response) => response.end("not JSON");
  assert.match(await callError(target), /^couldn't get version\/kind; json parse error: /);
  handler = (request) => request.socket.destroy();
  assert.equal(await callError(target), `Post "${url}?timeout=30s": EOF`);
});

test("only certificates signed by the caBundle are trusted", async () => {
  const unknown = "tls: failed to verify certificate: x509: certificate signed by unknown authority";
  assert.equal(await callError({ url }), `Post "${url}?timeout=30s": ${unknown}`);
  const other = await createAuthority("others", 1);
  const caBundle = Buffer.from(other.certificate).toString("base64");
  assert.equal(await callError({ url, caBundle }), `Post "${url}?timeout=30s": ${unknown}`);
});

test("a missing Service is reported", async () => {
  await api.ready();
  const service = { namespace: "default", name: "none", path: "/x", port: 8443 };
  assert.equal(
    await callError({ service }),
    'Post "https://none.default.svc:8443/x?timeout=30s": service "none" not found',
  );
});
