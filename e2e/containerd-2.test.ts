/**
 * Trivet's agent on containerd 2, with what only that can do. Upstream's kubelet plays the same stories on the same containerd
 * first, and the two must tell the same.
 */
import assert from "node:assert/strict";
import { existsSync, mkdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { demoImageName } from "#agent/images/images.ts";
import { nodes, runtimeClasses } from "#agent/types.ts";
import type { Node } from "#agent/types.ts";
import { needs } from "#base/needs.test-suite.ts";
import { newerRuntimeDirectories } from "../scripts/newer-runtimes.ts";
import { hasUpstream } from "../scripts/upstream.ts";
import { must, skipUnlessLong, waitFor } from "./harness.ts";
import { compareAgents, runtimeStories } from "./pods/comparison.ts";
import { removePod, runPod, shellIn } from "./pods/observing.ts";
import { nodeName, startScratchNode } from "./pods/scratch-node.ts";
import { idle, main } from "./pods/story.ts";

const skip =
  skipUnlessLong || (!(hasUpstream && newerRuntimeDirectories.every(existsSync)) && needs.condaForge);
process.env["PATH"] = [...newerRuntimeDirectories, process.env["PATH"]].join(":");

test("on containerd 2 the agent tells what the kubelet tells", { skip }, () =>
  compareAgents(runtimeStories, async ({ client }) => {
    for (const handler of ["crun", "absent"])
      await client.create(runtimeClasses, { metadata: { name: handler }, handler });
    const { status } = await waitFor("the handlers", async () => {
      const node = await client.get<Node>(nodes, undefined, nodeName);
      return node.status?.runtimeHandlers && node;
    });
    return [
      status?.features,
      status?.runtimeHandlers?.map((each) => [each.name ?? "", each.features]).sort(),
    ];
  }),
);

test("on containerd 2 pods get the isolation that they ask for", { skip }, async (t) => {
  const node = await startScratchNode("trivet");
  t.after(() => node.close());
  assert.match((await node.runtime.version()).runtimeVersion, /^v?2\./);

  await t.test("user namespaces: ids of their own, for good, and files that stay theirs", async () => {
    const spec = {
      hostUsers: false,
      automountServiceAccountToken: true,
      volumes: [{ name: "v", emptyDir: {} }],
      ...main(idle, {
        volumeMounts: [{ name: "v", mountPath: "/v" }],
        securityContext: { procMount: "Unmasked" },
      }),
    };
    const firstId = async (name: string) => {
      const pod = await runPod(node, name, spec);
      assert.equal(
        await shellIn(node, pod, "touch /v/f; stat -c %u /v/f /var/run/secrets/*/*/token/; true").then(
          (text) => text.split("\n")[0],
        ),
        "0",
      );
      assert.equal(await shellIn(node, pod, "grep -c ' /proc/' /proc/mounts"), "0");
      return Number(/^\s*0\s+(\d+)\s+65536$/.exec(await shellIn(node, pod, "cat /proc/self/uid_map"))?.[1]);
    };
    const first = await firstId("a");
    await node.withoutAgent(() => Promise.resolve());
    assert.equal(await firstId("b"), first + 65_536);
    await removePod(node, "a");
    assert.equal(await firstId("c"), first);
    assert.equal(statSync(node.directory).mode & 0o7, 0, "the machine's users stay out");
  });

  await t.test("recursive read-only mounts", async () => {
    const path = join(node.directory, "tree");
    mkdirSync(join(path, "below"), { recursive: true });
    await must("mount", ["-t", "tmpfs", "tmpfs", join(path, "below")]);
    const volumeMounts = ["Enabled", "Disabled"].map((each) => ({
      name: "v",
      mountPath: `/${each}`,
      readOnly: true,
      recursiveReadOnly: each,
    }));
    const pod = await runPod(node, "tree", {
      volumes: [{ name: "v", hostPath: { path } }],
      ...main(idle, { volumeMounts }),
    });
    assert.match(await shellIn(node, pod, "touch /Enabled/below/f"), /Read-only file system/);
    assert.equal(await shellIn(node, pod, "touch /Disabled/below/f"), "");
  });

  await t.test("crun, found on PATH; image volumes", async () => {
    await node.client.create(runtimeClasses, { metadata: { name: "crun" }, handler: "crun" });
    const pod = await runPod(node, "crun", {
      runtimeClassName: "crun",
      volumes: [{ name: "v", image: { reference: demoImageName } }],
      ...main(idle, { volumeMounts: [{ name: "v", mountPath: "/v" }] }),
    });
    assert.equal(await shellIn(node, pod, "ls /v/bin/demo"), "/v/bin/demo");
    const id = pod.status!.containerStatuses![0]!.containerID!.replace("containerd://", "");
    assert.match(await must("crun", ["--root", "/run/containerd/runc/k8s.io", "state", id]), /"running"/);
  });
});
