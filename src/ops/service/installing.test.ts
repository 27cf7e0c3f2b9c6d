/** Tests how the launcher and `up` install missing dependencies, with fake apt-get and npm scripts. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { findCniPlugins, findExecutable } from "#lib/host/paths.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { wasInstalledByTrivet } from "./idle-containerd.ts";

const skip = findExecutable("dpkg") === undefined && needs.debianPackages;
const installer = join(import.meta.dirname, "install-packages.sh");

test("the installer waits for apt's locks and passes --no-remove", (t) => {
  const { dir, run } = fakeHost(t, {
    sleep: "",
    "apt-get": `[ -e "$1" ] || { touch "$1"; echo "E: Could not get lock /$1."; exit 100; }; echo "$*" >>calls`,
  });
  assert.partialDeepStrictEqual(run(installer, "containerd", "runc"), {
    status: 0,
    stdout: "waiting for apt's lock /update.\n",
  });
  const [update, install] = readFileSync(join(dir, "calls"), "utf8").split("\n");
  assert.deepEqual(
    [update, install],
    [
      "update",
      "install -y --no-install-recommends --no-remove containerd runc -o Dpkg::Options::=--force-confold",
    ],
  );

  const byTrivet = `Commandline: apt-get ${install}\nInstall: runc:amd64 (1.1), containerd:amd64 (1.6)\n\n`;
  const byAdmin = "Commandline: apt install containerd.io\nInstall: containerd.io:amd64 (2.1)\n\n";
  assert.deepEqual([byTrivet, byAdmin + byTrivet, byTrivet + byAdmin, ""].map(wasInstalledByTrivet), [
    true,
    true,
    false,
    false,
  ]);
  const debEntries = [
    "Install: containerd:amd64 (1.6.20, automatic), trivet:amd64 (0.2.0)",
    "Install: trivet:arm64 (0.2.0), containerd:arm64 (1.6.20, automatic)",
    "Install: trivet:amd64 (0.2.0), containerd:amd64 (1.6.20), runc:amd64 (1.1.5, automatic)",
    "Install: docker.io:amd64 (20.10), containerd:amd64 (1.6.20, automatic)",
  ];
  assert.deepEqual(debEntries.map(wasInstalledByTrivet), [true, true, false, false]);
});

test("the installer keeps an existing configuration file, about which dpkg would prompt", { skip }, (t) => {
  const { dir, run } = fakeHost(t, {
    "package/etc/demo.conf": "packaged",
    "root/etc/demo.conf": "edited",
    build: `mkdir -p -m 755 package/DEBIAN root/var/lib/dpkg
      printf 'Package: demo\\nVersion: 1\\nArchitecture: all\\n' >package/DEBIAN/control
      echo /etc/demo.conf >package/DEBIAN/conffiles
      dpkg-deb --build package demo.deb`,
    "apt-get": `options=$(printf '%s\\n' "$@" | sed -n 's/^Dpkg::Options::=//p')
      [ "$1" = update ] || dpkg --root="$PWD/root" --log=/dev/null --force-not-root,bad-path \
        --refuse-confold,confdef,confnew $options --install demo.deb`,
  });
  assert.equal(run("build").status, 0);
  assert.partialDeepStrictEqual(run(installer, "demo"), { status: 0, stderr: "" });
  assert.match(readFileSync(join(dir, "root/etc/demo.conf"), "utf8"), /edited/);
});

test("a broken apt source is reported only if the installation fails", (t) => {
  const { run } = fakeHost(t, {
    "apt-get": `case $* in update) echo "E: no Release file" ;; *runc*) exit 0 ;; *) echo "E: Unable to locate it" ;; esac; exit 100`,
  });
  assert.equal(run(installer, "runc").status, 0);
  const { status, stderr } = run(installer, "nftables");
  assert.equal(status, 1);
  assert.match(stderr, /^apt-get failed to install nftables: Unable to locate it; .*no Release file.*\n$/);
});

for (const prefix of ["npm ERR!", "npm error"])
  test(`the launcher prints the cause that follows "${prefix}"`, (t) => {
    const { run } = fakeClone(t, {
      npm: `printf '${prefix} %s\\n' "code 127" "path /x" "command failed" "" "node: no libatomic" "A complete log is"; exit 1`,
    });
    const { status, stderr } = run("./trivet", "up");
    assert.equal(status, 1);
    assert.match(stderr, /^trivet: npm ci failed: node: no libatomic \(full log/m);
  });

test("the launcher reinstalls the packages while a running node writes to its compile cache", (t) => {
  const cache = "node_modules/.cache/trivet/v26";
  const { dir, run } = fakeClone(t, {
    [`${cache}/earlier`]: "",
    "downloads/node/bin/node": "echo started",
    "running-node": `mkdir -p ${cache} && touch ${cache}/later`,
    // The write comes after npm has listed the directories, and before it removes them.
    npm: "entries=$(find node_modules -depth -mindepth 1); running-node; rm -d $entries && mv downloads/* node_modules",
  });
  assert.partialDeepStrictEqual(run("./trivet", "status"), { status: 0, stdout: "started\n" });
  assert.deepEqual(readdirSync(join(dir, "node_modules")), [".package-lock.json", "node"]);
});

test("commands that start together install the packages once", (t) => {
  const { dir, run } = fakeClone(t, {
    "downloads/node/bin/node": "echo started",
    // Node is in place long before the installation ends.
    npm: "echo $1 >>calls; mv downloads node_modules; until [ -s second ]; do sleep 0.05; done",
  });
  const both =
    "./trivet up & until [ -d node_modules ]; do sleep 0.05; done; ./trivet status >second 2>&1; wait";
  assert.equal(run("-c", both).stdout, "started\n");
  assert.match(readFileSync(join(dir, "second"), "utf8"), /^waiting for another .*\nstarted\n$/);
  assert.equal(readFileSync(join(dir, "calls"), "utf8"), "ci\n");
});

for (const [place, setUp] of [
  ["below a malformed package.json", "echo '{' >package.json; mkdir deploy; cd deploy"],
  ["in a deleted directory", "mkdir gone; cd gone; rmdir ../gone"],
])
  test(`commands run ${place}`, (t) => {
    const { dir, run } = fakeHost(t, { "config.yaml": "name: edge" });
    const launcher = join(import.meta.dirname, "../../../trivet");
    const { status, stderr } = run(
      "-c",
      `${setUp}; "$0" config check "$1"`,
      launcher,
      join(dir, "config.yaml"),
    );
    assert.equal(status, 0, stderr);
  });

test("CNI plugins are taken from the directory that has all of them", (t) => {
  const names = ["a/bridge", "b/bridge", "b/host-local", "b/loopback", "b/portmap"];
  const { dir } = fakeHost(t, Object.fromEntries(names.map((name) => [name, ""])));
  assert.equal(findCniPlugins([join(dir, "none"), join(dir, "a"), join(dir, "b")]), join(dir, "b"));
});

function fakeClone(t: TestContext, programs: Record<string, string>) {
  const host = fakeHost(t, { "package-lock.json": "", ...programs });
  for (const file of ["trivet", "src/release/follow.sh"])
    cpSync(new URL(`../../../${file}`, import.meta.url), join(host.dir, file));
  return host;
}

function fakeHost(t: TestContext, programs: Record<string, string>) {
  const dir = temporaryDirectory(t);
  for (const [name, script] of Object.entries(programs)) {
    mkdirSync(dirname(join(dir, name)), { recursive: true });
    writeFileSync(join(dir, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  }
  const env = { PATH: `${dir}:/usr/bin:/bin`, TMPDIR: dir, TRIVET_DATA_DIR: join(dir, "data") };
  return { dir, run: (...args: string[]) => spawnSync("sh", args, { cwd: dir, env, encoding: "utf8" }) };
}
