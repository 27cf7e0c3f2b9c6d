/**
 * Tests availability and status output when a node or a member of its external etcd fails. The etcd has three members
 * and uses mutual TLS.
 */
import assert from "node:assert/strict";
import type { ChildProcess } from "node:child_process";
import { spawn } from "node:child_process";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { configMaps, nodes, serviceAccounts } from "#kube/kinds/resources.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { createAuthority, issueCertificate } from "#cluster/pki/certificates.ts";
import { hasCondition } from "../harness/api.ts";
import { hasKubectl, skipUnlessRoot, waitFor } from "../harness/harness.ts";
import { TestLab, ownDisks } from "../harness/lab.ts";

const skip =
  skipUnlessRoot ||
  (hasKubectl ? false : needs.debianPackages) ||
  (existsSync("/usr/bin/etcd") ? false : needs.debianPackages);
/** The host's address on the lab network. */
const hostAddress = "10.66.0.1";
const members = ["a", "b", "c"];
const clientPort = (name: string): number => 23_790 + members.indexOf(name);
const peerUrl = (name: string): string => `https://127.0.0.1:${23_800 + members.indexOf(name)}`;

describe("nodes with an external etcd", { skip }, () => {
  const directory = mkdtempSync("/tmp/trivet-e2e-external-");
  const file = (name: string): string => join(directory, name);
  const etcds = new Map<string, ChildProcess>();
  let lab: TestLab;

  before(async () => {
    const authority = await createAuthority("authority of the etcd", 1);
    const leaf = await issueCertificate(authority, {
      commonName: "etcd",
      hosts: [hostAddress, "127.0.0.1"],
      usages: ["server", "client"],
      validDays: 1,
    });
    writeFileSync(file("ca.crt"), authority.certificate);
    writeFileSync(file("tls.crt"), leaf.certificate);
    writeFileSync(file("tls.key"), leaf.key, { mode: 0o600 });
    for (const name of members) startEtcd(name);
    lab = await TestLab.up(
      2,
      0,
      0,
      [
        "--datastore",
        members.map((name) => `https://${hostAddress}:${clientPort(name)}`).join(","),
        `--datastore-ca=${file("ca.crt")}`,
        `--datastore-cert=${file("tls.crt")}`,
        `--datastore-key=${file("tls.key")}`,
      ],
      ownDisks,
    );
  });

  after(async () => {
    await TestLab.down();
    for (const child of etcds.values()) await kill(child);
    rmSync(directory, { recursive: true, force: true });
  });

  function startEtcd(name: string): void {
    const url = (host: string): string => `https://${host}:${clientPort(name)}`;
    const [certificate, key, authority] = [file("tls.crt"), file("tls.key"), file("ca.crt")];
    etcds.set(
      name,
      spawn(
        "etcd",
        [
          `--name=${name}`,
          `--data-dir=${file(name)}`,
          // Listen on all addresses, because the lab network does not exist yet. Clients still need a certificate.
          `--listen-client-urls=${url("0.0.0.0")}`,
          `--advertise-client-urls=${url(hostAddress)}`,
          `--listen-peer-urls=${peerUrl(name)}`,
          `--initial-advertise-peer-urls=${peerUrl(name)}`,
          `--initial-cluster=${members.map((each) => `${each}=${peerUrl(each)}`).join(",")}`,
          `--cert-file=${certificate}`,
          `--key-file=${key}`,
          `--trusted-ca-file=${authority}`,
          "--client-cert-auth",
          `--peer-cert-file=${certificate}`,
          `--peer-key-file=${key}`,
          `--peer-trusted-ca-file=${authority}`,
          "--peer-client-cert-auth",
        ],
        { stdio: "ignore" },
      ),
    );
  }

  test("status describes the etcd cluster, and the nodes have no replicas", async () => {
    const {
      external,
      failuresToQuorumLoss,
      enabled,
      members: nodeMembers,
    } = (await lab.status("n1")).highAvailability;
    assert.deepEqual(
      [external?.members, external?.alive, external?.led, failuresToQuorumLoss, enabled, nodeMembers.length],
      [3, 3, true, 1, true, 2],
    );
    const { stdout } = await lab.exec("n2", "status");
    assert.match(stdout, /external etcd at .*: 3 of 3 members reachable/);
    assert.ok(!existsSync(join(lab.node("n1").dataDir, "replica")), "no replica was made");
    const refused = await lab.exec("n1", "drill", "--yes");
    assert.notEqual(refused.code, 0);
    assert.match(refused.stderr, /external/);
  });

  test("undelete works on any node", async () => {
    await lab.kubectl.ok(["create", "configmap", "colours", "--from-literal=sky=blue"]);
    await lab.api.delete(configMaps, "colours");
    const { code, stderr } = await lab.exec("n2", "undelete", "cm/colours", "--yes");
    assert.equal(code, 0, stderr);
    assert.equal((await lab.api.get(configMaps, "colours")).data?.["sky"], "blue");
  });

  test("when the leading node dies, the other node runs the controllers and serves clients", async () => {
    const leader = await lab.leader();
    const other = leader === "n1" ? "n2" : "n1";
    lab.useApiServer(other);
    await lab.do("kill", leader, "--power");
    await waitFor("another leader", async () => ((await lab.leader([leader])) === other ? true : undefined));
    await lab.kubectl.ok(["create", "namespace", "after"]);
    await lab.api.waitFor(serviceAccounts, "after/default", "the controllers' work", () => true);
    await lab.do("start", leader);
    await lab.api.waitForList(
      nodes,
      {},
      "both nodes",
      (all) => all.filter((each) => hasCondition(each, "Ready")).length === 2,
    );
  });

  test("status reports the loss of one and of two etcd members, and writes resume when they return", async () => {
    await lab.kubectl.ok(["create", "configmap", "kept"]);
    const write = async (note: string) =>
      waitFor(`write ${note}`, async () => {
        // Retry, because etcd itself does not know the outcome of a write that was in flight.
        const { code } = await lab.kubectl.run([
          "annotate",
          "configmap",
          "kept",
          `of=${note}`,
          "--overwrite",
        ]);
        return code === 0 ? true : undefined;
      });
    const baselineMs = await lab.statusMs("n1");
    await kill(etcds.get("a"));
    await write("two members");
    await waitFor("status to report one failed member", async () => {
      const { external, failuresToQuorumLoss } = (await lab.status("n1")).highAvailability;
      return external?.alive === 2 && failuresToQuorumLoss === 0 ? true : undefined;
    });
    assert.match((await lab.exec("n1", "status")).stdout, /failed to reach https:\/\/10\.66\.0\.1:23790: /);
    await kill(etcds.get("b"));
    await waitFor("status to report the lost quorum", async () => {
      const { stdout } = await lab.exec("n1", "status");
      return stdout.includes("writes have stopped: the external etcd has no leader") ? true : undefined;
    });
    const withoutQuorumMs = await lab.statusMs("n1");
    assert.ok(withoutQuorumMs < 2 * baselineMs + 5_000, `${withoutQuorumMs} ms, ${baselineMs} ms before`);
    startEtcd("a");
    startEtcd("b");
    await write("three members again");
  });
});

function kill(child: ChildProcess | undefined): Promise<void> {
  return new Promise((resolve) => {
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) resolve();
    else {
      child.once("exit", () => resolve());
      child.kill("SIGKILL");
    }
  });
}
