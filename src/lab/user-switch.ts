/**
 * Manages the user-space switch between the simulated hosts of `trivet lab`. It can delay, duplicate and reorder frames
 * without kernel support for that. Each port has its own bridge with a VXLAN device. All VXLAN devices lead to one
 * relay process (`relay-process.ts`) in a separate network namespace. Hosts see no difference other than latency.
 */
import { open } from "node:fs/promises";
import { connect } from "node:net";
import { join } from "node:path";
import { waitUntil } from "#lib/async/wait.ts";
import { execute, run, startProcess } from "#lib/host/subprocess.ts";

import { identifyProcess, isAlive, signal, waitForExit } from "./processes.ts";
import type { RelayFaults } from "./relay.ts";
import type { FaultState, HostState, LabState, RelayDelay } from "./state.ts";

/** The port number of the real machine. No simulated host has this index. */
const machineIndex = 1000;
const kernelAddress = "10.255.255.1";
const relayAddress = "10.255.255.2";

/** Returns the name of a port's bridge in the switch's namespace. */
export function bridgeOf(host: Pick<HostState, "index"> | "machine"): string {
  return `b${host === "machine" ? machineIndex : host.index}`;
}

/** Creates a bridge for each port and starts the relay. The namespace must exist and be empty. */
export async function createUserSwitch(lab: LabState, namespace: string): Promise<void> {
  const relayNamespace = relayNamespaceOf(namespace);
  await run("ip", ["netns", "add", relayNamespace]);
  const lines = [`link add uplink type veth peer name uplink netns ${relayNamespace}`];
  lines.push(`addr add ${kernelAddress}/30 dev uplink`, "link set uplink mtu 9000 up");
  for (const index of [machineIndex, ...lab.hosts.map((host) => host.index)]) {
    lines.push(
      // Disable segmentation offload, because the relay cannot deliver oversized frames.
      `link add v${index} gso_max_segs 1 mtu 1500 type vxlan id ${index} remote ${relayAddress} dstport 4789 nolearning`,
      `link add b${index} type bridge`,
      `link set v${index} master b${index} up`,
      `link set b${index} up`,
    );
  }
  await run("ip", ["-n", namespace, "-batch", "-"], { input: `${lines.join("\n")}\n` });
  const relayLines = [
    "link set lo up",
    `addr add ${relayAddress}/30 dev uplink`,
    "link set uplink mtu 9000 up",
  ];
  await run("ip", ["-n", relayNamespace, "-batch", "-"], { input: `${relayLines.join("\n")}\n` });
  await startRelay(lab, relayNamespace);
}

export async function removeUserSwitch(lab: LabState, namespace: string): Promise<void> {
  if (lab.relay !== undefined) {
    signal(lab.relay, "SIGKILL");
    await waitForExit(lab.relay, 5_000);
    delete lab.relay;
  }
  await execute("ip", ["netns", "del", relayNamespaceOf(namespace)]);
}

/** Sends the faults to the relay, and resolves when it has applied them. */
export async function applyUserFaults(lab: LabState): Promise<void> {
  const message = `${JSON.stringify(compileUserFaults(lab.hosts, lab.faults))}\n`;
  let lastError: unknown;
  const settled = await waitUntil(
    async () => {
      try {
        await sendControlMessage(controlPathOf(lab), message);
        return true;
      } catch (error) {
        lastError = error;
        return lab.relay !== undefined && !isAlive(lab.relay);
      }
    },
    { timeoutMs: 10_000 },
  );
  if (!settled || !isAlive(lab.relay))
    throw new Error(`the lab's switch is not responding: see ${lab.dir}/switch.log`, { cause: lastError });
}

/** Translates the host names in the faults to port numbers. */
export function compileUserFaults(hosts: readonly HostState[], faults: FaultState): RelayFaults {
  const index = (name: string) =>
    name === "machine" ? machineIndex : hosts.find((host) => host.name === name)!.index;
  const byIndex = <T>(values: Record<string, T>) =>
    Object.fromEntries(Object.entries(values).map(([name, value]) => [index(name), value]));
  return {
    cuts: faults.cuts.map(([from, to]) => [index(from), index(to)]),
    loss: byIndex(faults.loss),
    delay: byIndex<RelayDelay>(faults.delay ?? {}),
  };
}

async function startRelay(lab: LabState, relayNamespace: string): Promise<void> {
  const log = await open(join(lab.dir, "switch.log"), "a");
  try {
    const ports = [machineIndex, ...lab.hosts.map((host) => host.index)].join(",");
    const program = join(import.meta.dirname, "relay-process.ts");
    const child = await startProcess(
      "nsenter",
      [
        `--net=/run/netns/${relayNamespace}`,
        process.execPath,
        program,
        controlPathOf(lab),
        relayAddress,
        kernelAddress,
        ports,
      ],
      { detached: true, stdio: ["ignore", log.fd, log.fd] },
    );
    // nsenter execs the relay, so the PID stays the same.
    const relay = identifyProcess(child.pid!);
    if (relay !== undefined) lab.relay = relay;
    child.unref();
  } finally {
    await log.close();
  }
}

function sendControlMessage(path: string, message: string): Promise<void> {
  return new Promise((resolve, reject) => {
    let reply = "";
    const socket = connect(path);
    socket.setTimeout(2_000, () => socket.destroy(new Error("no response within 2 s")));
    socket.on("connect", () => socket.write(message));
    socket.on("data", (chunk) => (reply += chunk.toString()));
    socket.on("error", reject);
    socket.on("close", () =>
      reply === "ok\n" ? resolve() : reject(new Error("the switch did not acknowledge the faults")),
    );
  });
}

function controlPathOf(lab: LabState): string {
  return join(lab.dir, "switch.sock");
}

function relayNamespaceOf(namespace: string): string {
  return `${namespace}-relay`;
}
