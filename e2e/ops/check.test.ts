/** Tests `trivet check`, and that `status` and `enable` report what does not work, on a lab with injected faults. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, mkdtempSync, rmdirSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import type { Resource } from "#kube/kinds/object.ts";
import { namespaces, persistentVolumes, pods } from "#kube/kinds/resources.ts";
import { findCniPlugins } from "#lib/host/paths.ts";
import type { CheckResult } from "#ops/check/result.ts";
import { demoImage } from "#ops/setup/demo.ts";
import { preinstallNginx } from "../../scripts/test-programs/ingress.ts";
import { skipUnlessNginx } from "../ingress/stage.ts";
import { launcher, must, run, skipUnlessRoot, waitFor } from "../harness/harness.ts";
import type { Outcome } from "../harness/harness.ts";
import { TestLab } from "../harness/lab.ts";

/** Returns the problems of each check that did not pass. */
function findingsOf({ code, stdout, stderr }: Outcome): Record<string, string> {
  assert.ok(stdout, stderr);
  const { ok, checks } = JSON.parse(stdout) as { ok: boolean; checks: CheckResult[] };
  const isWell = checks.every(({ status }) => status === "passed" || status === "skipped");
  assert.deepEqual([code, ok], isWell ? [0, true] : [1, false]);
  return Object.fromEntries(
    checks
      // The speed of the test machine's disk is not under test.
      .filter(({ name, status }) => name !== "flush-time" && status !== "passed")
      .map(({ name, problems }) => [
        name,
        problems.map((each) => `${each.cause} -> ${each.nextStep}`).join(),
      ]),
  );
}

test("check finds a port in use on a bare host, and creates nothing", { skip: skipUnlessRoot }, async () => {
  const dataDir = "/var/lib/trivet-unchecked";
  const check = async () =>
    findingsOf(await run(launcher, ["check", "--format=json", "--data-dir", dataDir]));
  assert.deepEqual(await check(), {});
  await using server = createServer().listen(10250);
  await once(server, "listening");
  assert.match((await check())["ports"]!, /^port 10250 .* -> stop that process/);
  assert.ok(!existsSync(dataDir));
});

test("a warning makes check exit with 1", { skip: skipUnlessRoot }, async (t) => {
  const dataDir = mkdtempSync("/var/lib/trivet-in-memory-");
  await must("mount", ["-t", "tmpfs", "-o", "size=1g", "tmpfs", dataDir]);
  t.after(() => must("umount", [dataDir]).then(() => rmdirSync(dataDir)));
  const { code, stdout } = await run(launcher, ["check", "--data-dir", dataDir]);
  assert.match(stdout, /^warning +platform\n.*tmpfs/m);
  assert.equal(code, 1);
});

test(
  "faults of a cluster are reported with their cause",
  { skip: skipUnlessRoot || skipUnlessNginx },
  async (t) => {
    t.after(() => TestLab.down());
    const lab = await TestLab.up(1, 1);
    const { kubectl } = lab;
    const onWorker = (...args: string[]) => lab.do("exec", "n2", "--", ...args);
    const check = async (node = "n1") =>
      findingsOf(await lab.exec(node, "check", "--format=json", "--timeout=2m"));

    await t.test("a healthy cluster passes, and keeps no object or data of the check", async () => {
      assert.deepEqual(await check(), {});
      for (const resource of [namespaces, persistentVolumes] as Resource[])
        await lab.api.waitForList(
          resource,
          {},
          "the clean-up",
          (found) => !/trivet-check|pvc-/.test(JSON.stringify(found)),
        );
      assert.doesNotMatch((await lab.exec("n1", "volumes")).stdout, /pvc-/);
    });

    await t.test("blocked DNS and a path that drops large packets are found", async (step) => {
      const rules = "udp dport 53 drop; udp dport 8472 meta length gt 1400 drop;";
      await onWorker(
        "nft",
        `table inet fault { chain in { type filter hook input priority -10; ${rules} }; }`,
      );
      step.after(() => onWorker("nft", "delete table inet fault"));
      const { dns = "", packets = "", ...others } = await check();
      assert.match(dns, /did not resolve on n2 ->/);
      assert.match(packets, /1450 bytes do not, between n1 and n2 -> .*--mtu/);
      assert.deepEqual(others, {});
    });

    await t.test(
      "a node that loses the ability to start pods says so, until it is repaired",
      async (step) => {
        const plugin = join(findCniPlugins()!, "host-local");
        await onWorker("mount", "--bind", "/bin/false", plugin);
        step.after(() => kubectl.ok(["delete", "pod", "stuck", "--now"]));
        await kubectl.ok(["run", "stuck", `--image=${demoImage}`, `--overrides={"spec":{"nodeName":"n2"}}`]);
        const isReported = async () =>
          /Node n2 cannot start pods: .*bridge/.test((await lab.exec("n1", "status")).stdout);
        await waitFor("the problem in the cluster's status", isReported);
        assert.equal((await lab.exec("n2", "status")).code, 1);
        assert.match((await check("n2"))["node"]!, /cannot start pods: .*bridge/);
        await onWorker("umount", plugin);
        await waitFor("the repair", async () => !(await isReported()));
        assert.equal((await lab.exec("n2", "status")).code, 0);
      },
    );

    await t.test("up and enable return when the add-on works, or name what is in the way", async () => {
      assert.equal((await lab.exec("n1", "enable", "metrics")).code, 0);
      assert.match(await kubectl.ok(["top", "nodes"]), /^n1 +\d+m.*\nn2 +\d+m/m);

      for (const { dataDir } of lab.nodes) preinstallNginx(join(dataDir, "ingress"));
      const pod = (name: string, spec: object, container: object) =>
        kubectl.api.apply({
          apiVersion: "v1",
          kind: "Pod",
          metadata: { name },
          spec: { ...spec, containers: [{ name, image: demoImage, ...container }] },
        });
      await pod("mapped", { nodeName: "n1" }, { ports: [{ containerPort: 8080, hostPort: 443 }] });
      await pod("listening", { nodeName: "n2", hostNetwork: true }, { env: [{ name: "PORT", value: "80" }] });
      await kubectl.api.waitForReadyPod("mapped");
      await kubectl.api.waitForReadyPod("listening");
      for (const attempt of ["first", "repeated"]) {
        const { code, stdout, stderr } = await lab.exec("n1", "up", "--addons=ingress");
        assert.equal(code, 1, `the ${attempt} attempt printed: ${stdout}`);
        assert.match(stderr, /^trivet: the node is up, but .*ingress: node n2: .*port 80/m);
      }
      for (const [name, cause] of [
        ["listening", /node n2: .*port 80/],
        ["mapped", /node n1: pod default\/mapped .* port 443/],
      ] as const) {
        const { code, stderr } = await lab.exec("n1", "enable", "ingress");
        assert.equal(code, 1);
        assert.match(stderr, cause);
        await kubectl.api.delete(pods, name, { gracePeriodSeconds: 1 });
      }
      assert.equal((await lab.exec("n1", "enable", "ingress")).code, 0);
      assert.equal((await lab.exec("n1", "up", "--addons=ingress")).code, 0);
      for (const { address } of lab.nodes) assert.equal((await fetch(`http://${address}`)).status, 404);
    });
  },
);
