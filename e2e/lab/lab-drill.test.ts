/**
 * Tests `trivet lab drill`: which Services recover when the leader of three nodes loses power. A benchmark measures how
 * fast.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { after, before, describe, test } from "node:test";
import * as resources from "#kube/kinds/resources.ts";
import { labStatus } from "#lab/cluster.ts";
import type { DrillReport } from "#lab/drill/drill.ts";
import { launcher, realLauncher, waitTimeoutMs, run, skipUnlessSlow, waitFor } from "../harness/harness.ts";
import { TestLab, ownDisks } from "../harness/lab.ts";
import { waitForHealthyNodes } from "../ha/survival/scenario.ts";
import { UniquenessWatch } from "../ha/survival/uniqueness.ts";

describe("a drill for applications", { skip: skipUnlessSlow }, () => {
  let lab: TestLab;
  before(async () => {
    lab = await TestLab.up(3, 0, 0, [], ownDisks);
  });
  after(() => TestLab.down());

  test("every kind of Service comes back without the leader, and the StatefulSet never runs twice", async (t) => {
    await lab.do("exec", "n1", launcher, "enable", "fencing");
    await waitForHealthyNodes();
    await lab.kubectl.ok(["create", "namespace", "samples"]);
    await lab.api.apply(
      service("headless", { clusterIP: "None", ports: [{ port: 80, targetPort: 8080 }] }),
      service("wrong-port", { ports: [{ port: 81 }] }),
    );
    const uniqueness = new UniquenessWatch();
    t.after(() => uniqueness.stop());

    const flags = ["--samples", "--timeout", String(waitTimeoutMs / 1000), "--format", "json"];
    const { code, stdout, stderr } = await run(launcher, ["lab", "drill", ...flags], {
      timeoutMs: 3 * waitTimeoutMs,
    });
    assert.equal(code, 0, stdout + stderr);
    t.diagnostic(stdout);
    const { node, client, services, unmeasured } = JSON.parse(stdout) as DrillReport;
    const all = ["n1", "n2", "n3"];
    assert.notEqual(client, node);
    assert.deepEqual(Object.fromEntries(services.map(({ name, endpoints }) => [name, endpoints])), {
      "default/kubernetes": all,
      "samples/web": all,
      "samples/headless": all,
      "samples/app": [node],
      "samples/db": [node],
    });
    for (const { name, outageMs, failed, endpoints } of services) {
      assert.notEqual(outageMs, null, name);
      if (endpoints.length === 1) assert.ok(failed > 0, `${name} was seen to fail`);
    }
    assert.deepEqual(
      unmeasured.map(({ name }) => name),
      ["samples/wrong-port"],
    );
    assert.deepEqual(uniqueness.overlaps, []);
    assert.ok(uniqueness.seen.has(node) && uniqueness.seen.size > 1, "its process was seen before and after");
    await lab.api.delete(resources.services, "samples/wrong-port");
    await waitForHealthyNodes();
  });

  test("a drill rejects a node that is off, and Ctrl-C powers the node on again", async (t) => {
    const drill = spawn(realLauncher, ["lab", "drill", "n3", "--watch", "3600"], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    t.after(() => drill.kill("SIGKILL"));
    const ended = Promise.all([once(drill, "exit"), text(drill.stdout)]);
    const stateOfVictim = async () => (await labStatus())[2]?.state;
    await waitFor("n3 is off", async () => (await stateOfVictim()) === "off");
    await assert.rejects(lab.do("drill", "n3"), /n3 is off: run `lab start n3` first/);

    drill.kill("SIGINT");
    const [[code], output] = await ended;
    assert.equal(code, 130);
    assert.match(output, /Interrupted after .* n3 is restarting/);
    assert.equal(await stateOfVictim(), "running");
  });
});

function service(name: string, spec: object): object {
  return {
    apiVersion: "v1",
    kind: "Service",
    metadata: { name, namespace: "samples" },
    spec: { selector: { sample: "web" }, ...spec },
  };
}
