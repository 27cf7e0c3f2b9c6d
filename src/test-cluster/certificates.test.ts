import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { test } from "node:test";
import { issue } from "#cluster/pki/signing.ts";
import project from "../../package.json" with { type: "json" };
import { createTestAuthority, issueForLoopback, issueForUser } from "./certificates.ts";
import { nodeMajor } from "./node-packages.ts";

const authority = createTestAuthority("test-ca");
const ca = new X509Certificate(authority.certificate);

test("certificates are signed by their CA, and name only their subject", () => {
  const server = new X509Certificate(issueForLoopback(authority, "server").certificate);
  const user = new X509Certificate(issueForUser(authority, "ada", "system:masters").certificate);
  for (const each of [ca, server, user]) assert.ok(each.checkIssued(ca) && each.verify(ca.publicKey));
  assert.deepEqual([ca.ca, server.ca, user.ca], [true, false, false]);
  assert.equal(server.subjectAltName, "IP Address:127.0.0.1, DNS:localhost");
  assert.equal(user.subject, "O=system:masters\nCN=ada");
});

test("the CA can sign with a node's X.509 library", async () => {
  const { certificate } = await issue(authority, {
    commonName: "a",
    hosts: [],
    usages: ["client"],
    validDays: 1,
  });
  const leaf = new X509Certificate(certificate);
  assert.ok(leaf.checkIssued(ca) && leaf.verify(ca.publicKey));
  assert.ok(
    leaf.raw.includes(Buffer.from("\x13\x07test-ca")),
    "the issuer has the bytes of the CA's subject",
  );
});

test("a test cluster looks for the pinned Node.js", () => {
  assert.equal(nodeMajor, Number.parseInt(project.dependencies.node));
});
