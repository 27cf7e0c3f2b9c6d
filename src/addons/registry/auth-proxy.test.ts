import assert from "node:assert/strict";
import { test } from "node:test";
import * as v from "valibot";
import { createAuthorities, createSuccessor, servedCrossCertificates } from "#cluster/pki/authorities.ts";
import type { Authorities } from "#cluster/pki/authorities.ts";
import { issueCertificate } from "#cluster/pki/certificates.ts";
import { registryPort } from "#kube/contracts/registry.ts";
import type { TlsCredentials } from "#lib/tls/credentials.ts";
import { startAuthProxy } from "./auth-proxy.ts";
import { RegistryClient } from "./registry-client.ts";
import type { ImageStore } from "./store.ts";

/** The port is fixed, and a node on this machine may use it on 127.0.0.1. */
const host = `127.32.${process.pid % 256}.1`;

async function credentialsOf(authorities: Authorities): Promise<TlsCredentials> {
  const { key, certificate } = await issueCertificate(authorities.cluster, {
    commonName: "node",
    organizations: ["system:masters"],
    hosts: [host],
    usages: ["server", "client"],
    validDays: 1,
  });
  return { ca: authorities.cluster.certificate, cert: certificate, key };
}

test("the proxy serves both generations during a key rotation, and then disconnects the old one", async (t) => {
  const first = await createAuthorities();
  const second = await createSuccessor(first, 0);
  const [old, next] = [await credentialsOf(first), await credentialsOf(second)];
  const isPolling = Promise.withResolvers<void>();
  const installers = new Set<() => void>();
  let served = old;
  const close = await startAuthProxy({
    address: host,
    serverCertificates: () => served,
    onCertificatesChange: (install) => (installers.add(install), () => installers.delete(install)),
    accounts: { passwords: () => ({ push: "", pull: "" }), hasNode: () => false },
    store: {} as ImageStore,
    isPrimary: () => true,
    requirePrimary() {},
    requireCurrentTags() {},
    async waitUntilSafe() {},
    runOperation: async (name) => (name === "version" ? new Promise(() => isPolling.resolve()) : name),
  });
  t.after(close);
  function serve(change: Partial<TlsCredentials>): void {
    served = { ...served, ...change };
    for (const install of installers) install();
  }
  const call = (tls: TlsCredentials, name = "inventory") =>
    new RegistryClient("the registry", { ...tls, host, port: registryPort }).operation(name, v.string());

  const longPoll = call(old, "version");
  await isPolling.promise;
  serve({ ca: old.ca + next.ca });
  await call({ ...next, ca: served.ca });
  serve({ cert: next.cert + servedCrossCertificates(second), key: next.key });
  await call(old);
  serve({ ca: next.ca });
  await assert.rejects(longPoll, { reason: "ServiceUnavailable" });
  await assert.rejects(call(old), { code: 401 });
  await call(next);
});
