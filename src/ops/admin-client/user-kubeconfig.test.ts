/** Installs kubeconfigs, as root, for the user "nobody" with a temporary home directory. */
import assert from "node:assert/strict";
import {
  chmodSync,
  chownSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { parse, stringify } from "yaml";
import { needs } from "#lib/testing/needs.test-support.ts";
import { formatKubeconfig } from "#kube/client/kubeconfig-text.ts";
import { readKubeconfig } from "#kube/client/kubeconfig.ts";
import { readIdentity, writeIdentity } from "#cluster/state/identity.ts";
import { stoppedNode } from "#ops/setup/stopped-node.test-support.ts";
import { invokingAccount, writeAs } from "./home-files.ts";
import { withLabContext } from "./lab-contexts.ts";
import { installKubeconfig, removeKubeconfig } from "./user-kubeconfig.ts";

const options = { skip: process.getuid?.() !== 0 && needs.root };
const nobody = { uid: 65534, gid: 65534 };

test("the user who invoked sudo is looked up, unless it is root or unknown", () => {
  assert.partialDeepStrictEqual(invokingAccount({ SUDO_USER: "nobody" }), nobody);
  for (const SUDO_USER of ["root", "", "--help", "no such user"])
    assert.equal(invokingAccount({ SUDO_USER }), undefined);
});

test("the user owns the copy, and only its own cluster removes it", options, async (t) => {
  const { dataDir, account, kube, issue, install } = setUp(t);
  assert.equal(await install(), join(kube, "config"));
  assert.partialDeepStrictEqual(statSync(kube), { ...nobody, mode: 0o40700 });
  assert.partialDeepStrictEqual(statSync(join(kube, "config")), { ...nobody, mode: 0o100600 });
  assert.deepEqual(readFileSync(join(kube, "config")), readFileSync(join(dataDir, "kubeconfig")));
  issue("another CA", "first");
  await removeKubeconfig(dataDir, account);
  assert.deepEqual(readdirSync(kube), ["config"]);
  issue("CA", "renewed");
  await removeKubeconfig(dataDir, account);
  assert.deepEqual(readdirSync(account.home), []);
});

test("a lab's context neither blocks the copy nor is lost with it", options, async (t) => {
  const { dataDir, account, kube, install } = setUp(t);
  const path = join(kube, "config");
  const source = formatKubeconfig({
    name: "l",
    user: "u",
    server: "https://l",
    ca: "a",
    cert: "c",
    key: "k",
  });
  await writeAs(account, path, await withLabContext(undefined, "trivet-lab", source));
  const contexts = () =>
    (parse(readFileSync(path, "utf8")) as { contexts: { name: string }[] }).contexts.map(({ name }) => name);
  for (const time of ["first", "second"]) {
    assert.equal(await install(), path, time);
    assert.deepEqual(contexts(), ["u@t", "trivet-lab"]);
    assert.equal(readKubeconfig(path).server, "https://t");
  }
  await removeKubeconfig(dataDir, account);
  assert.deepEqual(contexts(), ["trivet-lab"]);
});

test("kubectl's cache is removed with the last kubeconfig", options, async (t) => {
  const { dataDir, account, kube, install } = setUp(t);
  await install();
  for (const path of ["cache/http/answer", "other"]) await writeAs(account, join(kube, path), "");
  await removeKubeconfig(dataDir, account);
  assert.deepEqual(readdirSync(kube), ["cache", "other"]);
  rmSync(join(kube, "other"));
  await install();
  await removeKubeconfig(dataDir, account);
  assert.deepEqual(readdirSync(account.home), []);
});

test("a foreign kubeconfig is kept, and the copy is written next to it", options, async (t) => {
  const { kube, install } = setUp(t);
  await install();
  writeFileSync(join(kube, "config"), "mine");
  assert.equal(await install(), join(kube, "trivet.config"));
  assert.equal(readFileSync(join(kube, "config"), "utf8"), "mine");
});

test(
  "a copy that kubectl has edited is removed, unless it has another cluster or user",
  options,
  async (t) => {
    const { dataDir, account, kube } = setUp(t);
    const copy = parse(readFileSync(join(dataDir, "kubeconfig"), "utf8"));
    copy.contexts[0].context.namespace = "kube-system";
    const other = {
      name: "other",
      cluster: { server: "https://other", "certificate-authority-data": "b3RoZXI=" },
    };
    for (const [text, isKept] of [
      [stringify({ ...copy, clusters: [...copy.clusters, other] }), true],
      [stringify({ ...copy, clusters: [...copy.clusters, { name: "public", cluster: {} }] }), true],
      [stringify({ ...copy, users: [...copy.users, { name: "alice", user: { token: "t" } }] }), true],
      [stringify({ ...copy, clusters: [] }), true],
      ["{ not YAML", true],
      [stringify(copy), false],
    ] as const) {
      await writeAs(account, join(kube, "config"), text);
      await removeKubeconfig(dataDir, account);
      assert.equal(existsSync(join(kube, "config")), isKept, text);
    }
  },
);

test("a lab node neither replaces nor removes a copy in the machine's home directory", options, async (t) => {
  const { dataDir, account, kube, install } = setUp(t);
  await install();
  process.env["TRIVET_LAB_SHARED_HOME"] = account.home;
  t.after(() => delete process.env["TRIVET_LAB_SHARED_HOME"]);
  assert.equal(await install(), undefined);
  await removeKubeconfig(dataDir, account);
  assert.deepEqual(readdirSync(kube), ["config"]);
});

test("symlinks in the home directory cannot redirect writes to root's files", options, async (t) => {
  const { dataDir, kube, install, reported } = setUp(t);
  symlinkSync(dataDir, kube);
  assert.equal(await install(), undefined);
  assert.match(reported.join(), /failed to write a kubeconfig in .*Permission denied/);
  rmSync(kube);
  await install();
  rmSync(join(kube, "config"));
  symlinkSync(join(dataDir, "target"), join(kube, "config"));
  assert.equal(await install(), join(kube, "trivet.config"));
  assert.deepEqual(readdirSync(dataDir), ["kubeconfig"]);
});

test(
  "a single node's copy uses loopback, unless the user may rely on the node's address",
  options,
  async (t) => {
    const { dataDir } = await stoppedNode(t);
    const { account, kube } = setUp(t);
    async function installedServer(server: string, moreServers = {}): Promise<string> {
      writeFileSync(
        join(dataDir, "kubeconfig"),
        formatKubeconfig({ name: "t", user: "u", server, moreServers, ca: "CA" }),
      );
      await installKubeconfig(dataDir, account, assert.fail);
      return readKubeconfig(join(kube, "config")).server;
    }
    const [first, moved, loopback] = [
      "https://192.0.2.1:16443",
      "https://192.0.2.2:16443",
      "https://127.0.0.1:16443",
    ];
    assert.equal(await installedServer(first), loopback);
    assert.equal(await installedServer(first, { "trivet-n2": "https://192.0.2.9:16443" }), first);
    assert.equal(await installedServer(first), first);
    assert.equal(await installedServer(moved), loopback);
    writeIdentity(dataDir, { ...readIdentity(dataDir)!, addressGiven: true });
    assert.equal(await installedServer(moved), moved);
  },
);

function setUp(t: TestContext) {
  const root = mkdtempSync("/tmp/trivet-home-");
  t.after(() => rmSync(root, { recursive: true }));
  const [dataDir, home] = [join(root, "data"), join(root, "home")];
  for (const directory of [dataDir, home]) mkdirSync(directory);
  chmodSync(root, 0o755);
  chownSync(home, nobody.uid, nobody.gid);
  const issue = (ca: string, cert: string): void =>
    writeFileSync(
      join(dataDir, "kubeconfig"),
      formatKubeconfig({ name: "t", user: "u", server: "https://t", ca, cert }),
    );
  issue("CA", "first");
  const account = { ...nobody, home };
  const reported: string[] = [];
  const install = () => installKubeconfig(dataDir, account, (line) => reported.push(line));
  return { dataDir, account, kube: join(home, ".kube"), issue, install, reported };
}
