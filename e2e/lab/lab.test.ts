/** Tests the lab itself: host isolation, basic faults, and complete clean-up. */
import assert from "node:assert/strict";
import { existsSync, readFileSync, readdirSync } from "node:fs";
import { after, before, test } from "node:test";
import { waitUntil } from "#lib/async/wait.ts";

import { labWatchdogPath } from "#lib/host/paths.ts";
import { execute } from "#lib/host/subprocess.ts";
import { cgroupHierarchies } from "#lab/cgroups.ts";
import { createLab, openLab } from "#lab/lab.ts";
import type { Lab } from "#lab/lab.ts";
import { identifyProcess, isAlive } from "#lab/processes.ts";
import { formatStatus } from "#cli/lab/cluster.ts";
import { waitTimeoutMs } from "../harness/harness.ts";

/** Not in /tmp, which the hosts of two test runs share. */
const dir = "/var/lib/trivet-lab-e2e";
const echo = [process.execPath, `${import.meta.dirname}/../network/echo.ts`];
let lab: Lab;

before(async () => {
  await openLab(dir).then(
    (old) => old.down(),
    () => undefined,
  );
  lab = await createLab({ dir, nodes: 3, subnet: "10.66.78.0/24" });
  for (const { name } of lab.hosts) await lab.spawn(name, "trivet", [...echo, name, "7000"]);
  for (const { address } of lab.hosts)
    assert.ok(await waitUntil(() => machineCanReach(address), { timeoutMs: waitTimeoutMs }));
});

after(async () => {
  await openLab(dir).then(
    (left) => left.down(),
    () => undefined,
  );
});

test("a host has its own name, addresses, files and processes", async () => {
  assert.equal(await lab.mustRun("n1", ["hostname"]), "n1\n");
  assert.match(await lab.mustRun("n1", ["ip", "-br", "addr"]), /10\.66\.78\.11\/24/);
  await lab.mustRun("n1", ["sh", "-c", "echo mine > /var/lib/mine; echo mine > /run/mine"]);
  assert.equal((await lab.run("n2", ["cat", "/var/lib/mine"])).code, 1);
  assert.ok(!existsSync("/run/mine") && existsSync(lab.pathOf("n1", "/var/lib/mine")));
  assert.ok(Number(await lab.mustRun("n1", ["sh", "-c", "ls -d /proc/[0-9]* | wc -l"])) < 10);
});

test("a partition separates hosts from each other, but not from the machine, until it is healed", async () => {
  await lab.partition("n1");
  assert.ok(!(await canReach("n1", "n2")) && !(await canReach("n3", "n1")));
  assert.ok(await canReach("n2", "n3"));
  assert.ok(await machineCanReach(lab.host("n1").address));
  await lab.heal("n1");
  assert.ok(await canReach("n1", "n2"));
});

test("a partition can affect one pair of hosts, or one direction", async () => {
  await lab.partition("n1", { from: ["n2"] });
  assert.ok(!(await canReach("n1", "n2")) && (await canReach("n1", "n3")));
  await lab.heal("n2");
  await lab.partition("n1", { oneWay: true });
  assert.ok(!(await canReach("n1", "n2")), "a host that cannot send gets no response");
  const rules = await execute("nsenter", [`--net=/run/netns/${namespaceName()}`, "nft", "list", "ruleset"]);
  assert.match(rules.stdout, /iifname "p1" oifname "p2" drop/);
  assert.doesNotMatch(rules.stdout, /iifname "p2" oifname "p1" drop/);
  await lab.heal("n1");
});

test("lost frames slow a host down, but don't cut it off", async () => {
  await lab.setPacketLoss("n2", 20);
  assert.ok(await waitUntil(() => canReach("n1", "n2"), { timeoutMs: waitTimeoutMs }));
  await assert.rejects(lab.setPacketLoss("n2", 120), /packet loss must be between 0 and 100/);
  await lab.heal("n2");
});

test("a host that loses all frames is unreachable until it is healed", async () => {
  await lab.setPacketLoss("n2", 100);
  assert.ok(!(await canReach("n1", "n2")));
  await lab.heal("n2");
  assert.ok(await waitUntil(() => canReach("n1", "n2"), { timeoutMs: waitTimeoutMs }));
});

test("a paused host does not respond until it is resumed", async () => {
  await lab.pause("n3");
  assert.ok(!(await machineCanReach(lab.host("n3").address)));
  assert.equal(lab.status()[2]!.state, "paused");
  await lab.resume("n3");
  assert.ok(await waitUntil(() => machineCanReach(lab.host("n3").address), { timeoutMs: waitTimeoutMs }));
});

test("a paused host still responds to ping, unless the whole machine is paused", async () => {
  const ping = ["busybox", "ping", "-c", "1", "-W", "1", lab.host("n3").address];
  const answers = async () => (await lab.run("n1", ping)).code === 0;
  await lab.pause("n3");
  assert.ok(await waitUntil(answers, { timeoutMs: waitTimeoutMs }));
  await lab.pause("n3", { machine: true });
  await lab.heal("n3");
  assert.ok(!(await answers()));
  await lab.resume("n3");
  assert.ok(await waitUntil(() => canReach("n1", "n3"), { timeoutMs: waitTimeoutMs }));

  await lab.pause("n3", { machine: true });
  await lab.kill("n3");
  await lab.start("n3");
  assert.ok(await waitUntil(() => canReach("n1", "n3"), { timeoutMs: waitTimeoutMs }));
});

test("kill terminates every process of a host, and start restores its services and disk", async () => {
  await lab.spawn("n2", "stray", ["sh", "-c", "setsid sleep 1000 & sleep 1000"], { once: true });
  const { pid } = lab.status()[1]!;
  const before = identifyProcess(pid!)!;
  await lab.kill("n2", { power: true });
  assert.ok(!isAlive(before));
  assert.deepEqual(
    lab.status().map(({ state, processes }) => [state, processes > 0]),
    [
      ["running", true],
      ["off", false],
      ["running", true],
    ],
  );
  await assert.rejects(lab.run("n2", ["true"]), /n2 is off/);
  await lab.mustRun("n1", ["sh", "-c", "echo kept > /var/lib/kept"]);
  await lab.kill("n1");
  await lab.start("n1");
  await (await openLab(dir)).start("n2");
  lab = await openLab(dir);
  assert.equal(await lab.mustRun("n1", ["cat", "/var/lib/kept"]), "kept\n");
  assert.equal((await lab.run("n1", ["cat", "/run/mine"])).code, 1, "what was in memory is gone");
  assert.ok(await waitUntil(() => canReach("n1", "n2"), { timeoutMs: waitTimeoutMs }));
});

test("a host reboots when its watchdog expires", async () => {
  const { init, address } = lab.host("n1");
  await lab.run("n1", ["sh", "-c", `echo 1 > ${labWatchdogPath}`]);
  assert.ok(
    await waitUntil(() => readFileSync(`${dir}/watchdog.log`, "utf8").includes("n1 was reset"), {
      timeoutMs: waitTimeoutMs,
    }),
  );
  assert.ok(!isAlive(init));
  lab = await openLab(dir);
  assert.ok(await waitUntil(() => machineCanReach(address), { timeoutMs: waitTimeoutMs }));
});

test("stop terminates the services and leaves the host on", async () => {
  await lab.stop("n3");
  assert.match(formatStatus(lab.status()), /^n3 .* stopped /m);
  await lab.start("n3");
  assert.ok(await waitUntil(() => machineCanReach(lab.host("n3").address), { timeoutMs: waitTimeoutMs }));
});

test("a fault that the lab was not created for is rejected, with the flag that enables it", async () => {
  await assert.rejects(lab.delay("n1", 5), /lab up --delay 0/);
  await assert.rejects(lab.fillDisk("n1"), /lab up --disk-size/);
  await assert.rejects(lab.setClock("n1", 1000), /lab up --clock-skew/);
});

test("an unknown node name and a second lab are rejected", async () => {
  await assert.rejects(lab.kill("n9"), /no node n9 in the lab; its nodes are n1, n2, n3/);
  await assert.rejects(createLab({ dir, nodes: 1 }), /a lab already exists/);
});

test("an added host is connected, and is known to the other hosts and to later commands", async () => {
  const { name, address } = await lab.addHost("worker");
  assert.equal(address, "10.66.78.14");
  assert.equal((await openLab(dir)).host(name).role, "worker");
  assert.match(await lab.mustRun("n1", ["getent", "hosts", name]), /^10\.66\.78\.14 /);
  assert.ok(await waitUntil(() => canReach(name, "n1"), { timeoutMs: waitTimeoutMs }));
});

test("down leaves nothing", async () => {
  const namespace = namespaceName();
  const inits = lab.hosts.map(({ init }) => init!);
  await lab.pause("n1");
  await lab.down();
  assert.ok(!existsSync(dir));
  assert.ok(!existsSync(`/run/netns/${namespace}`));
  assert.ok(inits.every((init) => !isAlive(init)));
  for (const { mountPoint } of cgroupHierarchies()) assert.ok(!readdirSync(mountPoint).includes(namespace));
  assert.doesNotMatch((await execute("ip", ["-br", "link"])).stdout, /tlab-/);
  await assert.rejects(openLab(dir), /no lab in/);
});

function namespaceName(): string {
  return `trivet-${lab.id}`;
}

async function canReach(source: string, target: string): Promise<boolean> {
  const command = ["timeout", "0.7", "busybox", "nc", lab.host(target).address, "7000"];
  return (await lab.run(source, command)).stdout.startsWith(target);
}

async function machineCanReach(address: string): Promise<boolean> {
  return (await execute("timeout", ["0.7", "busybox", "nc", address, "7000"])).stdout !== "";
}
