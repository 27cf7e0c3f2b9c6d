/** Runs the real apt against a repository in a directory. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, test } from "node:test";
import { needs } from "#lib/testing/needs.test-support.ts";
import { findExecutable } from "./paths.ts";
import { findPackageUpdates, unpackPackages, updatePackages, versionsFile } from "./unpacked-packages.ts";

const publishScript = String.raw`
mkdir -p tree/DEBIAN tree/usr/share/doc/server repository
printf 'Package: server\nVersion: %s\nArchitecture: all\nMaintainer: a\nDescription: a\n' "$0" >tree/DEBIAN/control
echo "$0" >tree/usr/server
dpkg-deb --build tree repository/server.deb
cd repository
{ cat ../tree/DEBIAN/control; printf 'Filename: ./server.deb\nSize: %s\nSHA256: %.64s\n' $(wc -c <server.deb) $(sha256sum server.deb | cut -d ' ' -f 1); } >Packages`;

describe("unpacked packages", { skip: !findExecutable("apt-get") && needs.debianPackages }, () => {
  let dir: string;
  const publish = (version: string) => execFileSync("sh", ["-ec", publishScript, version], { cwd: dir });
  const refreshHostLists = () => execFileSync("apt-get", ["update"], { stdio: "pipe" });
  const unpackedVersion = () => readFileSync(join(dir, "package/usr/server"), "utf8").trim();

  beforeEach(async () => {
    dir = mkdtempSync(join(tmpdir(), "trivet-unpacked-"));
    for (const path of ["etc/apt", "var/lib/apt/lists/partial"])
      mkdirSync(join(dir, path), { recursive: true });
    writeFileSync(join(dir, "etc/apt/sources.list"), `deb [trusted=yes] copy:${dir}/repository ./\n`);
    writeFileSync(
      join(dir, "apt.conf"),
      `Dir "${dir}"; Dir::Cache "${dir}"; Dir::State::status "/dev/null"; APT::Sandbox::User "root";`,
    );
    process.env["APT_CONFIG"] = join(dir, "apt.conf");
    publish("1:1.9-1");
    await unpackPackages(dir, ["server"], {});
  });
  afterEach(() => rmSync(dir, { recursive: true }));

  test("an update is reported once the host's lists have it, and is then unpacked", async () => {
    refreshHostLists();
    publish("1:1.10-1");
    assert.deepEqual(await findPackageUpdates(dir), []);
    refreshHostLists();
    const updates = [{ name: "server", from: "1:1.9-1", to: "1:1.10-1" }];
    assert.deepEqual(await findPackageUpdates(dir), updates);
    assert.deepEqual(await updatePackages(dir), updates);
    assert.equal(unpackedVersion(), "1:1.10-1");
    assert.deepEqual(await updatePackages(dir), []);
  });

  test("stale lists on the host neither hide an update nor report an older version", async () => {
    refreshHostLists();
    publish("1:1.10-1");
    assert.equal((await updatePackages(dir)).length, 1);
    assert.deepEqual(await findPackageUpdates(dir), []);
  });

  test("a package without a recorded version counts as outdated", async () => {
    rmSync(join(dir, "package", versionsFile));
    refreshHostLists();
    assert.deepEqual(await findPackageUpdates(dir), [{ name: "server", from: undefined, to: "1:1.9-1" }]);
  });

  test("without a mirror, the update fails and the program stays", async () => {
    rmSync(join(dir, "repository"), { recursive: true });
    await assert.rejects(updatePackages(dir), /Failed to fetch/);
    assert.equal(unpackedVersion(), "1:1.9-1");
  });
});
