import assert from "node:assert/strict";
import { existsSync, mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { readAttachment, removeAttachments, removeTornFiles } from "./cni-state.ts";

test("results and leases that lost their content in a power cut are removed, and nothing else", async (t) => {
  const root = temporaryDirectory(t);
  const [live, dead] = ["a".repeat(64), "b".repeat(64)];
  const kept = { [`results/trivet-${live}-eth0`]: "{}", "trivet/10.42.0.2": live, "trivet/lock": "" };
  const files = {
    ...kept,
    [`results/trivet-${dead}-eth0`]: "",
    [`results/cni-loopback-${dead}-lo`]: "\0\0",
    "trivet/10.42.0.3": "",
    "trivet/fd00::3": "",
  };
  for (const name of ["results", "trivet"]) mkdirSync(join(root, name));
  for (const [path, text] of Object.entries(files)) writeFileSync(join(root, path), text);
  await removeTornFiles(root, join(root, "results"));
  assert.deepEqual(
    Object.keys(files).filter((path) => existsSync(join(root, path))),
    Object.keys(kept),
  );
});

test("a result under another network's name is Trivet's only if it has the pod bridge", async (t) => {
  const results = temporaryDirectory(t);
  const [own, foreign] = ["a".repeat(64), "b".repeat(64)];
  const resultOn = (name: string): object => ({
    result: { interfaces: [{ name }, { name: "eth0", sandbox: `/var/run/netns/cni-${name}` }] },
  });
  writeFileSync(join(results, `multus-cni-network-${own}-eth0`), JSON.stringify(resultOn("trivet0")));
  writeFileSync(join(results, `podman-${foreign}-eth0`), JSON.stringify(resultOn("podman0")));
  assert.deepEqual(await readAttachment(own, results), resultOn("trivet0"));
  assert.equal(await readAttachment(foreign, results), undefined);
  assert.deepEqual(await removeAttachments(results), ["/var/run/netns/cni-trivet0"]);
  assert.deepEqual(readdirSync(results), [`podman-${foreign}-eth0`]);
});
