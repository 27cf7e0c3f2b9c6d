/** The leader of three nodes shuts down, with a pod whose shim hangs. */
import assert from "node:assert/strict";
import { statSync } from "node:fs";
import { test } from "node:test";
import { isAlive, runtimeProcesses } from "#agent/containerd-processes.ts";
import type { Pod } from "#agent/types.ts";
import { skipUnlessLong, waitFor } from "./harness.ts";
import { TestLab } from "./lab.ts";
import { idle, isReady, main, runs } from "./pods/story.ts";

test(
  "leadership moves before pods end, and a shim that hangs holds up no shutdown",
  { skip: skipUnlessLong },
  async (context) => {
    const lab = await TestLab.up(3);
    context.after(() => TestLab.down());
    await waitFor("three voters", async () => {
      const { members } = (await lab.status("n1")).highAvailability;
      return members.filter(({ role }) => role === "voter").length === 3;
    });
    const nodeName = await lab.leader();
    lab.talkTo(lab.nodes.find(({ name }) => name !== nodeName)!.name);
    const statusOf = async (name: string) => (await lab.kubectl.json<Pod>(["get", "pod", name])).status ?? {};
    const start = async (name: string, spec: object) => {
      const stays = { nodeName, tolerations: [{ operator: "Exists" }] };
      await lab.kubectl.apply({
        apiVersion: "v1",
        kind: "Pod",
        metadata: { name },
        spec: { ...stays, ...spec },
      });
      await waitFor(name, async () => isReady(await statusOf(name)));
    };
    await start("frozen", { terminationGracePeriodSeconds: 1, ...main() });
    // The only shim among the mounts of this lab's node.
    const mountsOf = (pid: number) => statSync(`/proc/${pid}/ns/mnt`, { throwIfNoEntry: false })?.ino;
    const own = mountsOf(lab.node(nodeName).pid) ?? assert.fail("the node runs");
    const [shim, ...others] = runtimeProcesses()
      .filter(({ pid, path }) => path.endsWith("c.sock") && mountsOf(pid) === own)
      .map(({ pid }) => pid);
    assert.ok(shim !== undefined && others.length === 0);
    await start("slow", {
      priorityClassName: "system-node-critical",
      ...main(idle, { lifecycle: { preStop: { sleep: { seconds: 10 } } } }),
    });
    process.kill(shim, "SIGSTOP");

    const shutdown = lab.exec(nodeName, "shutdown");
    await lab.leader([nodeName]);
    assert.ok(runs()(await statusOf("slow")), "it still runs");
    assert.match(await lab.kubectl.ok(["describe", "node", nodeName]), /node is shutting down/);
    const { code, stderr } = await shutdown;
    assert.equal(code, 0, stderr);
    assert.ok(!isAlive(shim));
    assert.equal((await statusOf("slow")).containerStatuses?.[0]?.state?.terminated?.exitCode, 0);

    await lab.do("start", nodeName);
    for (const name of ["frozen", "slow"])
      await waitFor(`${name} again`, async () => runs("main", 1)(await statusOf(name)));
  },
);
