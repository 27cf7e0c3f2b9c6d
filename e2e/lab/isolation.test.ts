/**
 * Tests that labs and test runs are unaffected by other software on the machine, and that their packets never leave it.
 */
import assert from "node:assert/strict";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { createLab } from "#lab/lab.ts";
import type { Lab } from "#lab/lab.ts";
import { must, root, run, skipUnlessRoot } from "../harness/harness.ts";

describe("a lab on a machine that forwards packets and runs a node", { skip: skipUnlessRoot }, () => {
  // To keep the real machine unchanged, the "machine" is a host of an outer lab.
  let outer: Lab;
  const onMachine = (script: string) => outer.mustRun("n1", ["sh", "-ec", script]);
  const withLab = (code: string) =>
    outer.mustRun("n1", [
      process.execPath,
      "-e",
      `import { createLab, openLab } from "${root}/src/lab/lab.ts"; ${code}`,
    ]);
  const onHost = (script: string) =>
    withLab(`console.log(await (await openLab()).mustRun("n1", ["sh", "-c", ${JSON.stringify(script)}]))`);

  before(async () => {
    outer = await createLab({
      dir: mkdtempSync("/tmp/trivet-isolation-"),
      nodes: 2,
      subnet: "10.66.91.0/24",
    });
    await onMachine(`for each in /var/lib/trivet/memory '/var/lib/trivet/with space' /run/containerd/task; do
      mkdir -p "$each"; mount -t tmpfs of-a-pod "$each"; done; mount --make-rshared /`);
    await withLab("await createLab({ nodes: 1 })");
    await onMachine("echo 0 > /proc/sys/net/ipv4/ip_forward; echo 1 > /proc/sys/net/ipv4/ip_forward");
    await outer.mustRun("n2", ["ip", "route", "add", "10.66.0.0/24", "via", "10.66.91.11"]);
  });
  after(() => outer.down());

  test("lab hosts do not inherit the node's mounts, and the machine keeps them", async () => {
    assert.doesNotMatch(await onHost("cat /proc/mounts"), /of-a-pod/);
    assert.equal(await onMachine("grep -c of-a-pod /proc/mounts"), "3\n");
  });

  test("lab hosts reach the machine, but not its neighbour", async () => {
    const ping = (address: string) => `busybox ping -c 1 -W 1 ${address} || :`;
    assert.match(await onMachine(ping("10.66.91.12")), /1 packets received/);
    assert.match(await onHost(ping("10.66.91.11")), /1 packets received/);
    assert.match(await onHost(ping("10.66.91.12")), /0 packets received/);
    assert.match(await onMachine("nstat -asz IpForwDatagrams"), /IpForwDatagrams +0 /);
  });

  test("lab down removes the routing rule", async () => {
    await withLab("await (await openLab()).down()");
    assert.doesNotMatch(await onMachine("ip rule"), /tlab/);
  });
});

describe("a test run", { skip: skipUnlessRoot }, () => {
  let directory: string;
  const writeScript = (name: string, code: string): string => {
    writeFileSync(join(directory, name), code);
    return join(directory, name);
  };
  before(() => void (directory = mkdtempSync("/tmp/trivet-isolation-")));
  after(() => rmSync(directory, { recursive: true }));

  test("confines programs that open their own connections to loopback", async () => {
    const program = writeScript(
      "program.mjs",
      `import { networkInterfaces } from "node:os";
       import { enterLoopbackNamespace } from "${root}/scripts/loopback.ts";
       enterLoopbackNamespace();
       console.log(Object.keys(networkInterfaces()).join(), process.argv[2]);`,
    );
    assert.equal(await must(process.execPath, [program, "a $b"]), "lo a $b\n");
  });

  test("cleans up after a failed test, and lists the skipped tests", async () => {
    const left = ["/etc", "/run", "/var/lib"].map((each) => `${each}/left-by-${process.pid}`);
    const file = writeScript(
      "untidy.mjs",
      `import { writeFileSync } from "node:fs";
       import { describe, test } from "node:test";
       test("untidy", () => { for (const each of ${JSON.stringify(left)}) writeFileSync(each, ""); throw new Error("all written"); });
       test("first", { skip: "needs tea: boil water" }, () => {});
       describe("second", { skip: "needs tea: boil water" }, () => {});`,
    );
    const runner = [`${root}/scripts/run-tests.ts`, "e2e", file];
    const { code, stdout } = await run(process.execPath, runner);
    assert.equal(code, 1);
    assert.match(stdout, /Error: all written/);
    assert.deepEqual(left.filter(existsSync), []);
    assert.match(stdout, /Skipped tests:\n {2}needs tea: boil water\n.*untidy.mjs: first\n.*: second\n$/);
  });
});
