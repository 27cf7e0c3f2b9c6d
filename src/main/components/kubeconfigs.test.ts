/** Renews and rotates the keys of a node, and checks the kubeconfigs in a user's home directory. */
import assert from "node:assert/strict";
import { lstatSync, mkdirSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { parse, stringify } from "yaml";
import { writeKubeconfig } from "#cluster/api-access/kubeconfig.ts";
import { createSuccessor } from "#cluster/pki/authorities.ts";
import { CurrentPki } from "#cluster/pki/current-pki.ts";
import { readAuthorities, writeAuthorities } from "#cluster/pki/key-state.ts";
import { ensureNodePki } from "#cluster/pki/pki.ts";
import type { NodePki } from "#cluster/pki/pki.ts";
import { createLogger } from "#lib/host/logger.ts";
import { ownAccount } from "#ops/admin-client/home-files.ts";
import { requireNode } from "#ops/admin-client/node-access.ts";
import { installKubeconfigs } from "#ops/admin-client/user-kubeconfig.ts";
import { stoppedNode } from "#ops/setup/stopped-node.test-support.ts";
import { maintainKubeconfigs } from "./kubeconfigs.ts";
import type { UpdateKubeconfigs } from "./kubeconfigs.ts";

const server = "https://127.0.0.1:16443";
const read = (path: string): string => readFileSync(path, "utf8");

test("a copy follows renewals and rotations, also after a crash", async (t) => {
  const { dataDir, copy, original, currentPki, renew, rotate, start } = await setUp(t);
  for (const change of [renew, rotate]) {
    const before = read(copy);
    await currentPki.replace(await change());
    assert.notEqual(read(copy), before);
    assert.equal(read(copy), read(original));
  }
  const pki = await rotate();
  writeKubeconfig(dataDir, server, pki);
  await start(pki);
  assert.equal(read(copy), read(original));
});

test("in an edited copy, only the administrator's credentials and the cluster's CA change", async (t) => {
  const [{ copy, original, currentPki, rotate }, other] = await Promise.all([setUp(t), setUp(t)]);
  const { certificate, key } = currentPki.pki.agent;
  const kubelet = {
    name: "kubelet",
    user: { "client-certificate-data": btoa(certificate), "client-key-data": btoa(key) },
  };
  function merged(): unknown {
    const configs = [other.original, original].map((path) => parse(read(path)) as Record<string, unknown[]>);
    return {
      clusters: configs.flatMap((each) => each["clusters"]),
      users: [kubelet, ...configs.flatMap((each) => each["users"])],
      "current-context": "mine",
    };
  }
  for (const format of [() => stringify(merged()), () => JSON.stringify(merged())]) {
    writeFileSync(copy, format());
    await currentPki.replace(await rotate());
    assert.equal(read(copy), format());
  }
});

test("a copy follows the cluster's name, which outlasts a rotation and a restart", async (t) => {
  const { copy, original, currentPki, rotate, start, rename } = await setUp(t);
  for (const name of ["0a1b2c3d", "prod"]) {
    await rename(name);
    assert.equal(read(copy), read(original));
  }
  await currentPki.replace(await rotate());
  await start(currentPki.pki);
  assert.match(read(copy), /^current-context: kubernetes-admin@trivet-prod$/m);
});

test("a certificate without its key gets no new credentials", async (t) => {
  const { copy, currentPki, renew } = await setUp(t);
  const text = read(copy).replace(btoa(currentPki.pki.admin.key), btoa(currentPki.pki.agent.key));
  writeFileSync(copy, text);
  await currentPki.replace(await renew());
  assert.equal(read(copy), text);
});

test("a user whose copy was deleted cannot trade an old one for new credentials", async (t) => {
  const { copy, currentPki, renew, rotate } = await setUp(t);
  const old = read(copy);
  rmSync(copy);
  await currentPki.replace(await rotate());
  writeFileSync(copy, old);
  await currentPki.replace(await renew());
  assert.equal(read(copy), old);
});

test("a symlink is neither followed nor replaced", async (t) => {
  const { copy, currentPki, renew } = await setUp(t);
  const [old, target] = [read(copy), join(dirname(copy), "target")];
  renameSync(copy, target);
  symlinkSync(target, copy);
  await currentPki.replace(await renew());
  assert.ok(lstatSync(copy).isSymbolicLink());
  assert.equal(read(target), old);
});

async function setUp(t: TestContext) {
  const { dataDir } = await stoppedNode(t);
  const renew = () => ensureNodePki(dataDir, requireNode(dataDir), Date.now(), true);
  async function rotate(): Promise<NodePki> {
    writeAuthorities(dataDir, await createSuccessor(readAuthorities(dataDir), Date.now()));
    return renew();
  }
  let rename!: UpdateKubeconfigs;
  async function start(pki: NodePki): Promise<CurrentPki> {
    const currentPki = new CurrentPki(pki);
    rename = maintainKubeconfigs({ dataDir, currentPki, logger: createLogger("test") }, server);
    await rename();
    return currentPki;
  }
  const currentPki = await start(await renew());
  const account = { ...ownAccount(), home: join(dataDir, "home") };
  mkdirSync(account.home);
  const [copy = ""] = await installKubeconfigs(dataDir, [account], assert.fail);
  return { dataDir, copy, original: join(dataDir, "kubeconfig"), currentPki, renew, rotate, start, rename };
}
