/**
 * Starts the WireGuard mesh that encrypts traffic between nodes, before this node sends any other traffic. This file is
 * loaded only if the cluster uses WireGuard. A node authenticates with its kubelet ("agent") or API server certificate.
 * A witness, which runs only a datastore member, has neither and uses its datastore ("peer") certificate.
 */
import { splitHostPort } from "#lib/base/host-port.ts";
import { systemClock as clock } from "#lib/async/system-clock.ts";
import { readNodeSettings } from "#cluster/state/node-settings.ts";
import { servedCrossCertificates } from "#cluster/pki/authorities.ts";
import { readAuthorities } from "#cluster/pki/key-state.ts";
import { ensureNodePki, readCredentials } from "#cluster/pki/pki.ts";
import { wildcardAddress, splitCidrs } from "#kube/kinds/ip-families.ts";
import { startMesh } from "#network/wireguard/mesh.ts";
import type { Mesh } from "#network/wireguard/mesh.ts";
import type { NodeContext } from "./context.ts";

export async function startNodeMesh({ dataDir, identity, lifecycle, logger }: NodeContext): Promise<Mesh> {
  const { name, role, address, secondAddress, settings, endpoints } = identity;
  if (role === "control-plane") await ensureNodePki(dataDir, identity, clock.nowMs());
  const { "wireguard-endpoint": endpoint, mtu } = readNodeSettings(dataDir);
  const mesh = await startMesh({
    dataDir,
    self: { name, role, addresses: [address].concat(secondAddress ?? []), ...(endpoint && { endpoint }) },
    joinHost: endpoints[0] && splitHostPort(endpoints[0]).host,
    underlayMtu: mtu,
    blocks: [settings.clusterCidr, settings.serviceCidr].flatMap(splitCidrs),
    listenHost: wildcardAddress(settings.serviceCidr),
    clientCredentials: () => readCredentials(dataDir, role === "witness" ? "peer" : "agent"),
    serverCredentials: (serverRole) =>
      readCredentials(dataDir, serverRole === "witness" ? "peer" : "api-server"),
    apiPort: identity.ports.api,
    relayCredentials() {
      const { cert, key } = readCredentials(dataDir, "api-server");
      return { cert: cert + servedCrossCertificates(readAuthorities(dataDir)), key };
    },
    clock,
    logger,
  });
  return lifecycle.add("WireGuard", mesh);
}
