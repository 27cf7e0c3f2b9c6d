import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempDisposableSync, readdirSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { SnapshotStore } from "./store.ts";

const needsRoot = { skip: process.getuid?.() !== 0 && needs.root };

const data = "hosts/n1/var/lib/trivet";
const layers = `${data}/containerd/root/io.containerd.snapshotter.v1.overlayfs/snapshots`;
const blobs = `${data}/containerd/root/io.containerd.content.v1.content/blobs/sha256`;
const image = `${data}/storage/pvc-1/image`;
/** Two parts, and two directories of the main archive. */
const places = [`${layers}/1/fs`, `${layers}/2/fs`, `${data}/replica`, "hosts/n2/etc"];
/** The default ACL "user:1234:rwx", as the kernel stores it. */
const acl = "0x0200000001000700ffffffff02000700d204000004000500ffffffff10000700ffffffff20000500ffffffff";

/** Shell commands that run in one of `places`. $L is the lab's directory. */
const changes = {
  write: "head -c 300000 /dev/urandom > file",
  "write and hide it": 't=$(stat -c %y file); echo $$ | dd of=file conv=notrunc; touch -d "$t" file',
  "odd names": String.raw`touch -- "$(printf 'a\nb \377')" '*' -x; ln -sfn /etc/../missing link`,
  owner: "chown $$:4000000000 file; chmod 6750 file",
  capability: "setcap cap_net_raw+ep file",
  xattr: String.raw`setfattr -n user.a -v "0x00ff$(printf %08x $$)" file`,
  acl: `mkdir -p acl; touch acl/before; setfattr -n system.posix_acl_default -v ${acl} acl; touch acl/after`,
  whiteout: "rm -f gone; mknod gone c 0 0; mkdir -p opaque; setfattr -n trusted.overlay.opaque -v y opaque",
  "hard link": "ln -f file twin",
  "hard link to another archive": `ln -f file "$L/hosts/n2/far"`,
  sparse: "truncate -s 1G sparse; echo $$ | dd of=sparse bs=1M seek=9 conv=notrunc; truncate -s 16M sparse",
  remove: "rm -rf ./*; head -c 300000 /dev/zero > file",
  blob: `cd "$L"; head -c 300000 /dev/urandom > ${blobs}/$$; ln ${blobs}/$$ ${data}/shared-images/blobs/`,
  unshare: `rm -f "$L/${data}"/shared-images/blobs/*`,
  volume: `echo $$ | dd of="$L/${image}" bs=1M seek=2 conv=notrunc`,
  host: `mkdir -p "$L/hosts/n$$/etc"`,
};

function shell(dir: string, script: string, place = ""): string {
  const options = { cwd: join(dir, place), env: { ...process.env, L: dir }, stdio: "pipe" } as const;
  return execFileSync("bash", ["-ec", script], { ...options, encoding: "latin1" });
}

function createLab(dir: string): void {
  for (const path of [...places, blobs, `${data}/shared-images/blobs`, `${data}/storage/pvc-1`])
    mkdirSync(join(dir, path), { recursive: true });
  for (const place of places) shell(dir, changes.write, place);
  shell(dir, `${changes.blob}; truncate -s 4M ${image}; ${changes.volume}`);
}

/** Describes the disks with other tools than those that copy them. */
function describeDisks(dir: string): string {
  return shell(
    dir,
    String.raw`export LC_ALL=C
    find hosts -printf '%p %y %m %U:%G %l\n' | sort
    find hosts ! -type d ! -name image -printf '%p %s %n %T@\n' | sort
    find hosts -type f -size +1M -printf '%p %k\n' | awk '{ print $1, ($2 < 1024) }' | sort
    find hosts -type f -exec cksum {} + | sort
    find hosts -print0 | sort -z | xargs -0 getfattr -h -d -m - -e hex`,
  );
}

const restore = (store: SnapshotStore, name: string) => store.restore(name, (replace) => replace());

test(
  "a restore yields exactly the saved disks, whatever happened before and during it",
  needsRoot,
  async () => {
    const change = fc.tuple(fc.constantFrom(...Object.values(changes)), fc.constantFrom(...places));
    const round = fc.record({
      before: fc.array(change, { maxLength: 8, size: "max" }),
      during: fc.array(change, { maxLength: 2 }),
      action: fc.constantFrom("save", "restore", "restore", "delete"),
      pick: fc.nat(),
    });
    const everyChange = Object.values(changes)
      .filter((each) => ![changes.remove, changes["hard link to another archive"]].includes(each))
      .flatMap((script) => [0, 2].map((at): [string, string] => [script, places[at]!]));
    const hidden = [changes["write and hide it"], changes.xattr].map((each, at): [string, string] => [
      each,
      places[at]!,
    ]);
    const example = [
      { before: everyChange, during: [], action: "save" as const, pick: 0 },
      { before: [hidden[0]!], during: [hidden[1]!], action: "restore" as const, pick: 0 },
    ];
    await fc.assert(
      fc.property(fc.array(round, { minLength: 2, maxLength: 5 }), async (rounds) => {
        using lab = mkdtempDisposableSync("/var/tmp/trivet-snapshots-");
        createLab(lab.path);
        const store = new SnapshotStore(lab.path);
        const saved = new Map<string, string>();
        const apply = (steps: [string, string][]) =>
          steps.forEach(([script, at]) => shell(lab.path, script, at));
        for (const [index, { before, during, action, pick }] of rounds.entries()) {
          apply(before);
          const name = [...saved.keys()][pick % saved.size];
          if (action === "save" || name === undefined) {
            saved.set(`s${index}`, describeDisks(lab.path));
            await store.save(`s${index}`, {});
          } else if (action === "delete") {
            await store.delete(name);
            saved.delete(name);
          } else {
            await store.restore(name, (replace) => (apply(during), replace()));
            assert.equal(describeDisks(lab.path), saved.get(name));
          }
        }
        for (const [name, disks] of saved) {
          await restore(store, name);
          assert.equal(describeDisks(lab.path), disks);
          await store.delete(name);
        }
        assert.equal(shell(lab.path, "find snapshots -type f ! -name origins.json"), "");
      }),
      { numRuns: Number(process.env["FUZZ_RUNS"] ?? 4), examples: [[example]] },
    );
  },
);

test("unchanged layers and blobs are stored once, and a restore does not copy them", needsRoot, async () => {
  using lab = mkdtempDisposableSync("/var/tmp/trivet-snapshots-");
  createLab(lab.path);
  shell(lab.path, `fallocate -l 64M ${image}`);
  const store = new SnapshotStore(lab.path);
  const births = () => shell(lab.path, `stat -c '%i %w' ${layers}/*/fs/file ${blobs}/*`);
  await store.save("a", {});
  shell(lab.path, `rm -r ${layers}/1`);
  await restore(store, "a");
  const extracted = births();
  await store.save("b", {});
  for (const name of ["a", "b", "a"]) await restore(store, name);
  assert.equal(births(), extracted);
  assert.equal(readdirSync(join(lab.path, "snapshots/parts")).length, 3);
  assert.ok(store.list()[0]!.sizeBytes < 16 << 20, "the image's unwritten space was saved");
  assert.equal(statSync(join(lab.path, image)).size, 64 << 20);
});

test("a kill at any step loses neither the disks nor a snapshot", needsRoot, async () => {
  // The command dies before its Nth rename. Everything that it does between two renames is private to it.
  const script = `
    import fs from "node:fs/promises";
    import { syncBuiltinESMExports } from "node:module";
    const [dir, action, limit] = process.argv.slice(2);
    const { rename } = fs;
    let count = 0;
    fs.rename = (...args) => (++count > Number(limit) && process.kill(process.pid, "SIGKILL"), rename(...args));
    syncBuiltinESMExports();
    const store = new (await import(${JSON.stringify(import.meta.resolve("./store.ts"))})).SnapshotStore(dir);
    if (action === "save") await store.save("new", {});
    else await store.restore("old", async (replace) => (await fs.writeFile(dir + "/replacing", ""), replace()));`;
  using lab = mkdtempDisposableSync("/var/tmp/trivet-snapshots-");
  createLab(lab.path);
  const store = new SnapshotStore(lab.path);
  writeFileSync(join(lab.path, "command.mjs"), script);
  const old = describeDisks(lab.path);
  await store.save("old", {});
  for (const action of ["save", "restore"]) {
    let kills = 0;
    for (; ; kills++) {
      shell(lab.path, `${changes.write}; rm -f "$L/replacing"`, places[0]);
      const current = describeDisks(lab.path);
      const args = ["--no-warnings", join(lab.path, "command.mjs"), lab.path, action, String(kills)];
      const [code, signal] = await once(spawn(process.execPath, args, { stdio: "inherit" }), "exit");
      if (code === 0) break;
      assert.equal(signal, "SIGKILL");
      if (!readdirSync(lab.path).includes("replacing")) assert.equal(describeDisks(lab.path), current);
      if (action === "save") assert.deepEqual(store.names(), ["old"]);
      await restore(store, "old");
      assert.equal(describeDisks(lab.path), old);
    }
    assert.ok(kills >= 2);
  }
});

test("a full disk fails a snapshot and a restore, and changes nothing", needsRoot, () => {
  const script = `
    import assert from "node:assert/strict";
    const store = new (await import(${JSON.stringify(import.meta.resolve("./store.ts"))})).SnapshotStore("/mnt");
    await store.save("old", {});
    (await import("node:fs")).writeFileSync("/mnt/hosts/large", Buffer.alloc(5 << 20, "x"));
    await assert.rejects(store.save("new", {}), /No space left|Wrote only/);
    await assert.rejects(store.restore("old", () => assert.fail("the lab was stopped")), /too full: free/);
    assert.deepEqual(store.names(), ["old"]);`;
  const setUp = `mount -t tmpfs -o size=8m tmpfs /mnt; mkdir /mnt/hosts; "$@"; cd /mnt; find . -type f | sort`;
  const args = [
    "--mount",
    "sh",
    "-ec",
    setUp,
    "sh",
    process.execPath,
    "--no-warnings",
    "--input-type=module",
    "--eval",
    script,
  ];
  assert.deepEqual(execFileSync("unshare", args, { encoding: "utf8" }).trim().split("\n"), [
    "./hosts/large",
    "./snapshots/saved/old/disks.tar",
    "./snapshots/saved/old/snapshot.json",
  ]);
});
