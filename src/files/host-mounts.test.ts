/** Real mounts, in a mount namespace of each test's own. */
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { needs } from "#base/needs.test-suite.ts";

const options = { skip: spawnSync("unshare", ["--mount", "true"]).status !== 0 && needs.root };

test("hidden mounts are left alone; stacked ones and those behind a link go", options, () => {
  const left = inNamespace(`
    mounted lib/data/hidden; mounted lib
    mounted "lib/data/a b/inner"; mounted "lib/data/a b"; mounted "lib/data/a b"; mounted lib/data2
    ln -s lib/data link
    call 'detachMountsBelow("link/")'
    find lib -mindepth 2 -name mark; umount -l lib; find lib -name mark`);
  assert.equal(left, "lib/data2/mark\nlib/data/hidden/mark\n");
});

test("with shared mounts, a bound tree goes without the host's mounts in it", options, () => {
  const left = inNamespace(`
    call 'shareMounts()'; findmnt -no PROPAGATION /
    mounted host/disk; mkdir -p data/volume; mount --rbind host data/volume
    call 'detachMountsBelow("data")'
    find data host -name mark`);
  assert.equal(left, "shared\nhost/disk/mark\n");
});

test("a hidden mount does not pass for the tmpfs that keeps secrets off the disk", options, () => {
  const ask = `call 'isMountPoint("lib/memory").then(String).then(console.log)' ../volumes/mounts`;
  assert.equal(
    inNamespace(`
    mounted lib/memory; ${ask}
    mounted lib; mkdir lib/memory; ${ask}`),
    "true\nfalse\n",
  );
});

function inNamespace(script: string): string {
  using scratch = mkdtempDisposableSync(join(tmpdir(), "trivet-mounts-"));
  const words = `mounted() { mkdir -p "$1"; mount -t tmpfs tmpfs "$1"; touch "$1/mark"; }
    call() { "${process.execPath}" -e "require('${import.meta.dirname}/\${2:-host-mounts}.ts').$1"; }`;
  return execFileSync("unshare", ["--mount", "sh", "-ec", words + script], {
    cwd: scratch.path,
    encoding: "utf8",
  });
}
