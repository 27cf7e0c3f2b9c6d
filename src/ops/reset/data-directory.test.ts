import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { chmodSync, existsSync, mkdirSync, readdirSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { needs } from "#lib/testing/needs.test-support.ts";
import { nodePaths } from "#cluster/state/paths.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { purgeList, removeDataDirectory, withDataDirectory } from "./data-directory.ts";

const node = ["node.json", "node.json.new", "pki/ca.key", "replica/replica.json", "registry/blobs/a"];
const userData = [
  "backups/scheduled-20261123T201500Z-0123abcd.backup",
  `storage/pvc-${randomUUID()}/volume.json`,
];
const everything = { keepVolumes: false };

function directoryWith(t: TestContext, files: string[]): string {
  const directory = temporaryDirectory(t);
  write(directory, files);
  return directory;
}

function write(directory: string, files: string[]): void {
  for (const file of files) {
    mkdirSync(dirname(join(directory, file)), { recursive: true });
    writeFileSync(join(directory, file), "");
  }
}

function filesIn(directory: string): string[] {
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => relative(directory, join(parentPath, name)))
    .sort();
}

test("a directory that never had a node is not touched, whatever its files are called", async (t) => {
  const files = ["cni/net.d/a", "containerd/config.toml", "kubeconfig", "pki/ca.key", "trivet.log"];
  const directory = directoryWith(t, files);
  await withDataDirectory(directory, async () => undefined);
  await removeDataDirectory(directory, everything);
  assert.deepEqual(filesIn(directory), files);
});

test("another application's node.json is not mistaken for a node", async (t) => {
  const directory = directoryWith(t, ["kubeconfig"]);
  writeFileSync(join(directory, "node.json"), '{"name":"web"}');
  assert.deepEqual(await removeDataDirectory(directory, everything), ["kubeconfig", "node.json"]);
});

test("a node without a marker is removed completely", async (t) => {
  const directory = directoryWith(t, [...node, ...userData]);
  for (const path of Object.values({ ...nodePaths(directory) })) mkdirSync(path, { recursive: true });
  await removeDataDirectory(directory, everything);
  assert.equal(existsSync(directory), false);
});

test("foreign files are kept, whether they are older or newer than the node", async (t) => {
  const older = ["audit", "registry/mine", `storage/pvc-${randomUUID()}/table`];
  const newer = ["backups/mine.backup", "photos/a", "storage/notes"];
  const directory = directoryWith(t, older);
  await withDataDirectory(directory, async () => write(directory, [...node, ...userData]));
  write(directory, newer);
  const purged = purgeList(directory).split("\0").slice(0, -1);
  const afterPurge = filesIn(directory).filter((file) => !purged.some((path) => file.startsWith(path)));
  await removeDataDirectory(directory, everything);
  assert.deepEqual(filesIn(directory), [...older, ...newer].sort());
  assert.deepEqual(afterPurge, filesIn(directory));
});

test("the targets of symbolic links are kept", async (t) => {
  const [directory, target] = [directoryWith(t, node), directoryWith(t, ["mine"])];
  for (const name of ["audit", "pki/link", "storage"]) symlinkSync(target, join(directory, name));
  assert.deepEqual(await removeDataDirectory(directory, everything), ["storage"]);
  assert.deepEqual(filesIn(target), ["mine"]);
});

test("volumes and backups can be kept, and deleted by a later reset", async (t) => {
  const directory = directoryWith(t, [...node, ...userData]);
  await removeDataDirectory(directory, { keepVolumes: true });
  assert.deepEqual(filesIn(directory), [".trivet-data", ...userData]);
  await removeDataDirectory(directory, everything);
  assert.equal(existsSync(directory), false);
});

test("further entries can be kept, and deleted by a later reset", async (t) => {
  const directory = directoryWith(t, node);
  await removeDataDirectory(directory, { keepVolumes: true, keptEntries: ["registry"] });
  assert.deepEqual(filesIn(directory), [".trivet-data", "registry/blobs/a"]);
  await removeDataDirectory(directory, everything);
  assert.equal(existsSync(directory), false);
});

test("backups in a linked directory survive reset and purge", async (t) => {
  const [directory, nas] = [directoryWith(t, node), directoryWith(t, userData)];
  symlinkSync(join(nas, "backups"), join(directory, "backups"));
  assert.doesNotMatch(purgeList(directory), /backups/);
  await removeDataDirectory(directory, everything);
  assert.deepEqual(filesIn(nas), userData);
});

test(
  "backups and volumes on a mounted disk are kept",
  { skip: process.getuid?.() !== 0 && needs.root },
  async (t) => {
    const [directory, disk] = [directoryWith(t, node), directoryWith(t, userData)];
    using mounts = new DisposableStack();
    for (const name of ["backups", "storage"]) {
      mkdirSync(join(directory, name));
      execFileSync("mount", ["--bind", join(disk, name), join(directory, name)]);
      mounts.defer(() => void execFileSync("umount", [join(directory, name)]));
    }
    assert.deepEqual(await removeDataDirectory(directory, everything), ["backups", "storage"]);
    assert.deepEqual(filesIn(disk), userData);
  },
);

test("a directory becomes private, unless it has other files", async (t) => {
  for (const files of [[], ["lost+found/a"], ["setup-12.pid"], node]) {
    const directory = directoryWith(t, files);
    chmodSync(directory, 0o777);
    await withDataDirectory(directory, async () => write(directory, node));
    assert.equal(statSync(directory).mode & 0o777, 0o700);
  }
});

test("no node is created next to other files, and one that is there closes only its own", async (t) => {
  const directory = directoryWith(t, ["photos/a"]);
  for (const name of ["", "photos"]) chmodSync(join(directory, name), 0o755);
  const open = () => withDataDirectory(directory, async () => undefined);
  await assert.rejects(open(), /contains other files, and other users can enter it/);
  write(directory, node);
  await open();
  const othersMay = (name: string): number => statSync(join(directory, name)).mode & 0o007;
  assert.deepEqual(["", "photos", "pki", "node.json"].map(othersMay), [5, 5, 0, 0]);
  chmodSync(directory, 0o777);
  await assert.rejects(open(), /is world-writable/);
});
