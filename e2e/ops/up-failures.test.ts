/**
 * Tests `up` on unusable hosts, and with corrupt or half-created data directories. Each failure must give one clear
 * line and a non-zero exit code, and leave nothing behind. A separate network namespace protects other nodes on the
 * host.
 */
import assert from "node:assert/strict";
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { spawn } from "node:child_process";
import { after, before, test } from "node:test";
import { findExecutable } from "#lib/host/paths.ts";
import { launcher, must, run, skipUnlessRoot, waitFor } from "../harness/harness.ts";
import type { Outcome } from "../harness/harness.ts";

const namespace = "trivet-bad";
const dataDir = "/var/lib/trivet-bad";
const scratch = "/tmp/trivet-bad";
const options = { skip: skipUnlessRoot };

const trivet = (...args: string[]): Promise<Outcome> => trivetIn(dataDir, ...args);

/** Runs `trivet` in the namespace, with a scratch home directory. */
function trivetIn(directory: string, ...args: string[]): Promise<Outcome> {
  return run("nsenter", [`--net=/run/netns/${namespace}`, launcher, ...args, "--data-dir", directory], {
    env: { HOME: scratch, SUDO_USER: "root" },
    timeoutMs: 40_000,
  });
}

function assertFails(outcome: Outcome, code: number, message: RegExp): void {
  assert.equal(outcome.code, code, outcome.stderr);
  const lines = outcome.stderr.split("\n").filter((line) => line.startsWith("trivet: "));
  assert.equal(lines.length, 1, outcome.stderr);
  assert.match(lines[0] ?? "", message);
}

async function cleanUp(): Promise<void> {
  if (existsSync(`/run/netns/${namespace}`)) {
    await trivet("reset", "--yes");
    await must("ip", ["netns", "delete", namespace]);
  }
  rmSync(scratch, { recursive: true, force: true });
}

before(async () => {
  if (skipUnlessRoot !== false) return;
  await cleanUp();
  mkdirSync(scratch);
  const inside = ["netns", "exec", namespace, "ip"];
  await must("ip", ["netns", "add", namespace]);
  await must("ip", [...inside, "link", "set", "lo", "up"]);
  await must("ip", [...inside, "link", "add", "eth0", "type", "veth", "peer", "name", "eth1"]);
  await must("ip", [...inside, "address", "add", "198.51.100.2/24", "dev", "eth0"]);
  for (const device of ["eth0", "eth1"]) await must("ip", [...inside, "link", "set", device, "up"]);
  await must("ip", [...inside, "route", "add", "default", "via", "198.51.100.1"]);
});

after(async () => {
  if (skipUnlessRoot === false) await cleanUp();
});

test("invalid flags are rejected before anything is created", options, async () => {
  assertFails(await trivet("up", "--api-port", "x"), 1, /--api-port takes a port number/);
  assertFails(await trivet("up", "--address", "999.1.1.1"), 1, /--address takes an IPv4 or IPv6 address/);
  assertFails(await trivet("up", "--timeout", "soon"), 1, /--timeout takes a number of seconds/);
  assertFails(await trivet("up", "--cluster-cidr", "10.1"), 1, /--cluster-cidr takes an IPv4 CIDR/);
  assertFails(await trivet("up", "--name", "Not a name"), 1, /is not a valid node name/);
  assertFails(await trivet("serve", "--no-create"), 73, /there is no node in/);
  assert.equal(existsSync(dataDir), false);
});

test("up reports a port that is in use", options, async () => {
  const script = `require("net").createServer().listen(16443, () => console.log("listening"))`;
  const holder = spawn("nsenter", [`--net=/run/netns/${namespace}`, process.execPath, "-e", script]);
  try {
    await new Promise((resolve) => holder.stdout.once("data", resolve));
    assertFails(await trivet("up"), 72, /port 16443 \(api\) is in use/);
    assertFails(await trivet("up", "--api-port", "6443", "--etcd-api", "16443"), 72, /port 16443 is in use/);
    assert.equal(existsSync(dataDir), false);
  } finally {
    holder.kill("SIGKILL");
  }
});

test("up on a full disk says how much is missing", options, async () => {
  mkdirSync(dataDir);
  await must("mount", ["-t", "tmpfs", "-o", "size=16m", "tmpfs", dataDir]);
  try {
    assertFails(await trivet("up"), 71, /MiB free, and a node needs 512 MiB/);
    assert.deepEqual(readdirSync(dataDir), []);
  } finally {
    await must("umount", [dataDir]);
    rmSync(dataDir, { recursive: true });
  }
});

test("a killed up resumes when it is run again, and a further up changes nothing", options, async () => {
  const args = [`--net=/run/netns/${namespace}`, launcher, "up", "--data-dir", dataDir];
  for (const [moment, path] of [
    ["while it makes keys", "pki"],
    ["while the node starts", "trivet.log"],
  ] as const) {
    const child = spawn("nsenter", args, { env: { ...process.env, HOME: scratch }, stdio: "ignore" });
    const exited = new Promise((resolve) => child.once("exit", resolve));
    await waitFor(moment, () => existsSync(`${dataDir}/${path}`));
    child.kill("SIGKILL");
    await exited;
  }
  const again = await trivet("up");
  assert.equal(again.code, 0, again.stderr);
  const third = await trivet("up");
  assert.equal(third.code, 0);
  assert.match(third.stderr, /already up and Ready: nothing to do/);
  assertFails(await trivet("serve"), 1, /a node is already running/);
});

test("up reports a corrupt data directory, and never replaces its keys", options, async () => {
  assert.equal((await trivet("stop")).code, 0);
  cpSync(dataDir, `${scratch}/copy`, {
    recursive: true,
    filter: (path) => !/containerd|pod-logs|agent$/.test(path),
  });
  const restore = (path: string): void => {
    rmSync(`${dataDir}/${path}`, { recursive: true, force: true });
    cpSync(`${scratch}/copy/${path}`, `${dataDir}/${path}`, { recursive: true });
  };
  const authority = readFileSync(`${dataDir}/pki/ca.key`, "utf8");

  writeFileSync(`${dataDir}/node.json`, "{");
  assertFails(await trivet("up"), 73, /failed to load \S+node\.json: it is not JSON/);
  rmSync(`${dataDir}/node.json`);
  assertFails(await trivet("up"), 73, /has a datastore but no node\.json/);
  assert.equal(readFileSync(`${dataDir}/pki/ca.key`, "utf8"), authority);
  restore("node.json");

  rmSync(`${dataDir}/pki/ca.key`);
  assertFails(await trivet("up"), 73, /pki\/ca\.key is missing.*trivet restore FILE/);
  restore("pki");
  writeFileSync(`${dataDir}/pki/ca.crt`, "rubbish");
  assertFails(await trivet("up"), 73, /pki\/ca\.crt is corrupt/);
  restore("pki");

  for (const file of ["state.db-wal", "state.db-shm"]) rmSync(`${dataDir}/replica/${file}`, { force: true });
  truncateSync(`${dataDir}/replica/state.db`, 5_000);
  assertFails(await trivet("up"), 1, /the node exited during startup/);
  assert.match(
    (await trivet("status")).stdout,
    /it failed \(exit code \d+\) and must be started with "trivet start": ./,
  );
  rmSync(`${dataDir}/replica`, { recursive: true });
  assertFails(await trivet("up"), 1, /replica is missing; \S+backups has no readable backup/);
  restore("replica");

  const repaired = await trivet("up");
  assert.equal(repaired.code, 0, repaired.stderr);
});

test("restore --keys-only repairs the keys of a stopped node, and keeps later writes", options, async () => {
  const backup = `${scratch}/keys.backup`;
  const kubectl = (...args: string[]) =>
    must("nsenter", [
      `--net=/run/netns/${namespace}`,
      "kubectl",
      `--kubeconfig=${dataDir}/kubeconfig`,
      ...args,
    ]);
  assert.equal((await trivet("backup", backup)).code, 0);
  await kubectl("create", "secret", "generic", "later", "--from-literal=key=value");
  assertFails(await trivet("restore", backup, "--keys-only", "--dry-run"), 1, /the node is running/);

  assert.equal((await trivet("stop")).code, 0);
  rmSync(`${dataDir}/pki/ca.key`);
  assert.match((await trivet("restore", backup, "--keys-only", "--dry-run")).stdout, /nothing was changed/);
  assertFails(await trivet("restore", backup, "--keys-only"), 1, /confirm with "--yes"/);
  assert.equal(existsSync(`${dataDir}/pki/ca.key`), false);
  const restored = await trivet("restore", backup, "--keys-only", "--yes");
  assert.equal(restored.code, 0, restored.stderr);
  assert.equal(await kubectl("get", "secret", "later", "-o", "jsonpath={.data.key}"), btoa("value"));
});

test("no command starts a second node, and its reset leaves the first one alone", options, async () => {
  const [second, copy, backup] = [`${scratch}/second`, `${scratch}/copy`, `${scratch}/keys.backup`];
  const ports = ["--api-port=17443", "--peer-port=19002", "--agent-port=10251"];
  const network = () =>
    must("nsenter", [
      `--net=/run/netns/${namespace}`,
      "sh",
      "-c",
      "nft list tables; ip -brief link show type bridge",
    ]);
  const joinToken = (await trivet("add-node", "--format", "short")).stdout.trim();
  const refusal =
    /already has a node in \/var\/lib\/trivet-bad,.*"trivet lab up --name NAME".*"trivet reset /;
  for (const args of [["up", ...ports], ["join", joinToken, ...ports], ["restore", backup], ["serve"]])
    assertFails(await trivetIn(second, ...args), 73, refusal);
  assert.equal(existsSync(second), false);

  // The copy that an earlier test made is another node's directory, with the same keys.
  cpSync(`${dataDir}/trivet.pid`, `${copy}/trivet.pid`);
  assertFails(await trivetIn(copy, "start"), 73, refusal);
  assert.equal((await trivetIn(copy, "reset", "--yes")).code, 0);
  assert.equal((await trivet("status")).code, 0);
  assert.ok(existsSync(`${scratch}/.kube/config`));

  for (const command of ["stop", "stop-pods"]) {
    assert.equal((await trivet(command)).code, 0);
    assertFails(await trivetIn(second, "up"), 73, refusal);
  }
  const before = await network();
  assert.match(before, /trivet/);
  assert.equal((await trivetIn(second, "up", "--no-start")).code, 0);
  assertFails(await trivetIn(second, "start"), 73, refusal);
  mkdirSync(`${second}/cni/net.d`, { recursive: true });
  assert.equal((await trivetIn(second, "reset", "--yes")).code, 0);
  assert.equal(await network(), before);
});

test(
  "a data directory can be moved, and reset removes what runs from its former path",
  options,
  async (t) => {
    const moved = `${dataDir}-moved`;
    t.after(() => trivetIn(moved, "reset", "--yes"));
    renameSync(dataDir, moved);
    for (const command of ["up", "demo"]) {
      const { code, stderr } = await trivetIn(moved, command);
      assert.equal(code, 0, stderr);
    }
    renameSync(moved, dataDir);
    assertFails(
      await trivet("up"),
      73,
      /trivet-bad-moved was moved or deleted, but its containers are still running/,
    );
    assert.equal((await trivetIn(moved, "reset", "--yes")).code, 0);
    assert.doesNotMatch(await must("ps", ["-eo", "args"]), /trivet-bad-moved|httpd/);
    const started = await trivet("up");
    assert.equal(started.code, 0, started.stderr);
  },
);

test("reset leaves nothing", options, async () => {
  const outcome = await trivet("reset", "--yes");
  assert.equal(outcome.code, 0, outcome.stderr);
  assert.equal(existsSync(dataDir), false);
  assert.equal(existsSync("/var/lib/trivet.owner"), false);
  assert.ok(!readFileSync("/proc/mounts", "utf8").includes(`${dataDir}/`));
  const inside = ["netns", "exec", namespace];
  assert.equal((await must("ip", [...inside, "nft", "list", "tables"])).includes("trivet"), false);
  assert.equal((await must("ip", [...inside, "ip", "-brief", "link"])).includes("trivet"), false);
  const processes = await must("ps", ["-eo", "args"]);
  assert.ok(!processes.split("\n").some((line) => line.includes(`${dataDir}/`)), "a process is left");
});

for (const program of ["runc", "nft"])
  test(`up prints the error of a broken ${program}, and succeeds after the repair`, options, async (t) => {
    t.after(() => trivet("reset", "--yes"));
    const wrapper = `/usr/local/bin/${program}`;
    const broken = `${scratch}/broken`;
    const script = `[ "$1" = --version ] || [ ! -e ${broken} ] || { echo "out of luck" >&2; exit 1; }`;
    writeFileSync(wrapper, `#!/bin/sh\n${script}\nexec ${findExecutable(program)} "$@"\n`, {
      mode: 0o755,
      flag: "wx",
    });
    t.after(() => rmSync(wrapper));
    writeFileSync(broken, "");
    assertFails(await trivet("up", "--timeout", "1h"), 1, new RegExp(`cannot start pods: .*${program}`));
    const status = await trivet("status");
    assert.equal(status.code, 1);
    assert.match(status.stdout, /^trivet is not ready .*cannot start pods/);
    rmSync(broken);
    const repaired = await trivet("up");
    assert.equal(repaired.code, 0, repaired.stderr);
  });
