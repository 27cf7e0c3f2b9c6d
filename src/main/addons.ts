/**
 * Names the code of each built-in add-on; `kube/contracts/addons.ts` declares them. An add-on that only switches a
 * feature of a controller or of the kubelet has no entry. Every part is imported on use, so that a command or a worker
 * loads only its own.
 */
import { join } from "node:path";
import type { AddonServer } from "#addons/manager/addon.ts";
import type { AddonCheck } from "#addons/readiness/check.ts";
import { apiChain, clusterTls } from "#cluster/pki/renewal.ts";
import { type NodePaths, nodePaths } from "#cluster/state/paths.ts";
import type { Controller } from "#control-plane/controllers/controller.ts";
import type { ApiClient, Informer } from "#kube/client/types.ts";
import type { AddonName } from "#kube/contracts/addons.ts";
import { mdnsService } from "#kube/contracts/mdns-service.ts";
import type { Component } from "#lib/async/lifecycle.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import type { HttpHandler } from "#lib/base/http.ts";
import type { ReachabilityTracker } from "#network/liveness/reachability-tracker.ts";
import type { Network } from "#network/manager/start.ts";
import type { NodeApi } from "./components/api-server.ts";
import type { ControlPlaneContext, NodeContext } from "./components/context.ts";
import { isAlwaysReserved, isInNodePortRange, isReservedPort } from "./components/own-ports.ts";
import { readNodeSettings } from "#cluster/state/node-settings.ts";

interface AddonParts {
  /** Runs on each control-plane node while the add-on is enabled. */
  server?(node: ControlPlaneContext, api: NodeApi, client: ApiClient): Promise<AddonServer>;
  /** Run on the leader, also while the add-on is disabled, so that they can clean up. */
  controllers?(): Promise<readonly Controller[]>;
  /** Runs on each node with pods, and must load its implementation only when that is needed. */
  onNode?(node: PodNode): Promise<Component>;
  /** Runs in a command. Without a check, an add-on works as soon as its server has started. */
  check?(): Promise<AddonCheck>;
}

interface PodNode extends NodeContext {
  paths: NodePaths;
  client: ApiClient;
  transport: HttpHandler;
  machines: ReachabilityTracker;
  /** The kubelet's informer. */
  services: Informer;
  network: Pick<Network, "setExtraPorts" | "allowMdns"> & { ready: Promise<unknown> };
}

/**
 * The ingress proxy listens on all of a node's addresses, including those of its DNS server. There, the node redirects
 * the first port to the second.
 */
const dnsPorts = [53, 253];
const checks = () => import("#addons/readiness/checks.ts");

export const addonParts: Partial<Record<AddonName, AddonParts>> = {
  "compatibility-classes": {
    controllers: async () => [
      (await import("#migration/compatibility/classes.ts")).compatibilityClassController,
    ],
    check: async () => (await checks()).checkCompatibilityClasses,
  },
  dashboard: {
    server: async (node, { server: api, files }) =>
      (await import("#dashboard/addon.ts")).dashboardAddon(async (context) =>
        (await import("./components/dashboard.ts")).startNodeDashboard({ ...node, api, files }, context),
      ),
  },
  devices: {
    server: async () => (await import("#addons/devices/addon.ts")).devicesAddon,
    controllers: async () => [
      (await import("#control-plane/controllers/nodes/devices-addon.ts")).devicesAddonController,
    ],
    check: async () => (await import("#addons/devices/inventory.ts")).checkDevices,
  },
  fencing: { check: async () => (await checks()).checkFencing },
  "image-sharing": {
    server: async () =>
      (await import("#addons/manager/image-sharing.ts")).imageSharingAddon(async ({ client, clock }) =>
        (await import("#node/kubelet/image-sharing/catalogue-route.ts")).catalogueRoute(client, clock),
      ),
  },
  ingress: {
    server: async ({ apiOnly, dataDir, identity, replica }) =>
      (await import("#ingress/addon.ts")).ingressAddon({
        dir: apiOnly ? undefined : nodePaths(dataDir).ingress,
        clusterDomain: identity.settings.clusterDomain,
        hasExternalProxy: identity.settings.serviceProxy === "none",
        onLeadership: (callback) => replica.backend.onLeadership(callback),
        isReserved: (port) =>
          dnsPorts.includes(port) ||
          (apiOnly ? isAlwaysReserved : isReservedPort)(identity, port) ||
          isInNodePortRange(identity, port),
      }),
    onNode: async ({ identity, paths, client, transport, machines, logger, services, network }) =>
      (await import("#ingress/node/on-demand.ts")).startIngressOnDemand(
        {
          nodeName: identity.name,
          dir: paths.ingress,
          client,
          transport,
          avoidedAddresses: machines,
          logger,
        },
        services,
        network.ready,
      ),
    check: async () => (await import("#ingress/readiness.ts")).createIngressCheck(),
  },
  mdns: {
    server: async ({ identity, replica }) => ({
      objects: [mdnsService],
      start: async (context) =>
        (await import("#addons/mdns/controller.ts")).startMdnsController({
          ...context,
          clusterDomain: identity.settings.clusterDomain,
          onLeadership: (callback) => replica.backend.onLeadership(callback),
        }),
    }),
    onNode: async ({ identity, client, services, machines, network, logger }) =>
      (await import("#network/mdns/on-demand.ts")).startMdnsOnDemand(
        {
          nodeName: identity.name,
          nodeIP: identity.address,
          clusterCidr: identity.settings.clusterCidr,
          client,
          services,
          machines,
          allowMdns: (devices) => network.allowMdns(devices),
          clock: systemClock,
          logger,
        },
        network.ready,
      ),
    check: async () => (await import("#addons/mdns/readiness.ts")).checkMdns,
  },
  metrics: {
    server: async () => (await import("#addons/metrics/metrics.ts")).metricsAddon,
    check: async () => (await checks()).checkMetrics,
  },
  "pod-certificates": {
    server: async ({ identity, replica, currentPki }) => ({
      start: async (context) =>
        (await import("#addons/pod-certificates/signer.ts")).startSigner({
          ...context,
          backend: replica.backend,
          trust: () => currentPki.pki.trust,
          onKeysChange: (callback) => currentPki.onChange(callback),
          clusterDomain: identity.settings.clusterDomain,
        }),
    }),
    check: async () => (await checks()).checkPodCertificates,
  },
  registry: {
    server: async ({ dataDir, identity, currentPki, logger }, { server, verifyNode }, client) =>
      (await import("#addons/registry/addon.ts")).registryAddon(server, {
        nodeName: identity.name,
        address: identity.address,
        dir: join(dataDir, "registry"),
        serverCertificates: () => ({
          ...clusterTls(currentPki.pki, "apiServer"),
          cert: apiChain(currentPki.pki),
        }),
        clientCertificates: () => clusterTls(currentPki.pki, "apiClient"),
        onCertificatesChange: (install) => currentPki.onChange(install),
        verifyNode,
        trustsLoopback: readNodeSettings(dataDir)["localhost-registry-push"],
        client,
        clock: systemClock,
        logger,
      }),
    onNode: async (node) =>
      (await import("#addons/registry/on-demand.ts")).startRegistryAccessOnDemand(
        node,
        node.services,
        node.network,
      ),
    check: async () => (await checks()).checkRegistry,
  },
  "replicated-storage": {
    server: async (_node, _api, client) =>
      (await import("#storage/replication/addon.ts")).replicatedStorageAddon(client),
    check: async () => (await checks()).checkReplication,
  },
  storage: {
    async controllers() {
      const { leaderHooks } = await import("#storage/replication/plan/hooks.ts");
      return (await import("#storage/local/plan/controllers.ts")).storageControllers(leaderHooks);
    },
    check: async () => (await checks()).checkStorage,
  },
};
