/** Tests device plugins, HostDevices, ResourceClaims and exclusive CPUs with real containers. */
import assert from "node:assert/strict";
import { existsSync, mkdtempSync, readFileSync, rmdirSync, statSync, symlinkSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { replaceDeviceFilter } from "#node/host-devices/host/device-filter.ts";
import type { Pod } from "#node/kubelet/types.ts";
import { callKubelet } from "#node/resource-managers/plugins.test-support.ts";
import { pods } from "#kube/kinds/resources.ts";
import { missingContainers } from "../harness/containers.ts";
import { must, waitFor } from "../harness/harness.ts";
import {
  withResourceClaim,
  gpu,
  gpus,
  kubeletDir,
  waitForGpus,
  startClaimedDevice,
  startPlugin,
} from "./pods/devices.ts";
import {
  createDisk,
  declare,
  devDirectory,
  guardsOf,
  setDevicesAddon,
  unplug,
  waitForAllocatable,
} from "./pods/host-devices.ts";
import { eventOf, waitForPodState, removePod, runPod, shellIn } from "./pods/observing.ts";
import { createPod } from "./pods/run-scenario.ts";
import { startScratchNode } from "./pods/scratch-node.ts";
import type { ScratchNode } from "./pods/scratch-node.ts";
import { has, idle, ignoreSigterm, isTerminal, isReady, main, sized } from "./pods/scenario.ts";

const healthIs = (expected: string) =>
  has("main", (each) => each.allocatedResourcesStatus?.[0]?.resources?.[0]?.health === expected);

describe("a node's hardware", { skip: missingContainers }, () => {
  const stack = new AsyncDisposableStack();
  let node: ScratchNode;

  before(async () => {
    const settings = {
      cpuManagerPolicy: "static",
      reservedSystemCPUs: "0",
      memoryManagerPolicy: "Static",
      reservedMemory: [{ numaNode: 0, limits: { memory: "100Mi" } }],
      topologyManagerPolicy: "best-effort",
    };
    node = await startScratchNode("trivet", { kubeletDir, settings });
    stack.defer(() => node.close());
  });
  after(() => stack.disposeAsync());

  test("each plugin device is allocated to one container, across plugin and kubelet restarts", async () => {
    const plugin = await startPlugin(node, stack);
    plugin.access = (ids) => ({
      envs: { VISIBLE_DEVICES: ids.join() },
      devices: [{ hostPath: "/dev/zero", containerPath: "/dev/gpu", permissions: "rw" }],
      mounts: [{ hostPath: "/etc/passwd", containerPath: "/vendor/file", readOnly: true }],
    });
    const first = await runPod(node, "first", main(idle, gpus(1)));
    assert.equal(
      await shellIn(node, first, "echo $VISIBLE_DEVICES; head -c3 /dev/gpu | wc -c; ls /vendor"),
      "b\n3\nfile",
    );
    assert.deepEqual(plugin.calls, ["Allocate b", "PreStart b"]);

    plugin.setHealth("b", "Unhealthy");
    await Promise.all([waitForGpus(node, "2/1"), waitForPodState(node, "first", healthIs("Unhealthy"))]);
    await plugin.close();
    await waitForGpus(node, "2/0");
    plugin.setHealth("b", "Healthy");
    await plugin.start();
    await node.withoutAgent(() => createPod(node, "second", { spec: main(idle, gpus(1)) }));
    assert.equal(
      await shellIn(node, await waitForPodState(node, "second", isReady), "echo $VISIBLE_DEVICES"),
      "a",
    );
    const { status } = await runPod(node, "third", main(idle, gpus(1)), isTerminal);
    assert.match(
      `${status?.reason} ${status?.message}`,
      /^UnexpectedAdmissionError .*Requested: 1, Available: 0/,
    );

    const { podResources } = await callKubelet<{ podResources: { containers: { devices: unknown }[] } }>(
      join(kubeletDir, "pod-resources"),
      "podResources",
      "Get",
      { podName: "first", podNamespace: "default" },
    );
    assert.deepEqual(podResources.containers[0]?.devices, [
      { resourceName: gpu, deviceIds: ["b"], topology: { nodes: [{ id: "0" }] } },
    ]);
  });

  test("a ResourceClaim is prepared for its first pod, injected by CDI, and unprepared after its last pod", async () => {
    const { driver, hooked } = await startClaimedDevice(node, stack);
    driver.response.error = "too cold";
    await createPod(node, "one", { spec: withResourceClaim("shared") });
    await waitFor("a call to the driver", () => driver.calls.length > 0);
    delete driver.response.error;
    assert.match(
      await eventOf(node, "one", "FailedPrepareDynamicResources"),
      /^Failed to prepare dynamic resources/,
    );
    const [pod] = await Promise.all([
      waitForPodState(node, "one", isReady),
      runPod(node, "two", withResourceClaim("shared")),
    ]);
    assert.equal(
      await shellIn(node, pod, "echo $VENDOR; head -c3 /dev/accelerator | wc -c; ls /vendor"),
      "example\n3\nlibrary",
    );
    assert.match(readFileSync(hooked, "utf8"), /"bundle"/);
    driver.setHealth("Unhealthy");
    await waitForPodState(node, "one", healthIs("Unhealthy"));

    await removePod(node, "one");
    assert.ok(!driver.calls.includes("-shared"));
    await node.withoutAgent(() => node.client.delete(pods, "default", "two", { gracePeriodSeconds: 0 }));
    await waitFor("the claim to be unprepared", () => driver.calls.includes("-shared"));
  });

  test("a pod follows its host device, and can open no other", async () => {
    const [a, b] = [await createDisk(node, stack, "A"), await createDisk(node, stack, "B")];
    const using = (name: string, script = idle) =>
      main(script, { resources: { limits: { [`devices.trivet.dev/${name}`]: "1" } } });
    const stateOf = (name: string) => node.client.get<Pod>(pods, "default", name);
    const shell = async (name: string, script: string) => shellIn(node, await stateOf(name), script);
    const reads = (name: string, expected: RegExp) =>
      waitFor(`${name} to read ${expected}`, async () =>
        expected.test(await shell(name, "head -c1 /dev/in/stick")),
      );
    const readNumber = ({ number }: typeof a) =>
      shell("root", `rm -f /dev/own; mknod /dev/own ${number.join(" ")}; head -c1 /dev/own`);
    const isWaiting = (reason: string) =>
      has("main", ({ state }) => !!state?.waiting?.message?.includes(reason));

    await a.plug("stick");
    symlinkSync("stick", join(devDirectory, "link"));
    await setDevicesAddon(node, true);
    for (const spec of [{}, { paths: ["/dev/../etc/x"] }, { usb: { vendor: "403", product: "6001" } }])
      await assert.rejects(declare(node, "invalid", spec), { code: 422 });
    await declare(node, "a-stick", { paths: [`${devDirectory}/st*`], containerPath: "/dev/in/stick" });
    await declare(node, "b-alias", { paths: [`${devDirectory}/link`] });
    await waitForAllocatable(node, "a-stick", 1);
    await runPod(node, "root", using("a-stick", ignoreSigterm));
    assert.equal(await readNumber(a), "A");
    for (const name of ["a-stick", "b-alias"]) {
      const { status } = await runPod(node, `second-${name}`, using(name), isTerminal);
      assert.equal(status?.reason, "UnexpectedAdmissionError");
    }

    unplug("stick");
    await reads("root", /No such file/);
    assert.match(await readNumber(a), /not permitted/);
    await waitForPodState(node, "root", healthIs("Unhealthy"));
    await b.plug("stick");
    await reads("root", /^B$/);

    const [guard] = guardsOf(node);
    await node.withoutAgent(async () => assert.deepEqual(guardsOf(node), [guard]));
    await waitFor("a new guard", () => guardsOf(node).length === 1 && guardsOf(node)[0] !== guard);
    // The container's spec still has the old number.
    const [{ containerID = "" } = {}] = (await stateOf("root")).status?.containerStatuses ?? [];
    const rootId = containerID.replace("containerd://", "");
    await node.runtime.updateContainer(rootId, { cpuShares: 100 });
    assert.match(await readNumber(a), /not permitted/);
    assert.equal(await readNumber(b), "B");
    assert.equal((await stateOf("root")).status?.containerStatuses?.[0]?.restartCount, 0);

    // The device stays with a force-deleted pod until its container has stopped.
    await node.client.delete(pods, "default", "root", { gracePeriodSeconds: 0 });
    await runPod(node, "user", { ...using("a-stick"), securityContext: { runAsUser: 1000 } });
    assert.equal(await node.runtime.runningContainerInfo(rootId), undefined);
    await reads("user", /^B$/);
    assert.equal(statSync(join(devDirectory, "stick")).mode & 0o777, 0o600);

    await setDevicesAddon(node, false);
    await waitForAllocatable(node, "a-stick", 0);
    unplug("stick");
    await reads("user", /No such file/);
    await a.plug("stick");
    await reads("user", /^A$/);
    assert.equal((await stateOf("user")).status?.containerStatuses?.[0]?.restartCount, 0);

    await node.withoutAgent(async () => {
      unplug("stick");
      await waitFor("the guard to kill the container", () => guardsOf(node).length === 0);
    });
    await waitForPodState(node, "user", isWaiting("is not connected"));
    await b.plug("stick");
    await reads("user", /^B$/);
    await removePod(node, "user");
    await waitFor("the last guard to exit", () => guardsOf(node).length === 0);
  });

  test("a cgroup v2 device filter allows exactly its rules", async () => {
    const unified = ["/sys/fs/cgroup", "/sys/fs/cgroup/unified"].find((each) =>
      existsSync(`${each}/cgroup.controllers`),
    );
    const directory = mkdtempSync(`${unified}/trivet-test-`);
    stack.defer(() => rmdirSync(directory));
    const minors = { null: 3, zero: 5, full: 7 };
    const attempts = Object.entries(minors).flatMap(([name, minor]) => [
      { minor, letter: "r", script: `true </dev/${name}` },
      { minor, letter: "w", script: `true >/dev/${name}` },
    ]);
    const script = `echo $$ >${directory}/cgroup.procs; ${attempts.map((each) => `${each.script}; echo $?`).join("; ")}`;
    const optional = <T>(...values: T[]) => fc.constantFrom(undefined, ...values);
    const rule = fc.record({
      type: optional("b", "c"),
      major: optional(1, 2),
      minor: optional(3, 5, 7),
      access: fc.constantFrom("r", "w", "m", "rw", "rwm"),
    });
    const property = fc.property(fc.array(rule, { maxLength: 6 }), async (rules) => {
      replaceDeviceFilter(directory, rules);
      const expected = attempts.map((attempt) =>
        rules.some(
          ({ type = "c", major = 1, minor = attempt.minor, access }) =>
            type === "c" && major === 1 && minor === attempt.minor && access.includes(attempt.letter),
        ),
      );
      const codes = (await must("sh", ["-c", script])).trim().split("\n");
      assert.deepEqual(
        codes.map((code) => code === "0"),
        expected,
      );
    });
    await fc.assert(property);
  });

  test("a Guaranteed container gets exclusive CPUs, which return to the shared pool afterwards", async (t) => {
    if (availableParallelism() < 2) return t.skip("needs two CPUs");
    const cpusOf = (pod: Pod) => shellIn(node, pod, "grep Cpus_allowed_list /proc/1/status | cut -f2");
    const sharing = await runPod(node, "sharing", {});
    const all = await cpusOf(sharing);
    const pinned = await runPod(node, "pinned", main(idle, sized("1", "32Mi")));
    assert.match(await cpusOf(pinned), /^[1-9]\d*$/);
    assert.notEqual(await cpusOf(sharing), all);
    assert.match(
      await shellIn(
        node,
        pinned,
        "cat /sys/fs/cgroup/cpu*/cpu.cfs_quota_us /sys/fs/cgroup/cpu.max 2>/dev/null",
      ),
      /^(-1|max)/,
    );
    assert.equal(pinned.status?.containerStatuses?.[0]?.resources?.limits?.["cpu"], "1");

    const larger = { spec: { containers: [{ name: "main", ...sized("1", "64Mi") }] } };
    await node.client.patch(pods, "default", "pinned", "strategic", larger, { subresource: "resize" });
    assert.match(await eventOf(node, "pinned", "ResizeInfeasible"), /alongside CPU Manager policy/);
    await removePod(node, "pinned");
    await waitFor("the CPU is shared again", async () => (await cpusOf(sharing)) === all);
  });
});
