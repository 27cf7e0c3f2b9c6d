/** The ports that a node keeps for itself: neither a Service nor a Gateway may take one while its owner is down. */
import { defaultEtcdApiPort } from "#cluster/identity.ts";
import type { NodeIdentity } from "#cluster/identity.ts";
import { overlay } from "#network/compile-overlay.ts";
import { healthPort } from "#network/proxy.ts";
import { tunnel } from "#wireguard/tunnel.ts";

const sshPort = 22;

export function nodePortsOf({ settings }: NodeIdentity): { first: number; last: number } {
  const [first = 30000, last = 32767] = settings.nodePortRange.split("-").map(Number);
  return { first, last };
}

export function needsPort(identity: NodeIdentity, port: number, isUdp = false): boolean {
  const { ports, settings } = identity;
  const { first, last } = nodePortsOf(identity);
  const own = isUdp
    ? [overlay.port]
    : [sshPort, healthPort, ports.api, ports.peer, ports.agent, settings.etcdApiPort ?? defaultEtcdApiPort];
  if (settings.wireguard) own.push(tunnel.port);
  return own.includes(port) || (first <= port && port <= last);
}
