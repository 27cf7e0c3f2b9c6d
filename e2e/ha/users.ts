/** Tests `trivet users` with kubectl on a three-node lab: roles, attribution, and revocation on every node. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { kubeconfigHeader } from "#kube/client/kubeconfig-text.ts";
import { serviceAccounts } from "#kube/kinds/resources.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { demoImage } from "#ops/setup/demo.ts";
import { Kubectl, kubectlPath, waitFor } from "../harness/harness.ts";
import type { TestLab } from "../harness/lab.ts";

export async function checkUsers(t: TestContext, lab: TestLab): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), "trivet-users-"));
  t.after(() => rmSync(directory, { recursive: true }));
  async function trivet(command: string): Promise<string> {
    const { code, stdout, stderr } = await lab.exec("n1", ...command.split(" "));
    assert.equal(code, 0, stderr);
    return stdout;
  }
  async function add(name: string, flags: string): Promise<Kubectl> {
    const text = await trivet(`users add ${name} ${flags}`);
    assert.ok(
      !text.includes(kubeconfigHeader),
      "Trivet must not replace it with the administrator's kubeconfig",
    );
    writeFileSync(join(directory, name), text);
    return new Kubectl(join(directory, name));
  }
  async function revoke(name: string, streams: Stream[]): Promise<void> {
    assert.ok(streams.every(({ closedMs }) => closedMs === undefined));
    await trivet(`users revoke ${name}`);
    const revokedMs = performance.now();
    await until(() => streams.every(({ closedMs }) => closedMs !== undefined), "the streams to close");
    const delayMs = Math.round(Math.max(...streams.map(({ closedMs }) => closedMs!)) - revokedMs);
    t.diagnostic(`the last of ${name}'s ${streams.length} streams closed after ${delayMs} ms`);
    assert.ok(delayMs < 2000);
  }

  await lab.kubectl.ok(["create", "namespace", "team"]);
  t.after(() => lab.kubectl.ok(["delete", "namespace", "team", "--wait=false"]));
  const alice = await add("alice", "--role edit --namespace team --expires 30d");
  await alice.api.waitFor(serviceAccounts, "team/default", "its creation", () => true);
  const containers = [
    { name: "main", image: demoImage, command: ["sh", "-c", "echo alive; exec sleep 1000"] },
  ];
  const spec = { nodeName: "n2", terminationGracePeriodSeconds: 1, containers };
  const metadata = { namespace: "team", name: "web" };
  await alice.api.apply({ apiVersion: "v1", kind: "Pod", metadata, spec });
  await alice.api.waitForReadyPod("team/web");

  await t.test("a user is limited to their namespace, and is known by name", async () => {
    assert.match((await alice.run(["get", "secrets", "-A"])).stderr, /User "alice" cannot list/);
    const privileged = ["run", "root", `--image=${demoImage}`, "--privileged"];
    assert.match((await alice.run(privileged)).stderr, /violates PodSecurity "baseline/);
    assert.match((await lab.exec("n1", "users", "add", "eve", "--role=edit")).stderr, /become root.*--yes/);
    assert.match(await trivet("users list"), /^alice +edit +team +\S+Z +\S+Z$/m);
    await waitFor("the author", async () => (await trivet("history pod web -n team")).includes("alice"));
    const auditLog = `${lab.node("n1").dataDir}/audit/audit.log`;
    for (const text of ['"username":"alice"', "/trivet/v1/users?name=alice"])
      await until(() => readFileSync(auditLog, "utf8").includes(text), text);
  });

  await t.test("revocation closes watches and exec sessions on all nodes, and cannot be undone", async () => {
    const contexts = (await alice.ok(["config", "get-contexts", "--output=name"]))
      .match(/^trivet-\w+\.n\d$/gm)!
      .map((name) => `--context=${name}`);
    assert.equal(contexts.length, 3);
    const streams = contexts.flatMap((context) => [
      openStream(t, alice, [context, "get", "pods", "--watch"]),
      openStream(t, alice, [context, "exec", "-i", "web", "--", "sh", "-c", "echo alive; cat"]),
    ]);
    const binding = await lab.kubectl.ok([
      "get",
      "rolebindings",
      "-n",
      "team",
      "-o",
      "jsonpath={..metadata.name}",
    ]);
    await revoke("alice", await Promise.all(streams));
    await trivet(`undelete rolebinding/${binding} -n team --yes`);
    for (const context of contexts)
      assert.match((await alice.run([context, "get", "pods"])).stderr, /must be logged in/);
  });

  await t.test("revocation closes a stream from the kubelet's port", async () => {
    const bob = await add("bob", "--role cluster-admin");
    const get = [`--server=https://${lab.node("n2").address}:10250`, "get", "--raw"];
    await revoke("bob", [await openStream(t, bob, [...get, "/containerLogs/team/web/main?follow=true"])]);
    assert.match((await bob.run([...get, "/pods"])).stderr, /must be logged in/);
  });
}

interface Stream {
  closedMs?: number;
}

/** Resolves when kubectl has printed its first output. */
async function openStream(t: TestContext, { kubeconfig }: Kubectl, args: string[]): Promise<Stream> {
  const child = spawn(kubectlPath(), ["--kubeconfig", kubeconfig, ...args]);
  t.after(() => child.kill());
  const stream: Stream = {};
  const exited = once(child, "exit").then(() => (stream.closedMs = performance.now()));
  await Promise.race([once(child.stdout, "data"), exited]);
  assert.equal(stream.closedMs, undefined, `kubectl ${args.join(" ")} exited early`);
  return stream;
}
