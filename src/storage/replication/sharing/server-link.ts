/** Renders the `ip` commands for the veth pair between the host and the network namespace of an NFS server. Pure. */
import { familyOf, singleHostCidr } from "#kube/kinds/ip-families.ts";
import { exportDevicePrefix } from "#network/storage-ports/ports.ts";
import { gatewayIP, serverAddress } from "./routes.ts";

/** Clients derive their segment size from the loopback device, so the server's must suit any path. */
const mtu = 1280;
const macs = { host: "02:74:6e:66:73:01", server: "02:74:6e:66:73:02" };

interface LinkEnd {
  device: string;
  ip: string;
  mac: string;
}

export function hostDeviceOf(minor: number): string {
  return `${exportDevicePrefix}${minor}`;
}

export function addLinkCommand(minor: number, serverPid: number): string {
  const peer = `name eth0 address ${macs.server} mtu ${mtu} netns ${serverPid}`;
  return `link add ${hostDeviceOf(minor)} address ${macs.host} mtu ${mtu} up type veth peer ${peer}`;
}

/** Returns the commands for each end, which can be repeated. The server gets a route only to the clients. */
export function configureLinkCommands(
  nodeIP: string,
  minor: number,
  clientIPs: readonly string[],
): { server: string[]; host: string[] } {
  const host = { device: hostDeviceOf(minor), ip: gatewayIP(nodeIP), mac: macs.host };
  const server = { device: "eth0", ip: serverAddress(nodeIP, minor).ip, mac: macs.server };
  return {
    server: [
      "link set eth0 up",
      ...pointToPoint(server, host),
      `route flush via ${host.ip}`,
      ...clientIPs.map((ip) => `route replace ${ip} via ${host.ip} dev eth0`),
    ],
    host: pointToPoint(host, server),
  };
}

function pointToPoint({ device, ip }: LinkEnd, peer: LinkEnd): string[] {
  const flags = familyOf(ip) === "IPv6" ? "nodad preferred_lft 0" : "scope link";
  return [
    `addr replace ${singleHostCidr(ip)} dev ${device} ${flags}`,
    // A host firewall may allow IPv6 neighbour discovery only on the devices that it knows.
    `neigh replace ${peer.ip} lladdr ${peer.mac} dev ${device} nud permanent`,
    `route replace ${peer.ip} dev ${device}`,
  ];
}
