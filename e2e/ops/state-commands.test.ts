/** Tests `sql`, `history`, `certs` and `inspect` against an API server in a temporary directory. */
import assert from "node:assert/strict";
import type { ChildProcess } from "node:child_process";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { configMaps } from "#kube/kinds/resources.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { hasKubectl, Kubectl, launcher, must, run, skipUnlessRoot, waitFor } from "../harness/harness.ts";
import { filesWith } from "../harness/on-disk.ts";

const skip = skipUnlessRoot || (hasKubectl ? false : needs.debianPackages);

describe("commands that inspect a running node", { skip }, () => {
  const directory = mkdtempSync("/tmp/trivet-e2e-state-");
  const dataDir = join(directory, "node");
  let node: ChildProcess;
  let kubectl: Kubectl;

  before(async () => {
    const args = ["serve", "--data-dir", dataDir, "--components", "api", "--port", "0", "--name", "n1"];
    node = spawn(launcher, args, { stdio: ["ignore", "pipe", "ignore"] });
    let log = "";
    node.stdout?.on("data", (chunk: Buffer) => (log += chunk.toString()));
    await waitFor("the node", () => log.includes("node is serving"));
    kubectl = new Kubectl(join(dataDir, "kubeconfig"));
  });

  after(async () => {
    if (node.exitCode === null) {
      node.kill("SIGTERM");
      await once(node, "exit");
    }
    rmSync(directory, { recursive: true, force: true });
  });

  const trivet = (command: string, ...args: string[]) =>
    must(launcher, [command, ...args, "--data-dir", dataDir]);

  test("sql sees the latest acknowledged write, and earlier revisions with --at", async () => {
    await kubectl.ok(["create", "configmap", "colours", "--from-literal=sky=blue"]);
    const { metadata } = await kubectl.api.get(configMaps, "colours");
    await kubectl.ok(["patch", "cm", "colours", "-p", '{"data":{"sky":"grey"}}']);
    const query =
      "SELECT object ->> '$.data.sky' AS sky FROM objects WHERE kind = 'ConfigMap' AND name = 'colours'";
    assert.equal(await trivet("sql", query), "sky\ngrey\n");
    assert.deepEqual(JSON.parse(await trivet("sql", query, "--format", "json")), [{ sky: "grey" }]);
    assert.equal(await trivet("sql", query, "--at", metadata.resourceVersion!), "sky\nblue\n");
    const wrong = await run(launcher, ["sql", "DROP TABLE history", "--data-dir", dataDir]);
    assert.equal(wrong.code, 1);
    assert.match(wrong.stderr, /^trivet: failed to run query: [^\n]+\n$/);
  });

  test("history shows who changed which field, even for a deleted object", async () => {
    await kubectl.ok(["create", "configmap", "moods", "--from-literal=now=good"]);
    await kubectl.ok(["patch", "cm", "moods", "-p", '{"data":{"now":"bad"}}']);
    await kubectl.api.delete(configMaps, "moods");
    const text = await trivet("history", "cm", "moods");
    assert.match(
      text,
      /^revision \d+ +20\S+Z +kubectl-create +by kubernetes-admin\n +oldest retained version\n/,
    );
    assert.match(text, /kubectl-patch +by kubernetes-admin\n +data\.now: "good" -> "bad"\n/);
    assert.match(text, /deleted\n$/);
    const nobody = await run(launcher, ["history", "cm", "nobody", "--data-dir", dataDir]);
    assert.match(nobody.stderr, /^trivet: no history found for cm "nobody" /);
  });

  test("certs lists and renews certificates, and the new ones are served immediately", async () => {
    assert.match(await trivet("certs"), /pki\/peer\.crt +n1 +20/);
    const before = await trivet("certs", "--format", "json");
    const served = () =>
      must("sh", [
        "-c",
        `echo | openssl s_client -connect ${server()} 2>/dev/null | openssl x509 -serial -noout`,
      ]);
    const shown = await served();
    const renewed = JSON.parse(await trivet("certs", "--renew", "--format", "json")) as unknown[];
    assert.equal(renewed.length, (JSON.parse(before) as unknown[]).length);
    assert.notEqual(await served(), shown);
    await kubectl.ok(["get", "namespaces"]);
  });

  test("inspect writes an archive with status, logs and events, and without private keys", async () => {
    const file = join(directory, "report.tar.gz");
    await trivet("inspect", "--output", file);
    const names = await must("tar", ["tzf", file]);
    for (const name of ["status.json", "trivet.log", "events.txt"])
      assert.ok(names.includes(`/${name}\n`), name);
    const all = await must("tar", ["xzOf", file]);
    assert.match(all, /"highAvailability"/);
    assert.match(all, /NAME|Name/);
    assert.doesNotMatch(all, /PRIVATE KEY/);
  });

  test("a Secret is encrypted on the disk, and sql reads it through a rotation, also with the node down", async () => {
    const password = "only-in-a-secret";
    await kubectl.ok(["create", "secret", "generic", "door", `--from-literal=password=${password}`]);
    assert.match(await trivet("encryption", "rotate"), /^stored: +1 with trivet:[0-9a-f]+$/m);
    assert.match(await trivet("history", "secret", "door"), /kubectl-create/);

    const passphrase = join(directory, "passphrase");
    writeFileSync(passphrase, "correct horse battery\n", { mode: 0o600 });
    await trivet("backups", "schedule", "@yearly", "--passphrase-file", passphrase);
    const locked = await run(launcher, ["backups", "verify", "latest", "--data-dir", dataDir]);
    assert.match(locked.stderr, /the file is encrypted; provide its passphrase with --passphrase-file\n$/);
    assert.match(
      await trivet("backups", "restore", "latest", "--dry-run", "--passphrase-file", passphrase),
      /integrity verified/,
    );

    node.kill("SIGTERM");
    await once(node, "exit");
    assert.deepEqual(filesWith(dataDir, password), []);
    assert.notDeepEqual(filesWith(dataDir, "grey"), []);
    const query = "SELECT object ->> '$.data.password' AS p FROM versions WHERE name = 'door'";
    assert.equal(await trivet("sql", query), `p\n${btoa(password)}\n${btoa(password)}\n`);
    rmSync(join(dataDir, "pki", "encryption.key"));
    const lost = await run(launcher, ["serve", "--data-dir", dataDir, "--components", "api", "--port", "0"]);
    assert.match(lost.stderr, /^trivet: the encryption key is lost: /m);
    assert.equal(lost.code, 73);
  });

  function server(): string {
    const text = /server: https:\/\/(\S+)/.exec(readConfig())?.[1];
    assert.ok(text !== undefined);
    return text;
  }

  function readConfig(): string {
    return readFileSync(join(dataDir, "kubeconfig"), "utf8");
  }
});
