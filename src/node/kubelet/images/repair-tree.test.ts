import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { repairTree } from "./repair-tree.ts";

test("only corrupt entries are replaced, and no symbolic link is followed", async () => {
  using dir = mkdtempDisposableSync(join(tmpdir(), "trivet-repair-"));
  const sh = (script: string) => execFileSync("sh", ["-ec", script], { cwd: dir.path, encoding: "utf8" });
  sh(String.raw`mkdir -p fresh/deep fresh/linked outside; cd fresh
    for name in intact deep/empty zeroed missing linked/file "$(printf 'odd\377')"; do echo text >"$name"; done
    seq 200000 >large; ln -s intact link; cd ..; cp -a fresh expected; cp -a fresh target; cd target
    truncate -s 0 deep/empty zeroed odd*; truncate -s 5 zeroed; seq 200000 | tr 1 2 >large
    rm -r missing linked; ln -s ../outside linked; ln -sf zeroed link
    mkdir deep/deleted; ln -s ../../../expected deep/deleted/link`);
  const inode = sh("stat -c %i target/intact");
  assert.equal(await repairTree(Buffer.from(`${dir.path}/target`), Buffer.from(`${dir.path}/fresh`)), 8);
  assert.equal(sh("diff -r --no-dereference expected target; ls outside; stat -c %i target/intact"), inode);
});
