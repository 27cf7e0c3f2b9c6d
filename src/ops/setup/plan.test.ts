import assert from "node:assert/strict";
import { chmodSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { test } from "node:test";
import { readHostLayout } from "#cluster/state/host-layout.ts";
import { readIdentity, writeIdentity } from "#cluster/state/identity.ts";
import { readNodeSettings, readRegistryLogins } from "#cluster/state/node-settings.ts";
import { settingKeys, settings } from "#ops/config/settings.ts";
import type { Sources } from "#ops/config/sources.ts";
import { mergeSettings } from "#ops/config/sources.ts";
import { customAddons } from "#addons/installer/setting-group.ts";
import { stoppedNode } from "./stopped-node.test-support.ts";
import { postponePlan, sendPlan, writePlan } from "./apply.ts";
import { readSettingsInput } from "./settings-input.ts";
import { immutableValues } from "./groups/identity.ts";
import { groups, planSetup } from "./plan.ts";
import { declaredReleaseSource } from "./release-source.ts";

async function setUp(t: TestContext) {
  const { dataDir, context } = await stoppedNode(t);
  const warnings: string[] = [];
  const setupContext = () => ({
    context,
    dataDir,
    identity: readIdentity(dataDir),
    timeoutMs: 0,
    addonGroups: [customAddons],
    warn: (text: string) => warnings.push(text),
  });
  function plan(text: string | undefined, flags: Sources["flags"] = {}, isJoining = false) {
    const file = text === undefined ? undefined : { path: join(dataDir, "c.yaml"), text };
    return planSetup(mergeSettings({ flags, environment: {}, directory: dataDir, file }), setupContext(), {
      role: "control-plane",
      isJoining,
    });
  }
  /** Applies a plan as if the cluster accepted every change. Returns the diff lines. */
  async function up(...args: Parameters<typeof plan>): Promise<string[]> {
    const planned = plan(...args);
    for (const change of planned.changes) change.send &&= () => Promise.resolve();
    writePlan(planned, dataDir);
    await sendPlan(planned, setupContext());
    return planned.changes.flatMap(({ difference }) => difference.lines);
  }
  const put = (name: string, text: string) => writeFileSync(join(dataDir, name), text, { mode: 0o600 });
  return { dataDir, plan, up, put, warnings, setupContext };
}

test("every setting except timeout belongs to a group", () => {
  const applied = [...groups, customAddons].flatMap(({ keys }) => keys);
  assert.deepEqual(
    settingKeys.filter((key) => !applied.includes(key)),
    ["timeout"],
  );
});

test("only differences from the last file are applied, and running without a file removes nothing", async (t) => {
  const { up } = await setUp(t);
  assert.equal((await up("name: n1\naddress: 127.0.0.1\nlabels: {a: 1, b: 2, c: 3}\nvoters: 5")).length, 4);
  assert.deepEqual(await up("voters: '5'\nlabels: [c=3, b=2, a=1]"), []);
  assert.deepEqual(await up(undefined), []);
  assert.deepEqual(await up("labels: {a: 1, b: 9, d: 4}"), [
    "~ labels: b=2 -> b=9",
    "+ labels: d=4",
    "- labels: c=3",
    "- voters: 5",
  ]);
});

test("a value from a flag persists until the file's entry changes", async (t) => {
  const { up } = await setUp(t);
  assert.deepEqual(await up("labels: a=file", { labels: ["a=flag"] }), ["+ labels: a=flag"]);
  assert.deepEqual(await up("labels: a=file"), []);
  assert.deepEqual(await up("labels: a=edited"), ["~ labels: a=flag -> a=edited"]);
});

test("a change to an immutable setting is rejected in the file, and ignored as a flag", async (t) => {
  const { plan } = await setUp(t);
  for (const line of [
    "name: n2",
    "role: worker",
    "api-port: 1",
    "service-cidr: 10.9.0.0/16",
    "address: 203.0.113.9",
    "datastore: http://e:1",
  ])
    assert.throws(
      () => plan(`labels: a\n${line}`),
      /c\.yaml:2: \S+ cannot be changed: .*nothing was changed/,
    );
  assert.deepEqual(plan("name: n3", { name: ["n2"], voters: ["5"], "etcd-api": ["true"] }).changes, []);
});

test("a joining node changes no cluster settings, even at its next up", async (t) => {
  const { up, warnings } = await setUp(t);
  assert.deepEqual(await up("voters: 5\naddons: [metrics]\nlabels: a=b", {}, true), ["+ labels: a=b"]);
  assert.match(warnings.join(), /:1: voters is not applied/);
  assert.deepEqual(await up("voters: 7\naddons: [metrics]\nlabels: a=b"), ["~ voters: 5 -> 7"]);
});

test("an interrupted change is completed or reverted, and a postponed one is kept", async (t) => {
  const { plan, up, dataDir } = await setUp(t);
  writePlan(plan("labels: a=1"), dataDir);
  assert.deepEqual(await up("labels: a=1"), ["+ labels: a=1"]);
  writePlan(plan("labels: b=2"), dataDir);
  assert.deepEqual(await up("labels: a=1"), ["+ labels: a=1", "- labels: b=2"]);
  assert.deepEqual(readNodeSettings(dataDir).labels, { a: "1" });
  postponePlan(plan(undefined, { addons: ["metrics"] }), dataDir);
  assert.deepEqual(await up(undefined), ["+ addons: metrics"]);
});

test("token files are validated, compared by content, and may be deleted once applied", async (t) => {
  const { plan, up, put, dataDir, warnings } = await setUp(t);
  const file = "token-file: token";
  assert.throws(() => plan(file), /:1: token-file: .*token does not exist/);
  put("token", "short");
  assert.throws(() => plan(file), /at least 16/);
  put("token", "a".repeat(32));
  assert.throws(() => plan(`${file}\nworker-${file}`), /the same token/);
  await up(file);
  put("token", `\ufeff${"a".repeat(32)}\r\n`);
  assert.deepEqual(await up(file), []);
  put("token", "b".repeat(32));
  assert.match((await up(file)).join(), /^\+ tokens: control-plane token \w+,- tokens: /);
  chmodSync(join(dataDir, "token"), 0o666);
  assert.throws(() => plan(file), /is world-writable/);
  rmSync(join(dataDir, "token"));
  assert.deepEqual(await up(file), []);
  assert.match(warnings.join(), /keeping the previously applied value/);
});

test("registry credentials apply only to their own host, and foreign files are never changed", async (t) => {
  const { plan, up, put, dataDir } = await setUp(t);
  const hosts = (host: string) => join(dataDir, "containerd/certs.d", host);
  mkdirSync(hosts("mine.test"), { recursive: true });
  put("containerd/certs.d/mine.test/hosts.toml", "# mine");
  put("password", "sesame\n");
  assert.throws(() => plan("registries: {mine.test: {plain-http: true}}"), /already configures mine.test/);
  assert.throws(() => plan("registries: {a.test: {ca-file: password}}"), /is not a valid PEM certificate/);
  const file = `registries:
    docker.io: {mirrors: [https://m.test/v2/hub], username: me, password-file: password}
    m.test: {ca-file: pki/ca.crt}
    login.test: {username: me, password-file: password}`;
  await up(file);
  assert.match(
    readFileSync(hosts("docker.io/hosts.toml"), "utf8"),
    /\[host."https:\/\/m.test\/v2\/hub"\]\n.*\noverride_path = true\nca = /,
  );
  assert.deepEqual(readNodeSettings(dataDir).registryLogins["docker.io"], [
    { serverAddress: "https://registry-1.docker.io", username: "me", password: "sesame" },
  ]);
  assert.equal(existsSync(hosts("login.test")), false);
  put("password", "another");
  assert.equal((await up(file)).at(-1), "~ registries: login.test (content changed)");
  await up("");
  assert.deepEqual(["docker.io", "m.test", "mine.test"].map(hosts).map(existsSync), [false, false, true]);
  assert.deepEqual(readNodeSettings(dataDir).registryLogins, {});
});

test("a login for any host name of Docker Hub is sent to Docker Hub, and a mirror's login is not", async (t) => {
  const { up, put, dataDir } = await setUp(t);
  put("password", "sesame");
  for (const host of ["index.docker.io", "registry-1.docker.io", "registry.hub.docker.com"]) {
    await up(`registries:
      docker.io: {mirrors: [https://public.test]}
      ${host}: {mirrors: [https://m.test], username: me, password-file: password}
      m.test: {username: other, password-file: password}`);
    assert.deepEqual(readRegistryLogins(dataDir, "docker.io"), [
      { serverAddress: "https://registry-1.docker.io", username: "me", password: "sesame" },
    ]);
    assert.deepEqual(readRegistryLogins(dataDir, "public.test"), []);
  }
});

test("backup settings are validated and reapplied with new credentials; the release source is recorded", async (t) => {
  const { plan, up, put, dataDir } = await setUp(t);
  for (const key of ["backup-schedule", "backup-keep", "backup-s3-region"])
    assert.throws(() => plan(`\n${key}: often`), new RegExp(`c.yaml:2: ${key}: `));
  assert.throws(() => plan("\nundo-history: often"), /c.yaml:2: undo-history takes 10m or more/);
  const keys = (secret: string) => put("keys", `AWS_ACCESS_KEY_ID=a\nAWS_SECRET_ACCESS_KEY=${secret}\n`);
  const file = "backup-to: s3://b\nbackup-s3-endpoint: https://s3.test\nbackup-s3-credentials-file: keys";
  keys("first");
  assert.throws(() => plan(file.replace("https", "http")), /backup-s3-allow-http/);
  await up(file);
  keys("second");
  assert.deepEqual(await up(file), ["~ backup-to: s3://b (content changed)"]);
  assert.deepEqual(await up("release-source: /srv/{version}"), []);
  assert.equal(declaredReleaseSource(dataDir), "/srv/{version}");
});

test("an empty file is rejected if it would remove settings", async (t) => {
  const { up, put, dataDir } = await setUp(t);
  const flags = { dataDir, config: join(dataDir, "c.yaml") };
  put("c.yaml", "");
  assert.deepEqual(readSettingsInput(flags).file?.settings, {});
  await up("addons: [metrics]");
  assert.throws(() => readSettingsInput(flags), /is empty/);
});

test("API server flags need a restart, and their files are validated on every run", async (t) => {
  const { dataDir, plan, up, put } = await setUp(t);
  const config = "audit-webhook-config-file: hook\naudit-log-maxage: 30";
  const check = () => Promise.all(plan(config).fileChecks.map((each) => each()));
  put("hook", "clusters: [{cluster: {server: https://127.0.0.1}}]");
  await check();
  assert.deepEqual(
    plan(config).changes.map((each) => each.needsRestart),
    [true, true],
  );
  await up(config);
  put("hook", "\nclusters: 1");
  await assert.rejects(check(), /hook:2: clusters: must be a list/);
  await up("audit-log-maxage: 30");
  assert.deepEqual(JSON.parse(readFileSync(join(dataDir, "node-settings.json"), "utf8")).apiServer, {
    "audit-log-maxage": 30,
  });
});

test("an MTU must leave IPv6 pods their minimum, and can be removed", async (t) => {
  const { dataDir, plan, up } = await setUp(t);
  assert.deepEqual(await up("mtu: 1280"), ["+ mtu: 1280"]);
  assert.equal(readNodeSettings(dataDir).mtu, 1280);
  const identity = readIdentity(dataDir)!;
  const clusterCidr = "10.42.0.0/16,fd10:42::/56";
  writeIdentity(dataDir, { ...identity, settings: { ...identity.settings, clusterCidr, wireguard: true } });
  assert.throws(() => plan("mtu: 1409"), /needs at least 1410, because IPv6 requires 1280 bytes/);
  assert.deepEqual(await up("mtu: 1410"), ["~ mtu: 1280 -> 1410"]);
  await up("{}");
  assert.equal(readNodeSettings(dataDir).mtu, undefined);
});

test("an older node changes its host layout only on request, keeps it, and passes it on", async (t) => {
  const { dataDir, up } = await setUp(t);
  const backedUp = readIdentity(dataDir)!;
  assert.deepEqual(await up("host-layout: private"), []);
  assert.deepEqual(await up("host-layout: standard"), ["~ host-layout: private -> standard"]);
  assert.deepEqual(await up("{}"), []);
  assert.equal(readIdentity(dataDir)!.settings.hostLayout, "standard");
  writeIdentity(dataDir, backedUp);
  assert.equal(readHostLayout(dataDir), "standard");
  assert.deepEqual(await up("{}", { "host-layout": ["private"] }), ["~ host-layout: standard -> private"]);
});

test("--etcd-api=false disables an API that a flag enabled since the last time", async (t) => {
  const { dataDir, up } = await setUp(t);
  await up(undefined, { "etcd-api": ["false"] });
  const identity = readIdentity(dataDir)!;
  writeIdentity(dataDir, { ...identity, settings: { ...identity.settings, etcdApiPort: 12379 } });
  assert.deepEqual(await up(undefined), []);
  assert.deepEqual(await up(undefined, { "etcd-api": ["false"] }), ["~ etcd-api: 12379 -> off"]);
});

test("an api-address that was never stored is not reverted, which would remove the current one", async (t) => {
  const { plan, setupContext } = await setUp(t);
  await assert.rejects(sendPlan(plan(undefined, { "api-address": ["127.0.0.9"] }), setupContext()));
  assert.deepEqual(plan(undefined).changes, []);
});

test("a range that is stored with host bits is unchanged", async (t) => {
  const { dataDir, up } = await setUp(t);
  const identity = readIdentity(dataDir)!;
  writeIdentity(dataDir, { ...identity, settings: { ...identity.settings, clusterCidr: "10.42.1.0/16" } });
  assert.deepEqual(await up("cluster-cidr: 10.42.1.0/16"), []);
});

test("a ConfigMap setting is recorded as the ConfigMap spells it, and is kept when removed", async (t) => {
  const { up } = await setUp(t);
  assert.deepEqual(await up("volume-trash: false\naudit-log: true"), [
    "+ volume-trash: off",
    "+ audit-log: on",
  ]);
  assert.deepEqual(await up("{}"), []);
});

test("each role applies only the settings in its scope", async (t) => {
  const { setupContext } = await setUp(t);
  const flags = { mtu: ["1400"], labels: ["a"], "audit-log-maxage": ["1"], voters: ["5"] };
  const input = mergeSettings({ flags, environment: {}, directory: "/" });
  const setup = { ...setupContext(), identity: undefined };
  assert.deepEqual(
    (["witness", "worker", "control-plane"] as const).map((role) =>
      planSetup(input, setup, { role, isJoining: false }).changes.map(({ name }) => name),
    ),
    [["mtu"], ["labels", "mtu"], ["labels", "mtu", "audit-log-maxage", "voters"]],
  );
});

test("node.json has the value of every immutable setting", async (t) => {
  const { dataDir } = await setUp(t);
  assert.deepEqual(
    Object.keys(immutableValues(readIdentity(dataDir)!)),
    settingKeys.filter(
      (key) => settings[key].takesEffect === "at creation" && key !== "join" && key !== "founders",
    ),
  );
});
