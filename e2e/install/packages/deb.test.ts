/** Tests the .deb with the real dpkg, on a lab host that has overlays over the system directories. */
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { dirname } from "node:path";
import { test } from "node:test";
import { createLab } from "#lab/lab.ts";
import { must, skipUnlessRoot } from "../../harness/harness.ts";
import { buildTestPackage } from "./test-package.ts";

const mountOverlays = `
for directory in /usr /etc /var/cache; do
  mkdir -p /var/lib/changes$directory /var/lib/work$directory
  mount -t overlay -o lowerdir=$directory,upperdir=/var/lib/changes$directory,workdir=/var/lib/work$directory overlay $directory
done
rm -rf /usr/lib/trivet /usr/local/lib/trivet* /usr/local/bin/trivet /etc/trivet /etc/dpkg/dpkg.cfg.d
mkdir -p /var/lib/dpkg /var/lib/home`;

test("the .deb", { skip: skipUnlessRoot }, async (t) => {
  const file = await buildTestPackage("deb");
  const lab = await createLab({ dir: `/var/lib/trivet-deb-${randomUUID()}`, nodes: 1 });
  t.after(() => lab.down());
  await lab.start("n1");
  const shell = [
    "env",
    "-i",
    "HOME=/var/lib/home",
    "PATH=/usr/local/bin:/usr/sbin:/usr/bin",
    "bash",
    "--norc",
    "-ec",
  ];
  const sh = async (commands: string): Promise<string> =>
    (await lab.mustRun("n1", [...shell, commands], { timeoutMs: 600_000 })).trim();
  await sh(mountOverlays);
  const inUse = "ls /sys/class/net; cut -d ' ' -f 2 /proc/mounts; readlink /proc/[0-9]*/exe || true";
  const usedBefore = new Set((await sh(inUse)).split("\n"));
  await must("cp", [file, `/proc/${lab.host("n1").init?.pid}/root/var/lib/package.deb`]);

  await t.test("has a checksum", async () => {
    assert.match(await must("env", ["-C", dirname(file), "sha256sum", "--check", "SHA256SUMS"]), /\.deb: OK/);
  });

  await t.test("keeps an existing configuration without prompting", async () => {
    await sh("mkdir /etc/trivet && echo '# mine' >/etc/trivet/config.yaml");
    // --force-depends is needed because this dpkg has an empty database.
    await sh("dpkg --force-depends --force-unsafe-io --install /var/lib/package.deb </dev/null");
    assert.equal(await sh("cat /etc/trivet/*"), "# mine");
    assert.match(await sh("dpkg --verify trivet"), /^\S+ c \/etc\/trivet\/config.yaml$/);
  });

  await t.test("has a man page, an SBOM and the licenses of its components", async () => {
    assert.match(await sh("zcat /usr/share/man/man1/trivet.1.gz"), /^\.TH "?TRIVET/m);
    const sbom = await sh("cat /usr/lib/trivet/sbom.cdx.json");
    const { components } = JSON.parse(sbom) as { components: { name: string }[] };
    const licenses = await sh("cd /usr/share/doc/trivet/licenses && ls && cat node-* kubectl-*");
    for (const name of ["node", "openssl", "kubectl", "golang-github-spf13-cobra", "commander"])
      assert.ok(components.some((each) => each.name === name) && licenses.includes(name), name);
    assert.doesNotMatch(sbom, /:\/\//);
  });

  await t.test("runs a node", async () => {
    const output = await sh(
      "export TRIVET_DATA_DIR='/var/lib/my node'; trivet up; trivet demo; trivet kubectl explain pod",
    );
    assert.match(output, /The demo is available at.*collection of containers/s);
  });

  await t.test("lets a member of the group work without sudo", async () => {
    const session = `runuser -u dev -- env -C / TRIVET_DATA_DIR='/var/lib/my node' sh -ec`;
    await sh("useradd --create-home --home-dir /var/lib/dev --groups trivet dev");
    assert.match(await sh(`${session} 'trivet status; trivet kubectl get nodes'`), /is ready[^]*n1 +Ready/);
  });

  const foreignDataDir = "/var/lib/trivet";
  await t.test("removal stops the pods, and keeps data and configuration", async () => {
    await sh(
      `mkdir -p ${foreignDataDir}/replica && echo {} >${foreignDataDir}/node.json && dpkg --remove trivet`,
    );
    assert.deepEqual(new Set((await sh(inUse)).split("\n")).difference(usedBefore), new Set());
    await sh("ls '/var/lib/my node/replica' /etc/trivet/config.yaml");
  });

  await t.test("a purge removes everything except a node that the package did not create", async () => {
    await sh("dpkg --purge trivet");
    // The group and its member remain.
    const accounts = "-regex '.*/etc/\\(group\\|passwd\\|g?shadow\\|sub[ug]id\\|.pwd.lock\\)-?'";
    assert.equal(await sh(`find /var/lib/changes -type f,l ! ${accounts}`), "");
    assert.equal(await sh("find /var/lib -maxdepth 1 -name 'my node' -o -name 'trivet*'"), foreignDataDir);
    await sh(`ls ${foreignDataDir}/replica`);
  });
});
