/**
 * Tests fencing with real containers by partitioning or shutting down a worker. During a partition, pods are located
 * by their processes, not through the API.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { nodes, pods, statefulSets } from "#kube/kinds/resources.ts";
import type { Node } from "#kube/kinds/resources.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { demoImage } from "#ops/setup/demo.ts";
import { processesOf } from "#lab/cgroups.ts";
import { openLab } from "#lab/lab.ts";
import { programName } from "#lab/processes.ts";
import { hasKubectl, skipUnlessRoot, skipUnlessSlow, waitFor } from "../harness/harness.ts";
import { TestLab } from "../harness/lab.ts";

const skip = skipUnlessRoot || (hasKubectl ? false : needs.debianPackages);

function isOutOfService({ spec }: Node): boolean {
  return (spec.taints ?? []).some(({ key }) => key === "node.kubernetes.io/out-of-service");
}

/** The container's process is named after the StatefulSet, and ignores SIGTERM. */
function statefulSet(name: string, nodeSelector = {}): unknown {
  const labels = { app: name };
  const command = ["sh", "-c", `printf ${name} > /proc/1/comm; sleep 3600 & wait`];
  const spec = { nodeSelector, containers: [{ name, image: demoImage, command }] };
  return {
    apiVersion: "apps/v1",
    kind: "StatefulSet",
    metadata: { name },
    spec: { serviceName: name, selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
  };
}

test(
  "a StatefulSet's pod moves off a partitioned node and never runs twice; a pinned pod keeps running",
  { skip },
  async (t) => {
    t.after(() => TestLab.down());
    const lab = await TestLab.up(1, 1);
    const { id, dir } = await openLab();
    const hostsOf = (name: string) =>
      ["n1", "n2"].filter((host) => processesOf(id, host).some((pid) => programName(pid) === name)).join();
    await lab.kubectl.ok(["cordon", "n1"]);
    await lab.api.apply(statefulSet("db"), statefulSet("pinned", { "kubernetes.io/hostname": "n2" }));
    await waitFor("both pods", () => hostsOf("db") === "n2" && hostsOf("pinned") === "n2");
    await lab.kubectl.ok(["uncordon", "n1"]);
    assert.equal((await lab.exec("n1", "enable", "fencing")).code, 0);
    await lab.api.waitForAll(nodes, "FencingReady");

    const locations = ["n2"];
    const sampler = setInterval(() => {
      const location = hostsOf("db");
      if (location !== locations.at(-1)) locations.push(location);
    }, 200);
    t.after(() => clearInterval(sampler));
    await lab.do("partition", "n2");
    await waitFor("the pod on the other node", () => locations.at(-1)?.includes("n1"));
    assert.ok(isOutOfService(await lab.api.get(nodes, "n2")));
    assert.equal(hostsOf("pinned"), "n2");
    assert.equal((await lab.api.get(pods, "pinned-0")).spec.nodeName, "n2");

    await lab.do("heal", "n2");
    await lab.api.waitFor(nodes, "n2", "its return to service", (node) => !isOutOfService(node));
    assert.deepEqual(locations, ["n2", "", "n1"]);
    assert.equal(readFileSync(`${dir}/watchdog.log`, "utf8"), "", "no machine was reset");
  },
);

test(
  "a shutdown hands a StatefulSet's pod over, and a restart does not",
  { skip: skip || skipUnlessSlow },
  async (t) => {
    t.after(() => TestLab.down());
    const lab = await TestLab.up(1, 1);
    const placement = () => lab.kubectl.ok(["get", "pods", "-o", "jsonpath={.items[*].spec.nodeName}"]);
    await lab.kubectl.ok(["cordon", "n1"]);
    await lab.api.apply(statefulSet("db"), statefulSet("pinned", { "kubernetes.io/hostname": "n2" }));
    await lab.api.waitForRollout(statefulSets, "db");
    await lab.api.waitForRollout(statefulSets, "pinned");
    await lab.kubectl.ok(["uncordon", "n1"]);
    assert.equal((await lab.exec("n1", "enable", "fencing")).code, 0);

    assert.equal((await lab.exec("n2", "restart")).code, 0);
    assert.equal(await placement(), "n2 n2");
    assert.equal((await lab.exec("n2", "shutdown")).code, 0);
    await waitFor("the replacement", async () => (await placement()) === "n1 n2");
    assert.deepEqual((await lab.kubectl.ok(["get", "events"])).match(/DeletionBy\w+/g), [
      "DeletionByShutdown",
    ]);
  },
);
