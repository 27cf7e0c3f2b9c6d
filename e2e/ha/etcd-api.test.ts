/**
 * Tests a node's etcd API, and a node with an external etcd, using etcdctl and kubectl. Only the API server runs, in
 * temporary directories and on free ports, so the tests need neither containers nor root.
 */
import assert from "node:assert/strict";
import type { ChildProcess } from "node:child_process";
import { spawn } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { after, describe, test } from "node:test";
import { needs } from "#lib/testing/needs.test-support.ts";
import { freePort } from "#lib/testing/free-port.test-support.ts";
import { launcher, must, run, waitFor } from "../harness/harness.ts";
import { serveApi } from "../harness/api-node.ts";
import type { ApiNode } from "../harness/api-node.ts";

const skip = existsSync("/usr/bin/etcdctl") && existsSync("/usr/bin/etcd") ? false : needs.debianPackages;
const env = { ETCDCTL_API: "3" };

describe("etcd compatibility", { skip }, () => {
  const directory = mkdtempSync("/tmp/trivet-e2e-etcd-");
  const running: Pick<ApiNode, "stop">[] = [];
  after(async () => {
    for (const each of running) await each.stop();
    rmSync(directory, { recursive: true, force: true });
  });

  async function serve(name: string, ...flags: string[]): Promise<{ dataDir: string; node: ApiNode }> {
    const dataDir = join(directory, name);
    const node = await serveApi(dataDir, ...flags);
    running.push(node);
    return { dataDir, node };
  }

  function etcdFlags(dataDir: string, port: number): string[] {
    const file = (name: string): string => join(dataDir, "etcd", name);
    return [
      `--endpoints=https://127.0.0.1:${port}`,
      `--cacert=${file("ca.crt")}`,
      `--cert=${file("client.crt")}`,
      `--key=${file("client.key")}`,
    ];
  }

  test("--etcd-api serves etcdctl over mutual TLS, produces restorable snapshots and persists across restarts", async () => {
    const port = await freePort();
    const first = await serve("api", "--etcd-api", String(port));
    const flags = etcdFlags(first.dataDir, port);
    const etcdctl = (...args: string[]): Promise<string> => must("etcdctl", [...flags, ...args], { env });
    assert.equal(await etcdctl("put", "greeting", "hello"), "OK\n");
    assert.match(await etcdctl("get", "--prefix", "--keys-only", "/registry/namespaces/"), /kube-system/);
    assert.match(await etcdctl("endpoint", "status"), /true/);
    assert.equal((await run("etcdctl", [...flags, "endpoint", "health"], { env })).code, 0);
    const granted = await etcdctl("lease", "grant", "2");
    const lease = /lease ([0-9a-f]+)/.exec(granted)?.[1] ?? "";
    await etcdctl("put", `--lease=${lease}`, "short", "lived");
    await waitFor("the lease to expire", async () => (await etcdctl("get", "short")) === "");
    // The etcd API rejects client certificates of the Kubernetes API.
    const pki = (name: string): string => join(first.dataDir, "pki", name);
    const foreign = await run(
      "etcdctl",
      [
        ...flags.slice(0, 2),
        `--cert=${pki("admin.crt")}`,
        `--key=${pki("admin.key")}`,
        "--command-timeout=2s",
        "get",
        "greeting",
      ],
      { env },
    );
    assert.notEqual(foreign.code, 0);
    const saved = join(directory, "saved");
    await etcdctl("snapshot", "save", saved);
    assert.equal(statSync(saved).size % 512, 32);
    const dryRun = await must(launcher, [
      "restore",
      "--dry-run",
      "--data-dir",
      join(directory, "new"),
      saved,
    ]);
    assert.match(dryRun, /integrity verified/);
    await first.node.stop();
    await serve("api");
    assert.equal(await etcdctl("get", "greeting"), "greeting\nhello\n");
  });

  test("--datastore: Kubernetes objects live in a real etcd, and survive the node's restart", async () => {
    const [client, peer] = [await freePort(), await freePort()];
    const endpoint = `http://127.0.0.1:${client}`;
    const peerUrl = `http://127.0.0.1:${peer}`;
    const etcd = spawn(
      "etcd",
      [
        "--name=one",
        `--data-dir=${join(directory, "etcd")}`,
        `--listen-client-urls=${endpoint}`,
        `--advertise-client-urls=${endpoint}`,
        `--listen-peer-urls=${peerUrl}`,
        `--initial-advertise-peer-urls=${peerUrl}`,
        `--initial-cluster=one=${peerUrl}`,
      ],
      { stdio: "ignore" },
    );
    running.unshift({ stop: () => terminate(etcd) });
    const etcdctl = (...args: string[]) => run("etcdctl", [`--endpoints=${endpoint}`, ...args], { env });
    await waitFor("the etcd", async () => (await etcdctl("endpoint", "health")).code === 0);
    const first = await serve("external", "--datastore", endpoint);
    const kubectl = (...args: string[]): Promise<string> =>
      must("kubectl", ["--kubeconfig", join(first.dataDir, "kubeconfig"), ...args]);
    await kubectl("create", "configmap", "kept", "--from-literal=a=b");
    const { stdout } = await etcdctl(
      "get",
      "--prefix",
      "--keys-only",
      "/trivet/data/registry/configmaps/default",
    );
    assert.match(stdout, /^\/trivet\/data\/registry\/configmaps\/default\/kept\n/);
    const backup = await run(launcher, ["backup", "--data-dir", first.dataDir, join(directory, "none")]);
    assert.notEqual(backup.code, 0);
    assert.match(backup.stderr, /the datastore is external/);
    await first.node.stop();
    assert.ok(!existsSync(join(first.dataDir, "replica")), "no replica was made");
    await serve("external");
    assert.equal(await kubectl("get", "configmap", "kept", "-o", "jsonpath={.data.a}"), "b");
    // A second cluster must not use the same key prefix.
    const other = await run(
      launcher,
      [
        "serve",
        "--data-dir",
        join(directory, "other"),
        "--components",
        "api",
        "--port",
        "0",
        "--datastore",
        endpoint,
      ],
      { timeoutMs: 30_000 },
    );
    assert.notEqual(other.code, 0);
    assert.match(other.stderr + other.stdout, /another cluster's keys/);
    assert.match(readFileSync(join(first.dataDir, "node.json"), "utf8"), /"datastore"/);
  });
});

function terminate(child: ChildProcess): Promise<void> {
  return new Promise((resolve) => {
    if (child.exitCode !== null || child.signalCode !== null) resolve();
    else {
      child.once("exit", () => resolve());
      child.kill("SIGTERM");
    }
  });
}
