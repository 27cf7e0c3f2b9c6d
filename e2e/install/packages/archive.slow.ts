/**
 * Tests Trivet's self-contained .tar.gz package: its lifecycle on each OS, a two-node cluster, reproducibility, and the
 * arm64 binaries. It is installed in a clean root (a container-like host with a freshly installed OS).
 */
import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, statSync } from "node:fs";
import { basename, join } from "node:path";
import { test } from "node:test";
import { version } from "#lib/base/version.ts";
import { cniPlugins } from "#lib/host/paths.ts";
import { sha256OfFile } from "#release/download.ts";
import { must, root as checkout, run, waitFor } from "../../harness/harness.ts";
import { buildTestPackage, nextVersion } from "./test-package.ts";
import { bootCleanRoots } from "./clean-root.ts";
import type { CleanRoot } from "./clean-root.ts";
import { testLifecycle } from "./lifecycle.ts";
import { arm64Glibc, systems } from "./systems.ts";

async function installCommands(root: CleanRoot): Promise<string> {
  const file = await root.copy(await buildTestPackage("archive"));
  return `tar -xzf ${file}; trivet-${version}/install; rm -r trivet-${version}`;
}

for (const system of systems)
  test(`the archive on ${system}`, async (t) => {
    const [root] = await bootCleanRoots(t, system);
    await testLifecycle(t, root, {
      install: await installCommands(root),
      next: await root.copy(await buildTestPackage("archive", { version: nextVersion })),
      remove: "/opt/trivet/uninstall --purge",
    });
  });

test("two machines with nothing but the archive form a cluster, with a registry", async (t) => {
  const [first, second] = await bootCleanRoots(t, "fedora-like", 2);
  assert.ok(second);
  for (const root of [first, second]) await root.must(await installCommands(root));
  await first.must("trivet up");
  await second.must(`trivet join ${await first.must("trivet add-node --format short")}`);
  assert.match(await first.must("trivet demo"), /The demo is available at/);
  const nodeNames = await first.must("trivet kubectl get pods -o jsonpath='{..nodeName}'");
  assert.deepEqual(new Set(nodeNames.split(" ")), new Set([first.name, second.name]));
  await first.must("trivet enable registry && trivet registry list && trivet registry gc");
  await first.must("trivet enable ingress && trivet kubectl create ingress demo --rule '/*=trivet-demo:80'");
  const httpGet = `exec 3<>/dev/tcp/127.0.0.1/80 && printf 'GET / HTTP/1.0\\r\\n\\r\\n' >&3 && cat <&3`;
  await waitFor("the demo through the second node's ingress", async () =>
    (await second.must(httpGet)).includes("200 OK"),
  );
});

test("another build of the archive, with another umask, has the same bytes", async () => {
  const first = await buildTestPackage("archive", { architecture: "arm64" });
  const out = mkdtempSync("/var/lib/again-");
  const build = [
    join(checkout, "scripts/package.ts"),
    "--kind=archive",
    "--arch=arm64",
    "--quick",
    `--out=${out}`,
  ];
  await must("sh", ["-c", 'umask 077; exec "$@"', "sh", process.execPath, ...build], {
    timeoutMs: 1_800_000,
  });
  assert.equal(await sha256OfFile(join(out, basename(first))), await sha256OfFile(first));
});

test("the binaries of the arm64 archive need only glibc", async () => {
  const file = await buildTestPackage("archive", { architecture: "arm64" });
  assert.ok(statSync(file).size <= 170e6);
  const tree = mkdtempSync("/var/lib/arm64-");
  await must("tar", ["-xzf", file, "--strip-components=1", "-C", tree]);
  const start = (program: string, args: string[], env = {}) =>
    must("qemu-aarch64", ["-L", arm64Glibc, join(tree, program), ...args], { env });

  assert.ok((await start("bin/node", [join(tree, "src/main/trivet.js"), "version"])).includes(version));
  assert.match(await start("bin/kubectl", ["version", "--client"]), /v1\.\d+/);
  // runc's library path points to the archive's install location, so override it to find libseccomp.
  const lib = join(tree, "runtime/lib");
  assert.match(
    await start("runtime/bin/runc", ["--version"], { QEMU_SET_ENV: `LD_LIBRARY_PATH=${lib}` }),
    /libseccomp/,
  );
  assert.match(
    await start("runtime/libexec/xtables-nft-multi", ["iptables-restore", "--version"]),
    /nf_tables/,
  );
  // nft opens a netfilter socket even for --version, which qemu-user may not support.
  const nft = await run("qemu-aarch64", ["-L", arm64Glibc, join(tree, "runtime/fallback/nft"), "--version"]);
  assert.match(nft.stdout + nft.stderr, /nftables v|Unable to initialize Netlink socket/);
  const flags: Record<string, string> = {
    ip: "-V",
    bridge: "-V",
    tc: "-V",
    busybox: "--help",
    restic: "version",
    "containerd-shim-runc-v2": "-v",
  };
  for (const place of ["runtime/bin", "runtime/fallback"])
    for (const name of readdirSync(join(tree, place)).filter(
      (each) => !/^(runc|nft|ip6?tables|drbd|nfsdcld)/.test(each),
    ))
      assert.match(await start(`${place}/${name}`, [flags[name] ?? "--version"]), /\d\.\d/, name);
  for (const name of cniPlugins)
    assert.match(await start(`runtime/cni/${name}`, [], { CNI_COMMAND: "VERSION" }), /supportedVersions/);
});
