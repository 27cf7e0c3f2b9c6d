/**
 * Lists the built-in add-ons, the optional features that `trivet enable` turns on. On a control-plane node, it starts
 * the `AddonHost`, which runs the enabled add-ons inside this process.
 */
import { join } from "node:path";
import { ingressAddon } from "#ingress/addon.ts";
import { dashboardAddon } from "#dashboard/addon.ts";
import {
  compatibilityAddon,
  evictionAddon,
  fencingAddon,
  imageCollectionAddon,
  loadBalancerAddon,
  rebalanceAddon,
  storageAddon,
} from "#addons/manager/switch-only.ts";
import { AddonHost } from "#addons/manager/host.ts";
import { imageSharingAddon } from "#addons/manager/image-sharing.ts";
import { metricsAddon } from "#addons/metrics/metrics.ts";
import { addonRoute, addonsPath } from "#addons/manager/route.ts";
import { registryAddon } from "#addons/registry/addon.ts";
import { clusterTls } from "#cluster/pki/renewal.ts";
import { nodePaths } from "#cluster/state/paths.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import type { ApiClient } from "#kube/client/types.ts";
import { replicatedStorageAddon } from "#storage/local/replication/addon.ts";
import type { NodeApi } from "./api-server.ts";
import type { ControlPlaneContext } from "./context.ts";
import { isAlwaysReserved, isInNodePortRange, isReservedPort } from "./own-ports.ts";

const nodeIndependentAddons = [
  compatibilityAddon,
  evictionAddon,
  fencingAddon,
  imageCollectionAddon,
  imageSharingAddon(async ({ client, clock }) =>
    (await import("#node/kubelet/image-sharing/catalogue-route.ts")).catalogueRoute(client, clock),
  ),
  loadBalancerAddon,
  metricsAddon,
  rebalanceAddon,
  storageAddon,
];

/** The ingress proxy listens on all of a node's addresses, including that of its DNS server. */
const dnsPort = 53;

/** The API server must be ready. */
export function startAddons(
  node: ControlPlaneContext,
  { server: api, files, url, verifyNode }: NodeApi,
  client: ApiClient,
): AddonHost {
  const { dataDir, identity, replica, currentPki: certificates, logger } = node;
  const dashboard = dashboardAddon(async (context) =>
    (await import("./dashboard.ts")).startNodeDashboard({ ...node, api, files }, context),
  );
  const ingress = ingressAddon({
    dir: node.apiOnly ? undefined : nodePaths(dataDir).ingress,
    clusterDomain: identity.settings.clusterDomain,
    onLeadership: (callback) => replica.backend.onLeadership(callback),
    isReserved: (port) =>
      port === dnsPort ||
      (node.apiOnly ? isAlwaysReserved : isReservedPort)(identity, port) ||
      isInNodePortRange(identity, port),
  });
  const registry = registryAddon(async () => {
    const { Registry } = await import("#addons/registry/registry.ts");
    return new Registry({
      nodeName: identity.name,
      address: identity.address,
      dir: join(dataDir, "registry"),
      serverCertificates: () => clusterTls(certificates.pki, "apiServer"),
      clientCertificates: () => clusterTls(certificates.pki, "apiClient"),
      verifyNode,
      client,
      clock: systemClock,
      logger,
    });
  });
  const catalogue = [
    dashboard,
    ingress,
    registry.addon,
    replicatedStorageAddon(client),
    ...nodeIndependentAddons,
  ];
  catalogue.sort((a, b) => (a.name < b.name ? -1 : 1));
  api.addRoute(registry.route);
  const host = new AddonHost({
    catalogue,
    client,
    clock: systemClock,
    logger,
    addRoute: (route) => api.addRoute(route),
    addResources: (resources) => api.addResources(resources),
    watchCustom: async () =>
      (await import("#addons/manager/custom/watcher.ts")).watchCustomAddons(
        { client, clock: systemClock, logger },
        replica.backend,
      ),
  });
  api.addRoute({
    prefix: addonsPath,
    authorize: true,
    handler: addonRoute(host, catalogue, url),
  });
  return host;
}
