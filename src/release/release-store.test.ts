import assert from "node:assert/strict";
import { mkdtempDisposableSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { ReleaseStore } from "./release-store.ts";

test("a node gets a copy of another node's release, but not of an installation", async () => {
  using root = mkdtempDisposableSync(join(tmpdir(), "trivet-releases-"));
  const [member, added] = [new ReleaseStore(join(root.path, "n1")), new ReleaseStore(join(root.path, "n2"))];
  assert.equal(await added.copyCurrentOf(member), false);
  await member.setLink("current", root.path);
  assert.equal(await added.copyCurrentOf(member), false);

  const tree = member.treeOf("1.1.0", "abc");
  await member.add(tree, async (directory) => writeFileSync(join(directory, "trivet"), "launcher"));
  await member.setLink("current", tree);
  await member.supersede("1.0.0");
  assert.equal(await added.copyCurrentOf(member), true);
  assert.equal(added.read("current"), added.treeOf("1.1.0", "abc"));
  assert.equal(readFileSync(join(root.path, "n2/release/trivet"), "utf8"), "launcher");
  assert.equal(readFileSync(join(added.directory, "superseded"), "utf8"), "1.0.0\n");
});
