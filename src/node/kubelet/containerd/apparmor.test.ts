import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { parserWrapper } from "./apparmor.ts";

const head = "#include <tunables/global>\nprofile cri-containerd.apparmor.d flags=(attach_disconnected) {\n";
const rules = "  network,\n  deny mount,\n}\n";
const signals = "signal (receive) peer=crun,\nsignal (receive) peer=runc,\n";

/** Returns the profile as the parser receives it. */
function load(profile: string, abi = "3.0"): string {
  using dir = mkdtempDisposableSync(join(tmpdir(), "trivet's apparmor-"));
  mkdirSync(join(dir.path, "abi", abi), { recursive: true });
  const file = join(dir.path, "profile");
  writeFileSync(file, profile);
  return execFileSync("sh", ["-c", parserWrapper("cat", dir.path), "wrapper", "-u", file], {
    encoding: "utf8",
  });
}

test("the default profile gets an ABI and accepts signals from runtimes", () => {
  assert.equal(load(head + rules), `abi <abi/3.0>,\n${head}${signals}${rules}`);
});

test("the ABI is not declared if the host does not have it", () => {
  assert.equal(load(head + rules, "other"), head + signals + rules);
});

test("a corrected profile and other profiles are not changed", () => {
  for (const profile of [`abi <abi/4.0>,\n${head}${signals}${rules}`, `profile other {\n${rules}`])
    assert.equal(load(profile), profile);
});
