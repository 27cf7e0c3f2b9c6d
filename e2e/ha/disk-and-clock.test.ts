/**
 * Tests two faults of unattended hosts: a full disk, and a clock that is far ahead. Each type of node must start on a
 * full disk, say so, and rejoin when there is space. The lab has the control-plane nodes n1 and n2, the worker n3 and
 * the witness n4.
 */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { existsSync, readFileSync, rmSync } from "node:fs";
import { after, before, describe, test } from "node:test";
import { nodePaths } from "#cluster/state/paths.ts";
import { configMaps, nodes } from "#kube/kinds/resources.ts";
import { openLab } from "#lab/lab.ts";
import { run } from "#lib/host/subprocess.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import type { CertificateInfo } from "#ops/inspect/certificates.ts";
import { hasKubectl, skipUnlessRoot, waitFor } from "../harness/harness.ts";
import { TestLab } from "../harness/lab.ts";

const skip = skipUnlessRoot || (hasKubectl ? false : needs.debianPackages);
const aheadDays = 300;

describe("a full disk and a wrong clock", { skip }, () => {
  let lab: TestLab;
  const reserveOf = (name: string) => nodePaths(lab.node(name).dataDir).diskReserve;
  const logOf = (name: string) => readFileSync(`/var/lib/trivet-lab/logs/${name}-trivet.log`, "utf8");

  before(async () => {
    lab = await TestLab.up(2, 1, 1, [], ["--disk-size", "700", "--clock-skew"]);
    await waitFor(
      "the reserves",
      () => lab.nodes.every(({ name }) => existsSync(reserveOf(name))) || undefined,
    );
  });

  after(() => TestLab.down());

  test("a node that needs a snapshot starts its kubelet, which reports through another node", async () => {
    await lab.do("stop", "n2");
    // This is more than the log retains, and more than the reserve makes space for.
    const data = { text: randomBytes(700_000).toString("base64") };
    for (let at = 0; at < 24; at++) {
      const metadata = { name: `large-${at}`, namespace: "default" };
      const configMap = { apiVersion: "v1", kind: "ConfigMap", metadata, data };
      await lab.api.withClient((client) => client.create(configMaps, configMap));
    }
    await restartOnFullDisk("n2");
    await lab.api.waitForCondition(nodes, "n2", "DiskPressure");
    assert.match((await lab.status("n2")).reason, /the datastore's disk is full/);
    await freeAndRejoin("n2");
  });

  test("the reserve is enough to open the datastore", async () => {
    await lab.do("stop", "n4");
    await restartOnFullDisk("n4");
    await waitFor("n4 to be ready", async () => (await lab.status("n4")).ready || undefined);
    await freeAndRejoin("n4");
  });

  for (const name of ["n2", "n3", "n4"])
    test(`${name} waits for space if it has no reserve`, async () => {
      await lab.do("stop", name);
      rmSync(reserveOf(name), { force: true });
      // The power cut must bring back neither the reserve nor SQLite's temporary files, whose space is enough to start.
      await run("sync", ["--file-system", lab.node(name).dataDir]);
      await restartOnFullDisk(name);
      if (name === "n4")
        await waitFor("a retry", () => /failed to open the datastore/.test(logOf(name)) || undefined);
      await waitFor("a process that commands find", async () => {
        const { stdout } = await lab.exec(name, "status", "--format", "short");
        return (/disk is full/.test(stdout) && !/not running/.test(stdout)) || undefined;
      });
      await freeAndRejoin(name);
    });

  test("status responds promptly while a node's disk is full, and the cluster keeps accepting writes", async () => {
    await waitFor("three voters", () => areOnline("n1"));
    const baselineMs = await lab.statusMs("n2");
    await lab.do("disk-full", "n2");
    lab.useApiServer("n1");
    await lab.kubectl.ok(["create", "configmap", "written"]);
    const tookMs = await lab.statusMs("n2");
    assert.ok(tookMs < 2 * baselineMs + 1_000, `${tookMs} ms, ${baselineMs} ms before`);
    await lab.do("disk-free", "n2");
    await waitFor("n2 to take part again", async () => (await lab.status("n2")).ready || undefined);
  });

  test("a node whose clock is far ahead renews its certificates, and the other nodes accept them", async () => {
    const oldExpiry = await peerCertificateExpiry("n2");
    await restartWithClock("n2", aheadDays * 24 * 60 * 60);
    assert.ok((await peerCertificateExpiry("n2")) > oldExpiry, "the new certificate expires later");
    await restartWithClock("n2", 0);
  });

  async function restartWithClock(name: string, aheadSeconds: number): Promise<void> {
    await lab.do("clock", name, String(aheadSeconds));
    await lab.do("stop", name);
    await lab.do("start", name);
    // The other nodes count a member as online for a few seconds after it has stopped, so only its own view proves a start.
    await waitFor(`${name} to be ready`, async () => (await lab.status(name)).ready || undefined);
    await waitFor(`the other voters to see ${name}`, () => areOnline("n1"));
  }

  async function areOnline(from: string): Promise<true | undefined> {
    const { members } = (await lab.status(from)).highAvailability;
    return members.filter(({ online, role }) => online && role === "voter").length === 3 || undefined;
  }

  async function peerCertificateExpiry(node: string): Promise<string> {
    const { stdout, stderr } = await lab.exec(node, "certs", "--format", "json");
    assert.notEqual(stdout, "", stderr);
    const found = (JSON.parse(stdout) as CertificateInfo[]).find(({ file }) => file === "pki/peer.crt");
    return found?.ends ?? "";
  }

  async function restartOnFullDisk(name: string): Promise<void> {
    const hosts = await openLab();
    await hosts.kill(name, { power: true });
    await hosts.fillDisk(name);
    const offset = logOf(name).length;
    await hosts.start(name);
    await waitFor("the log line", () => logOf(name).includes("the disk is full", offset) || undefined);
    assert.match((await lab.status(name)).warnings?.[0] ?? "", /^the disk is full/);
  }

  async function freeAndRejoin(name: string): Promise<void> {
    await lab.do("disk-free", name);
    const { code, stdout, stderr } = await lab.exec(name, "status", "--wait-ready", "--timeout", "120");
    assert.equal(code, 0, stderr);
    assert.doesNotMatch(stdout, /^warning: the disk is full/m);
  }
});
