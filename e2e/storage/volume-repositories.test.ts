/** Tests the storage and retention of volume data with an old and a current restic, without a cluster. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { globSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { after, before, describe, test } from "node:test";
import type { TestContext } from "node:test";
import { findExecutable } from "#lib/host/paths.ts";
import { startProcess } from "#lib/host/subprocess.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { openStorage } from "#ops/backup/destination.ts";
import { backupFileName, nameBackup } from "#ops/backup/names.ts";
import type { Destination } from "#ops/backup/policy.ts";
import { localDestination } from "#ops/backup/policy.ts";
import { manifestNameFor, writeManifest } from "#storage/backup/manifest-files.ts";
import type { SavedData } from "#storage/backup/plan/manifest.ts";
import { repositoryLocation, withRepository } from "#storage/backup/restic/open.ts";
import { collectGarbage, expireBackups } from "#storage/backup/retention.ts";
import { newerRestic, objectStorage } from "../../scripts/test-programs/clients.ts";
import { isSlowTier, skipUnlessRoot, skipUnlessSlow, waitFor } from "../harness/harness.ts";
import type { Minio } from "../ops/minio.ts";
import { startMinio } from "../ops/minio.ts";

const skip =
  skipUnlessRoot ||
  (!findExecutable("restic") && needs.debianPackages) ||
  (!(newerRestic.isInstalled && objectStorage.isInstalled) && needs.condaForge);
const hostPath = process.env["PATH"];
process.env["no_proxy"] = "*";

const backupAt = (seconds: number) => nameBackup("scheduled", seconds * 1000, "0123abcd");

async function setUp(t: TestContext, destination: Destination) {
  const dataDir = mkdtempSync(join(tmpdir(), "trivet-repository-"));
  t.after(() => rmSync(dataDir, { recursive: true }));
  const passphrase = "correct horse battery";
  const { repository } = await manifestNameFor(backupAt(0), passphrase);
  const access = { dataDir, destination, passphrase, repository, report: t.mock.fn() };
  const storage = openStorage(destination, dataDir);
  return {
    access,
    storage,
    async save(seconds: number, data: AsyncIterable<Uint8Array> | Buffer[]): Promise<SavedData> {
      const backup = backupAt(seconds);
      await storage.write(backupFileName(backup), (write) => write(Buffer.from("datastore")));
      await writeManifest(storage, await manifestNameFor(backup, passphrase), passphrase, {
        volumes: [],
        omitted: [],
      });
      return withRepository(access, "write", (each) =>
        each.save(backup.name, "a_b.tar", ReadableStream.from(data)),
      );
    },
    load: (saved: SavedData) => withRepository(access, "read", (each) => buffer(each.load(saved))),
    packs: () =>
      globSync(`${repositoryLocation(access)}/data/*/*`).sort((a, b) => statSync(b).size - statSync(a).size),
  };
}

for (const [version, path] of Object.entries({
  "the distribution's": hostPath,
  "a current": `${newerRestic.path("")}:${hostPath}`,
}))
  describe(`${version} restic`, { skip }, () => {
    let minio: Minio;
    // Each version gets one type of destination, except in the slow tier.
    const unless = (isSelected: boolean) => ({ skip: !isSelected && skipUnlessSlow });

    before(async () => {
      process.env["PATH"] = path;
      if (isSlowTier || path !== hostPath) minio = await startMinio("127.0.0.1");
    });
    after(() => minio?.close());

    test(
      "S3 stores data incrementally, and the repository goes with its last backup",
      unless(path !== hostPath),
      async (t) => {
        const { access, storage, save, load } = await setUp(t, {
          ...minio.bucket,
          prefix: "a b+c/ü&(%20)#/",
        });
        const data = randomBytes(3 << 20);
        await save(1, [data]);
        const second = await save(2, [data]);
        assert.ok(second.addedBytes < 10_000);
        await expireBackups(access, backupAt(2), { last: 1 }, []);
        await collectGarbage(access, backupAt(2));
        assert.equal((await storage.list()).length, 2);
        assert.ok(data.equals(await load(second)));
        await storage.remove(backupFileName(backupAt(2)));
        await collectGarbage({ ...access, passphrase: "a newer passphrase" }, backupAt(2));
        assert.deepEqual(await storage.list(), []);
        await assert.rejects(load(second), /is missing/);
      },
    );

    test(
      "retention frees space despite a killed backup's lock, and damage is detected",
      unless(path === hostPath),
      async (t) => {
        const { access, save, load, packs } = await setUp(t, localDestination);
        const entries = (folder: string) => readdirSync(join(repositoryLocation(access), folder));
        await save(1, [randomBytes(4 << 20)]);
        const kept = await save(2, [randomBytes(1 << 20)]);
        async function* broken(): AsyncIterable<Uint8Array> {
          yield randomBytes(1000);
          await waitFor("the lock", () => entries("locks").some(isResticId));
          throw new Error("the node died");
        }
        await assert.rejects(save(3, broken()), /^Error: the node died$/);
        await expireBackups(access, backupAt(3), { last: 2 }, []);
        await collectGarbage(access, backupAt(3));
        assert.equal(entries("snapshots").length, 1);
        assert.ok(packs().reduce((sum, each) => sum + statSync(each).size, 0) < 2 << 20);
        const pack = packs()[0]!;
        writeFileSync(pack, readFileSync(pack).fill(0, 1000, 1100));
        await assert.rejects(load(kept), /is corrupt or unreadable: .*verification failed/);
        if (!isSlowTier) return;
        // restic 0.14 retries a missing file for about a minute.
        rmSync(pack);
        await assert.rejects(load(kept), /is corrupt or unreadable: .*no such file/);
      },
    );

    test(
      "a backup waits for an exclusive lock only until its process is gone",
      unless(path === hostPath),
      async (t) => {
        const { access } = await setUp(t, localDestination);
        await withRepository(access, "write", async (repository) => {
          const location = repositoryLocation(access);
          // This command keeps its lock while it waits for a new password.
          const holder = await startProcess("restic", ["--no-cache", "-r", location, "key", "passwd"], {
            env: { PATH: path, RESTIC_PASSWORD: access.passphrase },
          });
          t.after(() => holder.kill("SIGKILL"));
          await waitFor("the lock", () => readdirSync(join(location, "locks")).some(isResticId));
          access.report.mock.mockImplementation(() => void holder.kill("SIGKILL"));
          await Promise.all([repository.waitUntilWritable(), once(holder, "exit")]);
        });
      },
    );
  });

function isResticId(name: string): boolean {
  return /^[0-9a-f]{64}$/.test(name);
}
