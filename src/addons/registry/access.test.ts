/** Shows which requests of each caller reach Distribution or an operation. */
import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { test } from "node:test";
import { createAuthorities } from "#cluster/pki/authorities.ts";
import { issueCallers } from "#cluster/pki/callers.test-support.ts";
import { registryPort } from "#kube/contracts/registry.ts";
import { unauthorizedError } from "#lib/base/status.ts";
import { AccessLog, misspellingsOf, probedMethods, prober } from "#lib/testing/probes.test-support.ts";
import { startAuthProxy } from "./auth-proxy.ts";
import type { ImageStore } from "./store.ts";

/** The port is fixed, and a node on this machine may use it on 127.0.0.1. */
const host = `127.33.${process.pid % 256}.1`;
const pushers = ["administrator", "push"];

const expectedAccess = {
  "GET,HEAD Distribution": [...pushers, "pull", "worker", "control-plane node"],
  "POST,PUT,PATCH,DELETE,OPTIONS Distribution": pushers,
  "POST operation": ["administrator"],
};

test("the registry serves only its declared callers and methods, however the path is spelled", async (t) => {
  const authorities = await createAuthorities();
  const issued = await issueCallers(authorities);
  const login = (text: string) => ({ headers: { authorization: `Basic ${btoa(text)}` } });
  const callers = {
    ...issued,
    push: login("push:a"),
    pull: login("pull:b"),
    "wrong password": login("push:b"),
  };
  const log = new AccessLog();
  let current = "";
  const store = {
    dir: import.meta.dirname,
    pushes: { runShared: (work: () => Promise<void>) => work(), unpin() {} },
    api: {
      async send(method: string) {
        log.add("Distribution", method, current);
        return Object.assign(Readable.from([]), { statusCode: 404, headers: {} });
      },
    },
  };
  const { cert, key } = issued.worker as { cert: string; key: string };
  const close = await startAuthProxy({
    address: host,
    serverCertificates: () => ({ cert, key, ca: authorities.cluster.certificate }),
    onCertificatesChange: () => () => undefined,
    verifyNode: async (name) => (name === "removed" ? Promise.reject(unauthorizedError()) : undefined),
    // The Node of "other worker" has been deleted.
    accounts: { passwords: () => ({ push: "a", pull: "b" }), hasNode: (name) => name !== "other" },
    store: store as unknown as ImageStore,
    isPrimary: () => true,
    requirePrimary() {},
    requireCurrentTags() {},
    async waitUntilSafe() {},
    runOperation: async () => (log.add("operation", "POST", current), {}),
  });
  t.after(close);
  for (const [caller, credentials] of Object.entries(callers)) {
    current = caller;
    const send = prober(t, { host, port: registryPort }, credentials);
    for (const path of ["/v2/app/manifests/1", "/trivet/inventory"]) {
      for (const method of probedMethods) await send({ method, path });
      await send({ method: "POST", path, upgrade: "websocket" });
      for (const each of misspellingsOf(path, ["/v2"])) await send({ method: "POST", path: each });
    }
  }
  assert.deepEqual(log.toTable(), AccessLog.expand(expectedAccess));
});
