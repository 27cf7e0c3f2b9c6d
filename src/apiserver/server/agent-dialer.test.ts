import assert from "node:assert/strict";
import { test } from "node:test";
import { createServer } from "node:tls";
import { createAuthority, issueCertificate } from "#cluster/pki/certificates.ts";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { tlsAgentDialer } from "./agent-dialer.ts";

test("a node cannot direct the API server's credentials to another server by its address", async () => {
  const authority = await createAuthority("cluster", 1);
  const address = "127.0.0.1";
  const { certificate: cert, key } = await issueCertificate(authority, {
    commonName: "other",
    hosts: ["other", address],
    usages: ["server", "client"],
    validDays: 1,
  });
  await using server = createServer({ cert, key }, (socket) => socket.on("error", () => undefined).resume());
  const port = await listenOnFreePort(server, address);
  const dialer = tlsAgentDialer(() => ({ ca: authority.certificate, cert, key }));
  const dial = async (name: string) => (await dialer.dial({ name, address, port })).socket.destroy();
  await dial("other");
  await assert.rejects(dial("worker"), /Host: worker. is not in the cert's altnames/);
});
