import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { readNodeSettings, updateNodeSettings } from "./node-settings.ts";

const released = {
  labels: { rack: "007" },
  taints: [{ key: "a", effect: "NoSchedule" }],
  tlsSans: ["api.test"],
  registryLogins: {},
  wireguardEndpoint: "192.0.2.1",
  runtimes: { runsc: { options: { a: "1" }, "pod-annotations": ["a.*"], fromLaterRelease: 1 } },
  secondAddress: "2001:db8::1",
  mtu: 1400,
  localhostNodePorts: true,
  kubeletConfig: "/etc/kubelet.yaml",
  apiServer: { "audit-log-maxage": 30, "authentication-token-webhook-cache-ttl": 0.5 },
  fromLaterRelease: 1,
};

function dataDirWith(t: TestContext, content: object): string {
  const dataDir = temporaryDirectory(t);
  writeFileSync(join(dataDir, "node-settings.json"), JSON.stringify(content));
  return dataDir;
}

test("the released format is read by setting name, with the declared defaults", (t) => {
  assert.partialDeepStrictEqual(readNodeSettings(dataDirWith(t, released)), {
    "tls-sans": ["api.test"],
    "wireguard-endpoint": "192.0.2.1",
    "second-address": "2001:db8::1",
    "localhost-node-ports": true,
    "kubelet-config": "/etc/kubelet.yaml",
    "audit-log-maxage": 30,
    "audit-webhook-mode": "batch",
  });
});

test("an update keeps the released format and unknown fields, and stores no defaults", (t) => {
  const dataDir = dataDirWith(t, released);
  updateNodeSettings(dataDir, { "tls-sans": [], "audit-log-path": "-" });
  assert.deepEqual(JSON.parse(readFileSync(join(dataDir, "node-settings.json"), "utf8")), {
    ...released,
    tlsSans: [],
    apiServer: { ...released.apiServer, "audit-log-path": "-" },
  });
});

test("a value of the wrong type is reported as corruption", (t) => {
  for (const content of [
    { mtu: "1400" },
    { tlsSans: "api.test" },
    { labels: { a: 1 } },
    { taints: [{ key: 1, effect: "NoSchedule" }] },
    { apiServer: { "audit-webhook-mode": "never" } },
    { apiServer: { "encryption-key-file": null } },
  ])
    assert.throws(() => readNodeSettings(dataDirWith(t, content)), /is corrupt/);
});
