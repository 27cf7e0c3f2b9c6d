import assert from "node:assert/strict";
import { chmodSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { defaultSettings } from "#node/config/settings.ts";
import type { SettingsOverrides } from "#node/config/settings.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import { podOf } from "../plan/pod-fixture.test-support.ts";
import type { TokenManager } from "../tokens.ts";
import { CredentialProviders } from "./credential-providers.ts";
import { secretLogins } from "./logins.ts";
import { PullLimits } from "./pull-limits.ts";
import { PullRecords } from "./pull-records.ts";

test("logins are ordered by how closely they match the image", () => {
  const auths = {
    "https://r.example/v1/": { username: "a", password: "1" },
    "r.example/team": { username: "b", password: "2" },
    "other.example": { username: "c", password: "3" },
  };
  const secret = { metadata: {}, data: { ".dockerconfigjson": btoa(JSON.stringify({ auths })) } };
  const users = (image: string) => secretLogins(image, [secret]).map(({ auth }) => auth?.username);
  assert.deepEqual(["r.example/team/app:1", "r.example/app:1", "busybox"].map(users), [
    ["b", "a"],
    ["a"],
    [],
  ]);
});

test("pulls are limited per registry by default, or as configured", async () => {
  const startedPulls = async (overrides: SettingsOverrides) => {
    const limits = new PullLimits(() => ({ ...defaultSettings, ...overrides }), { monotonicMs: () => 0 });
    let order = "";
    for (const registry of "aaaaaab")
      limits
        .use(registry, () => new Promise(() => void (order += registry)))
        .catch((error: Error) => (order += `(${error.message})`));
    await new Promise(setImmediate);
    return order;
  };
  assert.equal(await startedPulls({}), "aaaaab");
  assert.equal(await startedPulls({ serializeImagePulls: true }), "a");
  assert.equal(await startedPulls({ maxParallelImagePulls: 7 }), "aaaaaab");
  assert.equal(
    await startedPulls({ registryPullQPS: 1, registryBurst: 6, maxParallelImagePulls: 7 }),
    "aaaaaa(pull QPS exceeded)",
  );
});

test("an image from an interrupted pull is not mistaken for a preloaded image", async (t) => {
  const directory = temporaryDirectory(t);
  const name = "r.test/app:1";
  const image = { id: "sha256:1", repoTags: [name], repoDigests: [], size: "1", uid: null, username: "" };
  const open = (overrides: SettingsOverrides = {}) =>
    new PullRecords({
      directory,
      settings: () => overrides,
      isEnabledByDefault: async () => true,
      imageIds: async () => [image.id],
    });
  const admits = (records: PullRecords, ...proofs: string[]) =>
    records.admits(name, image, async () => proofs);
  const policy = (value: string, list: string[] = []) =>
    open({ imagePullCredentialsVerificationPolicy: value, preloadedImagesVerificationAllowlist: list });
  const allowing = (each: string) => policy("NeverVerifyAllowlistedImages", [each]);
  const before = [open(), policy("AlwaysVerify"), allowing("r.test/*"), allowing("r.test/other")];
  assert.deepEqual(await Promise.all(before.map((each) => admits(each))), [true, false, true, false]);

  let hasStarted = false;
  void open().recordPull(name, () => new Promise(() => void (hasStarted = true)));
  await until(() => hasStarted, "the pull");
  const next = open();
  await assert.rejects(next.recordPull(name, () => Promise.reject(new Error("401"))));
  assert.equal(await admits(next), false);
  await next.recordPull(name, async () => ({ id: image.id, proofs: ["mine"] }));
  assert.deepEqual(
    [await admits(next, "mine"), await admits(next, "yours"), await admits(policy("NeverVerify"))],
    [true, false, true],
  );
});

test("a provider receives the pod's token, its response is cached, and the details of its failures are only logged", async (t) => {
  const directory = temporaryDirectory(t);
  const [clock, api] = [new SimulatedClock(), new TestApi()];
  api.put("serviceaccounts", {
    metadata: { name: "app", namespace: "shop", annotations: { role: "r", other: "o" } },
  });
  const apiVersion = "credentialprovider.kubelet.k8s.io/v1";
  const auth = { "*.r.test": { username: "me", password: "secret" } };
  const response = {
    apiVersion,
    kind: "CredentialProviderResponse",
    cacheKeyType: "Registry",
    cacheDuration: "1m",
    auth,
  };
  const scripts = {
    good: `(cat; echo) >> ${directory}/requests; echo '${JSON.stringify(response)}'`,
    bad: "echo secret; echo why >&2; exit 3",
  };
  mkdirSync(join(directory, "bin"));
  for (const [name, script] of Object.entries(scripts))
    writeFileSync(join(directory, "bin", name), `#!/bin/sh\n${script}`, { mode: 0o755 });
  const tokenAttributes = {
    serviceAccountTokenAudience: "r",
    cacheType: "ServiceAccount",
    requireServiceAccount: true,
    requiredServiceAccountAnnotationKeys: ["role"],
  };
  const common = { apiVersion, defaultCacheDuration: "0s" };
  const list = [
    { ...common, name: "good", matchImages: ["*.r.test"], tokenAttributes },
    { ...common, name: "bad", matchImages: ["bad.test"] },
  ];
  const configure = (providers: object[]) =>
    writeFileSync(
      join(directory, "a.json"),
      JSON.stringify({ apiVersion: "kubelet.config.k8s.io/v1", kind: "CredentialProviderConfig", providers }),
    );
  configure(list);
  const logged: string[] = [];
  const warn = (_message: string, fields?: Record<string, unknown>) =>
    void logged.push(String(fields?.["error"]));
  const logger = { debug() {}, info() {}, warn, error() {} };
  const providers = new CredentialProviders(
    { client: api.client, clock, logger, tokens: { get: async () => "TOKEN" } as unknown as TokenManager },
    directory,
  );
  const problems: string[] = [];
  const getLogins = (image: string, spec = { serviceAccountName: "app" }) =>
    providers.loginsFor(image, podOf(spec), (each) => problems.push(each));
  const requests = () => readFileSync(join(directory, "requests"), "utf8").trim().split("\n");

  assert.deepEqual((await getLogins("a.r.test/x:1"))[0]?.auth, auth["*.r.test"]);
  await getLogins("a.r.test/y:1");
  assert.deepEqual(await getLogins("a.r.test/x:1", { serviceAccountName: "" }), []);
  assert.deepEqual(
    requests().map((each) => JSON.parse(each) as unknown),
    [
      {
        kind: "CredentialProviderRequest",
        apiVersion,
        image: "a.r.test/x",
        serviceAccountToken: "TOKEN",
        serviceAccountAnnotations: { role: "r" },
      },
    ],
  );
  await clock.runUntil(clock.monotonicMs() + 60_000, () => 0);
  await getLogins("a.r.test/y:1");
  assert.equal(requests().length, 2);

  await clock.runUntil(clock.monotonicMs() + 60_000, () => 0);
  for (const path of [directory, join(directory, "bin"), join(directory, "bin/good")]) {
    chmodSync(path, 0o757);
    assert.deepEqual(await getLogins("a.r.test/y:1"), []);
    assert.ok(logged.pop()?.endsWith(`run "chmod o-w ${path}"`));
    chmodSync(path, 0o755);
  }
  assert.equal(requests().length, 2);

  problems.length = 0;
  await getLogins("bad.test/x:1");
  configure([{ ...list[1], name: "../sh" }]);
  await getLogins("bad.test/x:1");
  assert.deepEqual(problems, ["credential provider bad failed; see the node's log"]);
  assert.match(logged.join("\n"), /^error execing .*: 3 why\n.*a.json:1: providers\[0\].name/);
});
