/**
 * Validates the options of a new lab (a cluster of simulated hosts on one machine), and computes its hosts, names and
 * addresses. It has no side effects.
 */
import { createHash } from "node:crypto";

import { canonicalAddress } from "#kube/kinds/canonical-address.ts";
import { familyOf } from "#kube/kinds/ip-families.ts";
import type { IpFamily } from "#kube/kinds/ip-families.ts";
import type { HostState, LabState, PublishedPort, RelayDelay } from "./state.ts";

export interface LabOptions {
  /** Defaults to /var/lib/trivet-lab. */
  dir?: string;
  /** The number of control-plane nodes, which are named n1, n2 and so on. */
  nodes: number;
  /** The number of workers, which are numbered after the control-plane nodes. */
  workers?: number;
  /** The number of witnesses, which only vote in the datastore. They are numbered after the workers. */
  witnesses?: number;
  /** Must be a /24. Defaults to 10.66.0.0/24, except that `createLab` selects a free one for a named lab. */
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
  /** Lets the hosts reach the machine's networks over IPv4. */
  internet?: boolean;
  ports?: readonly PublishedPort[];
}

export interface DelayOptions {
  /** The maximum random delay that is added. Defaults to 0. */
  jitterMs?: number;
  /** The percentage of frames that are duplicated. Defaults to 0. */
  duplicatePercent?: number;
}

/** Contains the subnets of the default lab and of all named labs. */
export const labRange = "10.66.0.0/16";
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
  const [first = "IPv4", second] = options.families ?? [];
  if (options.internet === true && first !== "IPv4" && second !== "IPv4")
    throw new Error("--internet needs IPv4: add it to --ip-families");
  const linkOf = (family: IpFamily) => ({
    subnet: subnetOf(subnet, family),
    machineAddress: subnetOf(subnet, family).replace(/0?\/\d+$/, "1"),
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
    ...(options.internet === true ? { internet: true } : {}),
    ...(options.ports?.length ? { ports: requireDistinctPorts(options.ports) } : {}),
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

/** Translates an IPv4 /24 to the given family. */
export function subnetOf(subnet: string, family: IpFamily): string {
  const base = subnet.slice(0, subnet.lastIndexOf("."));
  return family === "IPv4" ? subnet : `${canonicalAddress(`fd00:${base.replaceAll(".", ":")}::`)}/64`;
}

/** Returns the addresses that slirp4netns takes in the lab's IPv4 subnet, or undefined without internet access. */
export function gatewayOf(lab: LabState): { subnet: string; router: string; nameServer: string } | undefined {
  if (lab.internet !== true) return undefined;
  const { subnet } = familyOf(lab.subnet) === "IPv4" ? lab : lab.second!;
  return { subnet, router: subnet.replace("0/24", "2"), nameServer: subnet.replace("0/24", "3") };
}

export function requireDistinctPorts(ports: readonly PublishedPort[]): PublishedPort[] {
  const repeated = ports.find(({ local }, index) => ports.findIndex((each) => each.local === local) < index);
  if (repeated !== undefined) throw new Error(`local port ${repeated.local} can be published only once`);
  return [...ports];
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
