/** Tests real mounts, each test in its own mount namespace. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { inMountNamespace, skipUnlessMounts } from "./mounts.test-support.ts";

const options = { skip: skipUnlessMounts };

test("unmounts stacked mounts and mounts behind a link, but not hidden mounts", options, () => {
  const remaining = inNamespace(`
    mounted lib/data/hidden; mounted lib
    mounted "lib/data/a b/inner"; mounted "lib/data/a b"; mounted "lib/data/a b"; mounted lib/data2
    ln -s lib/data link
    call 'unmountInside("link/")'
    find lib -mindepth 2 -name mark; umount -l lib; find lib -name mark`);
  assert.equal(remaining, "lib/data2/mark\nlib/data/hidden/mark\n");
});

test("unmounting a shared bind mount keeps the host's submounts", options, () => {
  const remaining = inNamespace(`
    call 'shareMounts()'; findmnt -no PROPAGATION /
    mounted host/disk; mkdir -p data/volume; mount --rbind host data/volume
    call 'unmountBelow("data")'
    find data host -name mark`);
  assert.equal(remaining, "shared\nhost/disk/mark\n");
});

test("unmountInside keeps the directory's own mount, and unmountBelow removes it", options, () => {
  const remaining = inNamespace(`
    mounted lib/data/hidden; mounted lib; mounted lib/data; mounted lib/data/inner
    call 'unmountInside("lib/data")'; find lib -mindepth 2 -name mark
    call 'unmountBelow("lib/data")'; find lib -name mark`);
  assert.equal(remaining, "lib/data/mark\nlib/mark\n");
});

test("a hidden mount is not mistaken for the tmpfs that keeps Secrets off the disk", options, () => {
  const check = `call 'isMountPoint("lib/memory").then(String).then(console.log)'`;
  assert.equal(
    inNamespace(`
    mounted lib/memory; ${check}
    mounted lib; mkdir lib/memory; ${check}`),
    "true\nfalse\n",
  );
});

function inNamespace(script: string): string {
  return inMountNamespace(`require('${import.meta.dirname}/mounts.ts')`, script);
}
