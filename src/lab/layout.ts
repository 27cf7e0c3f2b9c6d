/**
 * Validates the options of a new lab (a cluster of simulated hosts on one machine), and computes its hosts, names and
 * addresses. It has no side effects.
 */
import { createHash } from "node:crypto";

import { canonicalAddress } from "#kube/kinds/canonical-address.ts";
import type { IpFamily } from "#kube/kinds/ip-families.ts";
import type { HostState, LabState, RelayDelay } from "./state.ts";

export interface LabOptions {
  /** Defaults to /var/lib/trivet-lab. */
  dir?: string;
  /** The number of control-plane nodes, which are named n1, n2 and so on. */
  nodes: number;
  /** The number of workers, which are numbered after the control-plane nodes. */
  workers?: number;
  /** The number of witnesses, which only vote in the datastore. They are numbered after the workers. */
  witnesses?: number;
  /** Must be a /24. Defaults to 10.66.0.0/24. */
  subnet?: string;
  /** Defaults to IPv4. IPv6 addresses reuse the IPv4 digits: 10.66.0.11 corresponds to fd00:10:66::11. */
  families?: readonly IpFamily[];
  /**
   * The initial delay of every frame between nodes, which may be 0. Setting it selects the user-space switch, which
   * `Lab.delay` requires. Otherwise the lab uses a kernel bridge.
   */
  delayMs?: number;
  /**
   * Gives each node a disk image of this size, which `Lab.fillDisk` requires. Otherwise they use the machine's disk.
   */
  diskSizeMiB?: number;
  /** Enables `Lab.setClock` for the services that `Lab.spawn` starts. */
  movableClocks?: boolean;
}

export interface DelayOptions {
  /** The maximum random delay that is added. Defaults to 0. */
  jitterMs?: number;
  /** The percentage of frames that are duplicated. Defaults to 0. */
  duplicatePercent?: number;
}

const maxHosts = 200;
const maxDelayMs = 10_000;

/** Returns the state of a new lab in `dir`, with all hosts off. Throws if the options are invalid. */
export function initialLabState(dir: string, options: LabOptions): LabState {
  const nonWitnesses = options.nodes + (options.workers ?? 0);
  const count = nonWitnesses + (options.witnesses ?? 0);
  if (options.nodes < 1 || count > maxHosts)
    throw new Error(`a lab must have 1 to ${maxHosts} nodes, not ${count}`);
  const subnet = options.subnet ?? "10.66.0.0/24";
  if (!/^(\d+\.){3}0\/24$/.test(subnet)) throw new Error(`the lab's subnet must be a /24, not ${subnet}`);
  const base = subnet.slice(0, subnet.lastIndexOf("."));
  const [first = "IPv4", second] = options.families ?? [];
  const addressOf = (family: IpFamily, number: number): string =>
    family === "IPv4"
      ? `${base}.${number}`
      : canonicalAddress(`fd00:${base.replaceAll(".", ":")}::${number}`);
  const linkOf = (family: IpFamily) => ({
    subnet: `${addressOf(family, 0)}/${family === "IPv4" ? 24 : 64}`,
    machineAddress: addressOf(family, 1),
  });
  const state: LabState = {
    version: 1,
    id: createHash("sha256").update(dir).digest("hex").slice(0, 6),
    dir,
    ...linkOf(first),
    ...(second && { second: linkOf(second) }),
    hosts: [],
    faults: { cuts: [], loss: {}, delay: {} },
    madePaths: [],
    ...(options.delayMs === undefined ? {} : { userSwitch: true }),
    ...(options.diskSizeMiB === undefined ? {} : { diskSizeMiB: options.diskSizeMiB }),
    ...(options.movableClocks === true ? { movableClocks: true } : {}),
  };
  for (let position = 0; position < count; position++) {
    const role = position < options.nodes ? "control-plane" : position < nonWitnesses ? "worker" : "witness";
    state.hosts.push(nextHost(state, role));
  }
  if (options.delayMs !== undefined && options.delayMs > 0) {
    for (const { name } of state.hosts) state.faults.delay![name] = delayOf(options.delayMs);
  }
  return state;
}

/** Returns the host that follows the lab's last one. */
export function nextHost(lab: LabState, role: HostState["role"]): HostState {
  const index = lab.hosts.length + 1;
  if (index > maxHosts) throw new Error(`a lab must have 1 to ${maxHosts} nodes, not ${index}`);
  const addressIn = (link: { machineAddress: string }) =>
    link.machineAddress.replace(/1$/, String(10 + index));
  return {
    name: `n${index}`,
    index,
    address: addressIn(lab),
    ...(lab.second && { secondAddress: addressIn(lab.second) }),
    role,
    paused: false,
    services: {},
  };
}

export function delayOf(ms: number, { jitterMs = 0, duplicatePercent = 0 }: DelayOptions = {}): RelayDelay {
  if (!(ms >= 0 && ms <= maxDelayMs) || !(jitterMs >= 0 && jitterMs <= maxDelayMs))
    throw new Error(`delay and jitter must be between 0 and ${maxDelayMs} ms, not ${ms} and ${jitterMs}`);
  if (!(duplicatePercent >= 0 && duplicatePercent <= 100))
    throw new Error(`duplication must be between 0 and 100 percent, not ${duplicatePercent}`);
  return { ms, jitterMs, duplicatePercent };
}
