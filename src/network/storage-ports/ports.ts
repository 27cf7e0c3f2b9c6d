/** The TCP ports, devices and addresses that a node uses for replicated volumes. */
import type { IpFamily } from "#kube/kinds/ip-families.ts";

interface PortRange {
  first: number;
  last: number;
}

/** A node listens on one of these TCP ports for each of its copies. */
export const replicationPorts: PortRange = { first: 19200, last: 19455 };
/** A node forwards one of these ports to the NFS server of each shared volume that it serves. */
export const exportPorts: PortRange = { first: 19456, last: 19711 };
/** A node mounts each shared volume from one of these ports at its own address, which it forwards to the primary. */
export const mountPorts: PortRange = { first: 19712, last: 19967 };
export const storagePorts: PortRange = { first: replicationPorts.first, last: mountPorts.last };

/** Each NFS server is behind a veth device with this prefix. Its address never leaves the node. */
export const exportDevicePrefix = "trivet-nfs";
export const exportCidrs: Readonly<Record<IpFamily, string>> = {
  IPv4: "169.254.78.0/23",
  IPv6: "fd74:7269:7665:4e46::/119",
};

export const storageGuardTable = "inet trivet-storage-ports";

export function isInRange({ first, last }: PortRange, port: number): boolean {
  return first <= port && port <= last;
}

export function formatRange({ first, last }: PortRange): `${number}-${number}` {
  return `${first}-${last}`;
}
