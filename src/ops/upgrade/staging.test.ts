/**
 * Tests staging, from the package file to the tree that the launcher starts. The fake releases only print their
 * version.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import {
  cpSync,
  createReadStream,
  existsSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { version as ownVersion } from "#lib/base/version.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { ensureOwnRelease, ReleaseStore } from "#release/release-store.ts";
import { ownTree, versionOfTree } from "#release/tree.ts";
import { readPackage } from "#release/unpack.ts";
import { factsOf } from "./cluster.test-support.ts";
import { resolveRelease } from "./source.ts";
import type { ReleaseLookup } from "./source.ts";
import {
  canRollBack,
  prepareRollbackTree,
  finalizeRelease,
  runReleaseChecks,
  stageRelease,
  treeFor,
} from "./staging.ts";
import type { LocalReleases } from "./staging.ts";
import { switchesWhileStopped, switchStoppedNode } from "./stopped-node.ts";

function scratch(t: TestContext): string {
  const directory = realpathSync(temporaryDirectory(t));
  return directory;
}

/** Writes a fake release. Without `kind`, it is a source checkout. */
function writeTree(tree: string, version: string, kind?: string): string {
  rmSync(join(tree, "trivet"), { force: true });
  cpSync(join(ownTree, "src/release/follow.sh"), join(tree, "src/release/follow.sh"));
  writeFileSync(join(tree, "src/trivet-release"), "");
  const launcher = `#!/bin/sh\nset -eu\nroot=$(cd "\${0%/*}" && pwd -P)\n. "$root/src/release/follow.sh"\necho trivet ${version}\n`;
  writeFileSync(join(tree, "trivet"), launcher, { mode: 0o755 });
  writeFileSync(join(tree, "package.json"), JSON.stringify({ version }, undefined, 2));
  if (kind === undefined) return tree;
  const requirements = {
    glibcMin: "2.28",
    nodeVersion: "26.0",
    kubernetesVersion: "1.32",
    kubernetesMin: "1.32",
    formats: { min: 1, max: 4 },
  };
  writeFileSync(
    join(tree, "release.json"),
    JSON.stringify({ version, kind, architecture: "all", apis: [], ...requirements }),
  );
  mkdirSync(join(tree, "bin"));
  writeFileSync(join(tree, "bin/node"), "");
  return tree;
}

function pack(directory: string, ...flags: string[]): string {
  const file = join(directory, "trivet-1.1.0.tgz");
  writeTree(join(directory, "package"), "1.1.0", "npm");
  execFileSync("tar", ["-czf", file, "-C", directory, ...flags, "package"]);
  return file;
}

async function startedNode(
  directory: string,
  location: string,
  kind?: string,
  version = "1.0.0",
): Promise<LocalReleases> {
  const installed = writeTree(join(directory, location), version, kind);
  const releases = new ReleaseStore(join(directory, "my data"));
  await ensureOwnRelease(dirname(releases.directory), join(installed, "trivet"));
  return { releases, installed, running: { tree: releases.read("current") ?? installed, version } };
}

/** Returns the version of the release that handles this command. */
function handlingVersion({ installed, releases }: LocalReleases, command: string): string {
  const output = execFileSync(join(installed, "trivet"), [
    command,
    "--data-dir",
    dirname(releases.directory),
  ]);
  return output.toString().trim().replace("trivet ", "");
}

async function stage(local: LocalReleases, file: string, end = Infinity): Promise<string> {
  const release = { version: "1.1.0", sha256: (await readPackage(file)).sha256 };
  await stageRelease(local, release, { sizeBytes: 0, read: () => createReadStream(file, { end }) });
  return treeFor(local, release);
}

test("a node keeps its release when the package is replaced", async (t) => {
  const local = await startedNode(scratch(t), "usr", "deb");
  rmSync(local.installed, { recursive: true });
  writeTree(local.installed, "1.1.0", "deb");
  await ensureOwnRelease(dirname(local.releases.directory), join(local.installed, "trivet"));
  assert.deepEqual([handlingVersion(local, "serve"), handlingVersion(local, "upgrade")], ["1.0.0", "1.1.0"]);
});

test("the paths that other releases use exist (see src/release/README.md)", () => {
  // Relative to src, so that a search and replace after a move does not update them.
  for (const path of [
    "../trivet",
    "trivet-release",
    "main/trivet.ts",
    "main/own-imports.ts",
    "main/strip-types.cjs",
    "cli/supervise.sh",
  ])
    assert.ok(existsSync(join(ownTree, "src", path)), path);
});

test("the launcher forwards only to a tree with the marker", async (t) => {
  const local = await startedNode(scratch(t), "clone");
  const tree = scratch(t);
  writeFileSync(join(tree, "trivet"), "echo other");
  await local.releases.setLink("current", tree);
  const responders = () => ["serve", "stop-pods"].map((command) => handlingVersion(local, command));
  assert.deepEqual(responders(), ["1.0.0", "1.0.0"]);
  cpSync(join(ownTree, "src/trivet-release"), join(tree, "src/trivet-release"));
  assert.deepEqual(responders(), ["other", "other"]);
});

test("a staged release returns findings, and a check that fails or prints anything else is an error", async (t) => {
  const directory = scratch(t);
  const local = await startedNode(directory, "clone");
  const check = (script: string, version = "1.1.0") => {
    writeFileSync(join(local.installed, "trivet"), `#!/bin/sh\necho noise >&2\n${script}`);
    return runReleaseChecks(local, { version }, true);
  };
  assert.partialDeepStrictEqual(
    await check(String.raw`echo "{\"risks\":[\"$*\"],\"notes\":[],\"later\":1}"`),
    {
      risks: [`upgrade-check --data-dir ${directory}/my data --cluster`],
      notes: [],
    },
  );
  await assert.rejects(check("echo {}"), /the findings of 1.1.0/);
  await assert.rejects(check("echo broken; exit 1"), /broken/);
  assert.deepEqual(await check("exit 1", "0.5.0"), { risks: [], notes: [] });
});

test("a stopped node switches to the installed release only if its own is too old for a rolling upgrade", async (t) => {
  for (const [old, expected] of [
    ["0.4.0", ownVersion],
    ["0.5.0", "0.5.0"],
  ] as const) {
    const local = await startedNode(scratch(t), "usr", "deb", old);
    rmSync(local.installed, { recursive: true });
    const launcher = join(writeTree(local.installed, ownVersion, "deb"), "trivet");
    const dataDir = dirname(local.releases.directory);
    assert.equal(switchesWhileStopped(launcher, dataDir), old !== expected);
    if (old !== expected) await switchStoppedNode(launcher, dataDir);
    assert.equal(handlingVersion(local, "serve"), expected);
    assert.equal(existsSync(local.running.tree), old === expected);
  }
});

test("a trial release is used only while its process is alive, and not after a reboot", async (t) => {
  const directory = scratch(t);
  const local = await startedNode(directory, "clone");
  await local.releases.setLink("trial", await stage(local, pack(directory)));
  assert.equal(handlingVersion(local, "serve"), "1.1.0");
  const link = local.releases.preparePath(local.releases.names().find((name) => name.startsWith("trial"))!);
  for (const stale of [link.replace(/\d+$/, "99999999"), link.replace(/trial-./, "trial-x")]) {
    renameSync(link, stale);
    assert.equal(handlingVersion(local, "serve"), "1.0.0");
    renameSync(stale, link);
  }
});

for (const [location, kind, installed] of [
  ["node_modules/trivet", "npm", "1.1.0"],
  ["usr", "deb", "1.0.0"],
  ["clone", undefined, "1.0.0"],
] as const)
  test(`an npm package upgrades the node and the CLI in ${location}, even after an interrupted transfer`, async (t) => {
    const directory = scratch(t);
    const local = await startedNode(directory, location, kind);
    const file = pack(directory);
    await assert.rejects(stage(local, file, 100), /the package has changed/);
    const tree = await stage(local, file);
    await local.releases.setLink("previous", await prepareRollbackTree(local));
    await finalizeRelease({ ...local, running: { tree, version: "1.1.0" } });
    assert.deepEqual(
      ["serve", "status", "reset", "kubectl"].map((command) => handlingVersion(local, command)),
      ["1.1.0", "1.1.0", installed, installed],
    );
    assert.deepEqual(
      local.releases
        .names()
        .filter((name) => /^(\d|part|previous)/.test(name))
        .map((name) => local.releases.preparePath(name)),
      [tree],
    );
  });

test("a package's host tools are used only on an archive installation", async (t) => {
  for (const isArchive of [false, true]) {
    const directory = scratch(t);
    const local = await startedNode(directory, "usr", "deb");
    if (isArchive) mkdirSync(join(local.installed, "runtime"));
    mkdirSync(join(directory, "package/runtime"), { recursive: true });
    assert.equal(existsSync(join(await stage(local, pack(directory)), "runtime")), isArchive);
  }
});

function pull({ installed: cwd }: LocalReleases): void {
  const env = { PATH: process.env["PATH"], EMAIL: "a@example.org" };
  const commit = () =>
    execFileSync("sh", ["-c", "git init -q && git add . && git -c user.name=a commit -qm a"], { cwd, env });
  commit();
  writeTree(cwd, "1.1.0");
  commit();
}

test("the rollback tree installs its own dependencies if git pull removed one", async (t) => {
  const local = await startedNode(scratch(t), "clone");
  const files = {
    "package.json": JSON.stringify({ version: "1.0.0", dependencies: { dropped: "1.0.0" } }, undefined, 2),
    "package-lock.json": "{}",
    trivet: '#!/bin/sh\ncd "${0%/*}" && test -e package-lock.json && mkdir -p node_modules/dropped\n',
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(local.installed, name), text);
  pull(local);
  assert.ok(existsSync(join((await prepareRollbackTree(local))!, "node_modules/dropped")));
});

test("after git pull, the rollback tree is rebuilt from the clone's history", async (t) => {
  const local = await startedNode(scratch(t), "clone");
  pull(local);
  assert.equal(versionOfTree((await prepareRollbackTree(local))!), "1.0.0");
  rmSync(join(local.installed, ".git"), { recursive: true });
  assert.equal(canRollBack(local), false);
});

test("rejects a package that is truncated, is not a Trivet package, or has paths outside its tree", async (t) => {
  const file = pack(scratch(t));
  const archive = readFileSync(file);
  const header = `!<arch>\n${"data.tar.gz".padEnd(48)}${String(archive.length).padEnd(10)}\`\n`;
  const deb = Buffer.concat([Buffer.from(header), archive]);
  for (const bytes of [archive, deb].flatMap((each) => [20, 500, -4].map((end) => each.subarray(0, end)))) {
    writeFileSync(file, bytes);
    await assert.rejects(readPackage(file), /is incomplete or corrupt \(unexpected end of file\)/);
  }
  for (const bytes of ["", "<html>", deb]) {
    writeFileSync(file, bytes);
    await assert.rejects(readPackage(file), /is not a Trivet package/);
  }
  await assert.rejects(
    readPackage(pack(scratch(t), "-P", "--transform=s,bin,../..,")),
    /is outside the package/,
  );
});

function lookupIn(downloads: string, source?: string): ReleaseLookup {
  return { source, downloads, currentVersion: "1.0.0", keys: undefined, requiresSignature: true };
}

test('"latest" is the highest version that is not a pre-release, and never a downgrade', async (t) => {
  const directory = scratch(t);
  const latestOf = async (...names: string[]) => {
    for (const each of ["latest", "v1.10.0"]) {
      mkdirSync(join(directory, each), { recursive: true });
      writeFileSync(
        join(directory, each, "SHA256SUMS"),
        names.map((name) => `${"0".repeat(64)}  ${name}\n`).join(""),
      );
    }
    return (await resolveRelease("latest", lookupIn(directory, `${directory}/v{version}`))).version;
  };
  assert.equal(
    await latestOf("trivet-1.9.0.tgz", "trivet_1.10.0_arm64.deb", "trivet-2.0.0-rc.1.tgz"),
    "1.10.0",
  );
  await assert.rejects(latestOf("trivet-0.9.0-linux-amd64.tar.gz"), /is 0.9.0, which is older than 1.0.0/);
  await assert.rejects(latestOf("trivet-2.0.0-rc.1.tgz"), /has no release that is not a pre-release/);
});

test("a downgrade to a containerd that cannot open the node's state is refused", async (t) => {
  const directory = scratch(t);
  const bundle = (tree: string, version: string) => {
    mkdirSync(join(tree, "runtime/bin"), { recursive: true });
    writeFileSync(join(tree, "runtime/bin/containerd"), `#!/bin/sh\necho ${version}`, { mode: 0o755 });
  };
  const local = await startedNode(directory, "opt", "archive");
  bundle(local.running.tree, "99.1.0");
  bundle(join(directory, "package"), "99.0.0");
  mkdirSync(join(directory, "my data/containerd/root"), { recursive: true });
  writeFileSync(join(directory, "my data/containerd/last-version"), "archive 99.1.0\n");
  await assert.rejects(
    stage(local, pack(directory)),
    /cannot run this node's containers.*Install containerd 99.1/,
  );
});

test("looks up a version in SHA256SUMS, which also verifies a package file next to it", async (t) => {
  const directory = scratch(t);
  const file = pack(directory);
  const find = async (requested: string, source?: string) =>
    (await resolveRelease(requested, lookupIn(directory, source))).targetFor(factsOf("a"));
  const writeSum = (sum: string) =>
    writeFileSync(join(directory, "SHA256SUMS"), `${sum} *trivet-1.1.0.tgz\r\n`);
  await assert.rejects(find("1.1.0"), /--release-source/);
  await assert.rejects(find("1.1.0", "http://127.0.0.1"), /neither a directory nor an https URL/);
  await assert.rejects(find("1.1.0", directory), /there is no SHA256SUMS/);
  await assert.rejects(find(directory), /neither a package file nor a version/);
  writeSum((await readPackage(file)).sha256);
  assert.equal((await find("v1.1.0", directory)).package?.file, file);
  await assert.rejects(find("1.2.0", directory), /has no package of 1.2.0 for a \(amd64\)/);
  writeSum("0".repeat(64));
  for (const requested of [file, "1.1.0"])
    await assert.rejects(find(requested, directory), /does not match SHA256SUMS/);
});

test("the verification of a file is never skipped silently", async (t) => {
  const directory = scratch(t);
  const file = pack(directory);
  const { sha256 } = await readPackage(file);
  assert.match((await resolveRelease(file, lookupIn(directory))).warning ?? "", /not verified/);
  const findWith = (sums: string) => {
    writeFileSync(join(directory, "SHA256SUMS"), sums);
    return resolveRelease(file, lookupIn(directory));
  };
  for (const sums of ["", "<html>404</html>", `${"0".repeat(64)}  other.tgz\n`])
    await assert.rejects(findWith(sums), /lists neither its name nor its checksum/);
  for (const sums of [`${sha256}  dist/original-name.tgz\n`, `SHA256 (trivet-1.1.0.tgz) = ${sha256}\n`])
    assert.equal((await findWith(sums)).warning, undefined);
});
