/**
 * Simulates the leader's TCP probes of a kubelet or a pod. This is part of the node failure simulation, in which a site
 * is one cluster and a machine is one of its hosts.
 */

import { crc32 } from "node:zlib";
import type { PortProbeResult } from "#control-plane/controllers/controller.ts";
import { hostIp } from "#lab/hollow/plan.ts";
import type { Machine } from "./machine.ts";
import type { SiteContext } from "./site-context.ts";

const timeoutMs = 1500;

export function podIp(machine: Machine, uid: string): string {
  const number = crc32(uid);
  return `10.${100 + machine.index}.${(number >> 8) & 255}.${number & 255}`;
}

/** Probes `address`. "accepted" means that the TCP handshake completed, but no process responded in time. */
export function connect(
  { machines, network }: SiteContext,
  from: Machine,
  address: string,
): { answer: PortProbeResult; afterMs: number } {
  const host = machines.find((each) => hostIp(each.index) === address);
  const to = host ?? machines.find((each) => each.running.keys().some((uid) => podIp(each, uid) === address));
  // The timeout allows for one retransmission of the SYN.
  if (to === undefined || !(network.ping(from, to) || network.ping(from, to)))
    return { answer: "unreachable", afterMs: timeoutMs };
  if (host !== undefined && host.process?.hasAgent !== true) return { answer: "refused", afterMs: 1 };
  const afterMs =
    host?.isServing === false ? Infinity : network.delayMs(from, to) + network.delayMs(to, from);
  return afterMs < timeoutMs ? { answer: "answered", afterMs } : { answer: "accepted", afterMs: timeoutMs };
}
