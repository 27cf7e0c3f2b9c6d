/** Provides hot-pluggable devices for kubelet tests: loop devices, whose nodes come and go in a directory of /dev. */
import { mkdirSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { devicesAddon } from "#addons/devices/addon.ts";
import { hostDeviceCrd } from "#addons/devices/crd.ts";
import { applyObjects } from "#addons/manager/objects.ts";
import { devicesAddonAnnotation, hostDevices } from "#kube/kinds/node/host-device.ts";
import type { HostDeviceSpec } from "#kube/kinds/node/host-device.ts";
import { nodes } from "#kube/kinds/resources.ts";
import { commandLineOf, topmostOf } from "#lib/host/processes.ts";
import { must, waitFor } from "../../harness/harness.ts";
import { nodeName } from "./scratch-node.ts";
import type { ScratchNode } from "./scratch-node.ts";

/** Test hosts share /dev with the machine. */
export const devDirectory = `/dev/trivet-test-${process.pid}`;

export interface Disk {
  /** The arguments of mknod after the path. */
  number: string[];
  plug(name: string): Promise<unknown>;
}

/** Creates a device that starts with the letter `content`. */
export async function createDisk(
  node: ScratchNode,
  stack: AsyncDisposableStack,
  content: string,
): Promise<Disk> {
  mkdirSync(devDirectory, { recursive: true, mode: 0o755 });
  stack.defer(() => rmSync(devDirectory, { recursive: true, force: true }));
  const file = join(node.directory, `disk-${content}`);
  writeFileSync(file, content.repeat(4096));
  const loop = (await must("losetup", ["--find", "--show", file])).trim();
  stack.defer(async () => {
    await must("losetup", ["--detach", loop]);
  });
  const { rdev } = statSync(loop);
  const number = ["b", "7", String((rdev & 0xff) | ((rdev >>> 12) & 0xfff00))];
  return { number, plug: (name) => must("mknod", ["-m", "600", join(devDirectory, name), ...number]) };
}

export function unplug(name: string): void {
  rmSync(join(devDirectory, name));
}

/** Does what the add-on manager and the leader do, which a scratch node lacks. */
export async function setDevicesAddon({ client }: ScratchNode, isEnabled: boolean): Promise<void> {
  await applyObjects(client, [...devicesAddon.objects!, hostDeviceCrd()]);
  await waitFor("the CRD", () => client.list(hostDevices));
  const annotations = { [devicesAddonAnnotation]: isEnabled ? "enabled" : null };
  await client.patch(nodes, undefined, nodeName, "merge", { metadata: { annotations } });
}

export function declare({ client }: ScratchNode, name: string, spec: HostDeviceSpec): Promise<unknown> {
  const type = { apiVersion: `${hostDevices.group}/v1`, kind: hostDevices.kind };
  return client.create(hostDevices, { ...type, metadata: { name }, spec });
}

export function waitForAllocatable({ client }: ScratchNode, name: string, count: number): Promise<true> {
  return waitFor(`${count} allocatable of ${name}`, async () => {
    const { status } = await client.get(nodes, undefined, nodeName);
    return status?.allocatable?.[`${hostDevices.group}/${name}`] === String(count);
  });
}

/** Returns the PIDs of the guards of the node's containers, without their subshells, which have the same command line. */
export function guardsOf({ directory }: ScratchNode): number[] {
  const shells = readdirSync("/proc")
    .map(Number)
    .filter((pid) => {
      const command = commandLineOf(pid);
      return command.includes("trivet-device-guard") && command.some((each) => each.startsWith(directory));
    });
  return topmostOf(shells);
}
