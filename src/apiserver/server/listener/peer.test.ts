import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { connect, createServer } from "node:tls";
import type { TLSSocket } from "node:tls";
import { createAuthority, issueCertificate } from "#cluster/pki/certificates.ts";
import type { KeyAndCertificate } from "#cluster/pki/signing.ts";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { peerOf } from "./peer.ts";

test("a client gains no identity by appending another's certificate to its chain", async () => {
  const host = "127.0.0.1";
  const [authority, foreign] = [await createAuthority("cluster", 1), await createAuthority("cluster", 1)];
  const issue = (issuer: KeyAndCertificate, commonName: string) =>
    issueCertificate(issuer, { commonName, hosts: [host], usages: ["server", "client"], validDays: 1 });
  const [ca, admin] = [authority.certificate, await issue(authority, "admin")];
  const tls = { ca, cert: admin.certificate, key: admin.key, requestCert: true, rejectUnauthorized: false };
  await using server = createServer(tls);
  const port = await listenOnFreePort(server, host);
  const nameOf = async ({ certificate, key }: KeyAndCertificate): Promise<string | undefined> => {
    const client = connect({ host, port, ca, key, cert: `${certificate}\n${admin.certificate}` });
    client.on("error", () => client.destroy());
    const [socket] = (await once(server, "secureConnection")) as [TLSSocket];
    const name = peerOf(socket).certificateUser?.name;
    for (const each of [client, socket]) each.destroy();
    return name;
  };
  assert.equal(await nameOf(await issue(authority, "user")), "user");
  assert.equal(await nameOf(await issue(foreign, "admin")), undefined);
});
