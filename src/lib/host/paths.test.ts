import assert from "node:assert/strict";
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { beforeEach, test } from "node:test";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { nodeSearchPath } from "#ops/service/program-checks.ts";
import { bundledRuntimeDir, cniPlugins, findCniPlugins, findExecutable, findWireguardGo } from "./paths.ts";

const root = temporaryDirectory();
const bundled = [
  "bin/runc",
  "fallback/nft",
  "fallback/rare-tool",
  ...cniPlugins.map((name) => `cni/${name}`),
];
for (const path of ["host/runc", "host/nft", ...bundled.map((each) => `archive/runtime/${each}`)]) {
  mkdirSync(dirname(join(root, path)), { recursive: true });
  writeFileSync(join(root, path), "", { mode: 0o755 });
}
symlinkSync("archive", `${root}/release`);
beforeEach(() => {
  Object.assign(process.env, {
    PATH: `${root}/host`,
    TRIVET_ROOT: `${root}/archive`,
    TRIVET_RELEASE_LINK: "",
  });
});

test("the bundled container runtime takes precedence over the host's, but bundled firewall tools do not", () => {
  assert.equal(findExecutable("runc"), `${root}/archive/runtime/bin/runc`);
  assert.equal(findCniPlugins(), `${root}/archive/runtime/cni`);
  assert.equal(findExecutable("nft"), `${root}/host/nft`);
  assert.equal(findExecutable("rare-tool"), `${root}/archive/runtime/fallback/rare-tool`);
});

test("bundled binaries are found through the release symlink, which survives upgrades", () => {
  process.env["TRIVET_RELEASE_LINK"] = `${root}/release`;
  assert.equal(findExecutable("runc"), `${root}/release/runtime/bin/runc`);
  assert.equal(findCniPlugins(), `${root}/release/runtime/cni`);
});

test("the systemd unit's PATH contains only host directories", () => {
  assert.deepEqual(
    nodeSearchPath()
      .split(":")
      .filter((each) => each.startsWith(root)),
    [`${root}/host`],
  );
});

test("other installations have no bundled runtime", () => {
  process.env["TRIVET_ROOT"] = root;
  assert.equal(bundledRuntimeDir(), undefined);
  assert.equal(findExecutable("runc"), `${root}/host/runc`);
});

test("wireguard-go is also found under the name that Ubuntu 22.04 gives it", () => {
  const among = (...installed: string[]) =>
    findWireguardGo((name) => installed.find((each) => each === name));
  assert.equal(among("wireguard"), "wireguard");
  assert.equal(among("wireguard", "wireguard-go"), "wireguard-go");
  assert.equal(among("wg"), undefined);
});
