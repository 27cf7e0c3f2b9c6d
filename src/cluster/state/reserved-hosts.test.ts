import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { test } from "node:test";
import type { JoinResponse } from "#cluster/membership/join-messages.ts";
import { createRequest } from "#cluster/pki/certificates.ts";
import { createTestCluster } from "#cluster/membership/management.test-support.ts";
import { allowedWorkerHosts, publishApiSans } from "./reserved-hosts.ts";

test("a worker's certificate is valid neither for the API nor for another node", async () => {
  const fixture = await createTestCluster();
  await publishApiSans(fixture.backend, "n1", ["k8s.example.com", "*.api.example.com", "10.0.0.100"]);
  const { request: certificateRequest } = await createRequest("w");
  const hostsOf = ({ agentCertificate }: { agentCertificate: string }) =>
    new X509Certificate(agentCertificate).subjectAltName;
  async function join(name: string, address: string) {
    const request = { ...(await fixture.createJoinRequest("worker")), name, address, certificateRequest };
    return hostsOf((await fixture.call<JoinResponse>("POST", "join", request)).worker!);
  }
  const allowed = (address: string) => allowedWorkerHosts(fixture.options, "object-only", address);

  assert.equal(await join("w.example.com", "10.0.0.2"), "DNS:w.example.com, IP Address:10.0.0.2");
  for (const name of [
    "kubernetes",
    "kubernetes.default.svc",
    "k8s.example.com",
    "a.api.example.com",
    "10.43.0.1",
    "10.0.0.7",
  ])
    await assert.rejects(join(name, "10.0.0.3"), /403: .*choose another with --name/);
  assert.equal(await join("w", "10.0.0.7"), "DNS:w");
  assert.deepEqual(await allowed("10.0.0.7"), ["object-only", "10.0.0.7"]);
  for (const address of ["10.0.0.1", "::ffff:10.0.0.1", "10.0.0.100", "10.43.0.1", "10.44.0.9", "127.0.0.1"])
    assert.deepEqual(await allowed(address), ["object-only"]);
});
