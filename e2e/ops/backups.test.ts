/**
 * Tests scheduled backups to directories and to a real S3 server, across a leader failure, and their restore on a new
 * host.
 */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import dns from "node:dns";
import { copyFileSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { buffer } from "node:stream/consumers";
import { after, before, describe, test } from "node:test";
import { gunzipSync } from "node:zlib";
import { listBackups, openStorage, probeDestination } from "#ops/backup/destination.ts";
import { partBytes } from "#ops/backup/s3/bucket-storage.ts";
import { takeLocalBackup } from "#ops/backup/take.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { objectStorage } from "../../scripts/test-programs/clients.ts";
import { Kubectl, skipUnlessRoot, waitFor } from "../harness/harness.ts";
import { TestLab } from "../harness/lab.ts";
import type { Minio } from "./minio.ts";
import { domain, secretKey, startMinio } from "./minio.ts";

const skip = skipUnlessRoot || (!objectStorage.isInstalled && needs.condaForge);
const addressInLab = "10.66.0.1";
process.env["no_proxy"] = "*";

describe("scheduled backups", { skip }, () => {
  let lab: TestLab;
  let minio: Minio;
  let survivor = "";
  const trivet = async (node: string, ...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await lab.exec(node, ...args);
    assert.equal(code, 0, stderr);
    return stdout.trim();
  };
  const s3Flags = (): string[] => [
    `--s3-endpoint=https://${addressInLab}:${minio.port}`,
    `--s3-ca-file=${minio.settings.s3CaFile}`,
    `--s3-credentials-file=${minio.settings.s3CredentialsFile}`,
  ];

  before(async () => {
    minio = await startMinio(addressInLab);
    lab = await TestLab.up(3);
    await lab.kubectl.ok(["create", "configmap", "kept"]);
  });

  after(async () => {
    await minio?.close();
    await TestLab.down();
  });

  test("multipart uploads work with path-style and virtual-hosted addressing, and with any prefix", async (t) => {
    const { lookup } = dns;
    t.mock.method(dns, "lookup", (_: string, options: dns.LookupOptions, done: () => void) =>
      lookup("127.0.0.1", options, done),
    );
    const byPath = { ...minio.bucket, prefix: "a b+c/ü&(%20)*/" };
    const byHost = { ...byPath, endpoint: `https://${domain}:${minio.port}`, addressing: "virtual" } as const;
    for (const [bucket, sizeBytes] of [
      [byPath, 2 * partBytes],
      [byHost, partBytes + 1],
    ] as const) {
      const storage = openStorage(bucket, "");
      const bytes = randomBytes(sizeBytes);
      await storage.write("whole", (write) => write(bytes));
      await assert.rejects(
        storage.write("half", (write) => write(bytes).then(() => assert.fail("cut off"))),
        /cut off/,
      );
      assert.deepEqual(await storage.list(), [{ file: "whole", sizeBytes }]);
      assert.ok(bytes.equals(await buffer(storage.read("whole"))));
    }
  });

  test("the error identifies a wrong key, bucket or CA", async () => {
    const { bucket } = minio;
    const { ca: _, ...withoutCa } = bucket;
    const credentials = { ...bucket.credentials, secretAccessKey: "mistyped" };
    await assert.rejects(probeDestination({ ...bucket, credentials }, ""), /the secret key is wrong/);
    await assert.rejects(probeDestination({ ...bucket, bucket: "other" }, ""), /the bucket does not exist/);
    await assert.rejects(probeDestination(withoutCa, ""), /--s3-ca-file/);
  });

  test("with a directory destination every node writes a copy, and the list includes pre-upgrade backups", async () => {
    assert.match(await trivet("n2", "backups", "schedule"), /^backups: daily to /);
    assert.match(
      await trivet("n2", "backups", "schedule", "off"),
      /^daily backups: on -> off\nbackups are not/,
    );
    const output = await trivet("n2", "backups", "schedule", "@yearly", "--to", "/var/lib/copies");
    assert.match(output, /no automatic backup leaves the machine/);
    assert.match(output, /last backup: \S+ ago, scheduled-/);
    const name = await trivet("n2", "backups", "now", "by-hand");
    for (const { dataDir } of lab.nodes) {
      assert.equal(readdirSync(`${dataDir}/../copies`).length, 2);
      assert.equal(statSync(`${dataDir}/../copies/${name}.backup`).mode & 0o777, 0o600);
    }
    const upgrades = Array.from({ length: 4 }, () => "before-upgrade-");
    for (const _ of upgrades) await takeLocalBackup(lab.node("n3").dataDir, "before-upgrade");
    assert.match(await trivet("n3", "restore", name, "--dry-run"), /integrity verified/);
    await trivet("n3", "backups", "delete", name);
    const listed = await trivet("n3", "backups", "list");
    assert.deepEqual(listed.match(/^[a-z-]+/gm), ["scheduled-", ...upgrades]);
  });

  test("S3 backups continue after the leader dies, and retention deletes only this cluster's backups", async () => {
    const storage = openStorage({ ...minio.bucket, prefix: "shop/" }, "");
    const foreign = "scheduled-20200101T000000Z-00000000";
    await storage.write(`${foreign}.backup`, (write) => write(Buffer.from("another cluster's")));
    const toBucket = ["--to", "s3://backups/shop", ...s3Flags()];
    for (const command of [["now"], ["schedule", "2s"]])
      assert.match((await lab.exec("n2", "backups", ...command, ...toBucket)).stderr, /keys.*--unencrypted/);
    assert.equal((await listBackups(storage)).length, 1);
    await trivet("n2", "backups", "schedule", "2s", "--keep", "1", "--unencrypted", ...toBucket);
    await waitFor("three voters", async () => (await lab.status("n1")).highAvailability.enabled);
    const leader = await lab.leader();
    survivor = leader === "n2" ? "n3" : "n2";
    await lab.do("kill", leader);
    const diedMs = Date.now();
    await waitFor("the new leader's backup to replace the older ones", async () => {
      const [first, second] = await listBackups(storage);
      return first?.name === foreign && second !== undefined && second.timeMs > diedMs;
    });
    assert.doesNotMatch(await trivet(survivor, "backups", "schedule", "@yearly"), /note:/);
    assert.match((await lab.exec(survivor, "backups", "verify", foreign)).stderr, /is not a Trivet backup/);
    await storage.remove(`${foreign}.backup`);
  });

  test("a machine that has only the bucket's address and credentials restores the latest", async () => {
    await trivet(survivor, "reset", "--yes");
    const { address } = lab.node(survivor);
    const output = await trivet(
      survivor,
      "backups",
      "restore",
      "latest",
      "--address",
      address,
      "--from",
      "s3://backups/shop",
      ...s3Flags(),
    );
    lab.useApiServer(survivor);
    await lab.kubectl.ok(["get", "configmap", "kept"]);
    assert.match(output, /WARNING: backups to s3:\/\/backups\/shop are paused/);
    assert.match(
      await trivet(survivor, "backups", "schedule", "--to", "s3://backups/shop"),
      /backups: resumed/,
    );
  });

  test("a failure appears in status, events and metrics, and the credentials stay out of reports", async () => {
    await minio.close();
    assert.equal((await lab.exec(survivor, "backups", "now")).code, 1);
    assert.match(
      await trivet(survivor, "status"),
      /warning: .*the backup failed: s3:\/\/backups\/shop .* refused/,
    );
    assert.match(await lab.api.text("/metrics"), /^trivet_backup_failing 1$/m);
    await lab.api.waitForEvent(/BackupFailed.*refused/);
    await trivet(survivor, "inspect", "--output", "/var/lib/trivet/report");
    const report = gunzipSync(readFileSync(`${lab.node(survivor).dataDir}/report`));
    assert.ok(report.includes("s3://backups/shop") && !report.includes(secretKey));
  });

  test("a restore names a user whom it would revive, and with new keys accepts no earlier credential", async () => {
    const { dataDir, address } = lab.node(survivor);
    const server = `https://${address}:16443`;
    writeFileSync(`${dataDir}/alice`, await trivet(survivor, "users", "add", "alice", "--role", "view"));
    const file = "/var/lib/trivet/with-alice";
    assert.match((await lab.exec(survivor, "backup", file)).stderr, /contains the cluster's keys/);
    await trivet(survivor, "users", "revoke", "alice");
    assert.match(await trivet(survivor, "restore", file, "--dry-run"), /revives:\n  revoked users: alice\n/);
    copyFileSync(`${dataDir}/kubeconfig`, `${dataDir}/root`);

    await trivet(survivor, "restore", file, "--new-keys", "--yes");
    const get = (user: string) =>
      new Kubectl(`${dataDir}/${user}`, server).run([
        "get",
        "--raw",
        "/api/v1/namespaces/default/configmaps/kept",
      ]);
    assert.equal((await get("kubeconfig")).code, 0);
    for (const user of ["alice", "root"])
      assert.match((await get(user)).stderr, /must be logged in|system:anonymous/);
    assert.match(await trivet(survivor, "status"), /warning: backups to s3:\/\/backups\/shop are on hold/);
    await waitFor("a local backup", async () => (await lab.status(survivor)).backups?.remote === false);
  });
});
