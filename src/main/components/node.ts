/**
 * Starts the components that run pods on workers and control-plane nodes: containerd, the kubelet ("agent" in
 * identifiers), the pod network with its Service proxy, and cluster DNS.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { requestForKey } from "#cluster/pki/certificates.ts";
import { Lifecycle } from "#lib/async/lifecycle.ts";
import { retryOnFullDisk } from "#lib/host/disk-space.ts";
import { Metrics } from "#lib/base/metrics.ts";
import type { HttpHandler } from "#lib/base/http.ts";
import { startAgent } from "#node/kubelet/agent.ts";
import { stopSandboxes } from "#node/kubelet/cri/stop-sandboxes.ts";
import { readHostDns } from "#node/kubelet/host-dns.ts";
import { ensureDemoImage } from "#node/kubelet/images/images.ts";
import { findOtherKubelet } from "#node/kubelet/other-kubelet.ts";
import { credentialProviderDir } from "#lib/host/paths.ts";
import { hostKubeletDir } from "#node/kubelet/paths.ts";
import { isStatic } from "#node/kubelet/plan/static-pod.ts";
import { systemClock, systemRandom } from "#lib/async/system-clock.ts";
import { verifyNodeByReview } from "#cluster/pki/certificate-review.ts";
import { readHostLayout } from "#cluster/state/host-layout.ts";
import { readNodeSettings, readRegistryLogins } from "#cluster/state/node-settings.ts";
import { writeSandboxState } from "#cluster/state/sandbox-state.ts";
import type { SandboxState } from "#cluster/state/sandbox-state.ts";
import { familiesIn, wildcardAddress } from "#kube/kinds/ip-families.ts";
import { limitBandwidth } from "#network/cni/bandwidth.ts";
import type { ReachabilityTracker } from "#network/liveness/reachability-tracker.ts";
import { type Network, startNetwork } from "#network/manager/start.ts";
import type { IssuedKeys } from "#cluster/pki/issued-keys.ts";
import { keyUseAt } from "#cluster/pki/phases.ts";
import { equalJson } from "#lib/base/json.ts";
import type { AgentOptions } from "#node/kubelet/options.ts";
import type { TlsCredentials } from "#lib/tls/credentials.ts";
import { upgradeProtocol, acceptUpgrade } from "#ops/upgrade/endpoint.ts";
import {
  applyContainerdLayout,
  prepareImages,
  startContainerRuntime,
} from "#ops/service/container-runtime.ts";
import { applyHostSettings } from "#ops/service/host-settings.ts";
import { nodePaths, imageSharingPaths } from "#cluster/state/paths.ts";
import { leaseTimes } from "#node/kubelet/lease-times.ts";
import {
  createComponentClient,
  componentMetrics,
  registerCertificateMetrics,
  withProcessMetrics,
} from "./metrics.ts";
import { isReservedPort, ownPortsOf } from "./own-ports.ts";
import type { NodePaths } from "#cluster/state/paths.ts";
import { nodeStorage } from "#storage/local/node/on-demand.ts";
import { volumeStreams } from "#storage/backup/on-demand.ts";
import type { ApiClient } from "#kube/client/types.ts";
import { kubernetesVersion } from "#lib/base/version.ts";
import { type NodeCni, prepareCni } from "#network/cni/node-cni.ts";
import type { DnsFrontend } from "#network/dns/frontend.ts";
import { recordForwarding } from "#network/kernel/sysctls.ts";
import { hostRunner } from "#network/kernel/tools.ts";
import { DnsAccess } from "#network/policy/dns-access.ts";
import { type NodeDns, startNodeDns } from "#network/dns/node-dns.ts";
import { tunnel } from "#network/wireguard/tunnel.ts";
import { startBalancerOnDemand } from "#network/load-balancer/on-demand.ts";
import type { Agent } from "#node/kubelet/agent.ts";
import type { Containerd } from "#node/kubelet/containerd/supervisor.ts";
import { VolumeLayout } from "#node/volumes/layout.ts";
import { mountFixedPaths, requireMountPoints } from "#ops/service/read-only-root.ts";
import { addonParts } from "../addons.ts";
import type { NodeContext } from "./context.ts";
import { startDnsFrontend } from "./dns-frontend.ts";

export type KubeletKeys = Pick<IssuedKeys, "tls" | "crossCertificates" | "position">;

export interface NodeComponentsOptions extends NodeContext, Pick<AgentOptions, "onAnnotations"> {
  /** Authenticates as the node ("system:node:NAME"). */
  agentTransport: HttpHandler;
  /** The transport for networking and DNS, and the name in their user agent. */
  system: { transport: HttpHandler; program: string };
  /** Has the same identity as `system`, for routes outside the Kubernetes API. */
  systemApi: HttpHandler;
  keys: KubeletKeys;
  /** Moves the transports to connections with the current keys. */
  reconnect: () => Promise<void>;
  labels: Record<string, string>;
  /**
   * If true, datastore peers detect this node's failure sooner than its Lease would, so the Lease is renewed less
   * often.
   */
  isMonitoredByPeers: boolean;
  /** Tracks which other nodes are reachable. */
  machines: ReachabilityTracker;
  /** Set if the role has started it earlier. */
  dnsFrontend?: DnsFrontend | undefined;
  /** Runs when the host shuts down, before the pods stop. */
  beforeShutdown?: () => Promise<void>;
}

const standardHealthzPort = 10_248;

export interface NodeComponents {
  /** Idempotent. Resolves when the kubelet, its connections and its pods' tokens use these keys. */
  installKeys: (keys: KubeletKeys) => Promise<void>;
  renewalFailed: () => void;
}

type PodNetwork = Pick<Network, "nodes" | "protect" | "setExtraPorts" | "allowMdns" | "close"> & {
  ready: Promise<unknown>;
};

interface ComponentContext extends NodeComponentsOptions {
  paths: NodePaths;
  cni: NodeCni;
  containerd: Containerd;
  client: ApiClient;
  dnsServiceIP: string;
  /** Undefined if an external CNI plugin enforces the policies. */
  dnsAccess: DnsAccess | undefined;
  metrics: Record<"agent" | "proxy" | "dns", Metrics>;
}

/**
 * Rejects if containerd or the kubelet fails to start, but retries while the disk is full. The network and DNS converge
 * in the background.
 */
export function startNodeComponents(options: NodeComponentsOptions): Promise<NodeComponents> {
  return retryOnFullDisk("start the kubelet", options, async () => {
    const lifecycle = new Lifecycle(options.logger);
    let components: NodeComponents | undefined;
    await lifecycle.start(async () => {
      components = await addNodeComponents({ ...options, lifecycle });
    });
    options.lifecycle.add("node components", lifecycle);
    return components!;
  });
}

async function addNodeComponents(options: NodeComponentsOptions): Promise<NodeComponents> {
  const { identity, system, lifecycle, logger } = options;
  const { settings } = identity;
  const paths = nodePaths(options.dataDir);
  const metrics = { agent: componentMetrics(), proxy: componentMetrics(), dns: new Metrics() };
  const client = createComponentClient(system.transport, system.program, metrics.proxy);
  // Running pods need DNS, so it starts before containerd and the kubelet.
  const frontend = options.dnsFrontend ?? startDnsFrontend(options);
  const { dnsServiceIP } = frontend.options;
  const { clusterCidr } = settings;
  const dnsAccess =
    settings.cni === "none"
      ? undefined
      : new DnsAccess({ clusterCidr, run: hostRunner, clock: systemClock, logger });
  const shared = { ...options, client, dnsServiceIP, dnsAccess, metrics, paths };
  const dns = lifecycle.add("DNS", startClusterDns(frontend, shared));
  recordForwarding(familiesIn(clusterCidr));
  requireMountPoints();
  await mountFixedPaths(paths.dataDir);
  const cniOptions = { paths, layout: readHostLayout(paths.dataDir), isExternal: settings.cni === "none" };
  const cni = lifecycle.add(
    "CNI",
    await prepareCni({ ...cniOptions, findOtherKubelet, clock: systemClock, logger }),
  );
  await applyHostSettings(logger);
  const containerd = lifecycle.add("containerd supervisor", await startContainerRuntime(paths, logger));
  lifecycle.add("containerd's standard paths", await applyContainerdLayout(containerd, paths, logger));
  await prepareImages(containerd, logger);
  await containerd
    .withRestarts(() => options.migrations.run("containerd"))
    .catch((error: unknown) => logger.warn("failed to migrate containerd's data", { error: String(error) }));
  const node: ComponentContext = { ...shared, cni, containerd };

  // Components stop in reverse order of registration. The networking components start after the kubelet, because they
  // use its Service watch. Their group is registered first, so that they also stop after it.
  const networking = lifecycle.group("networking");
  const networkStarted = Promise.withResolvers<PodNetwork>();
  let { tls } = options.keys;
  // During a rotation, the previous process may have stopped before it replaced all tokens.
  const { generation, phase } = options.keys.position;
  let tokenGeneration = phase === "done" ? generation : generation - 1;
  const kubelet = lifecycle.add("kubelet", await startKubelet(node, networkStarted.promise, () => tls));
  networkStarted.resolve(startPodNetwork(node, kubelet, dns));
  const network = networking.add("pod network", await networkStarted.promise);
  await dns.attach(network.nodes);
  network.ready.then(
    () => kubelet.sandboxProbe.start(),
    (error: unknown) => kubelet.sandboxProbe.reportNetworkFailure(String(error)),
  );
  const podNode = { ...node, transport: system.transport, services: kubelet.services, network };
  for (const [name, parts] of Object.entries(addonParts))
    if (parts.onNode) networking.add(`${name} add-on`, await parts.onNode(podNode));
  const isReserved = (port: number, isUdp: boolean) => isReservedPort(identity, port, isUdp);
  lifecycle.add(
    "load balancer",
    startBalancerOnDemand({ ...node, isReserved }, client, kubelet.services, network.ready),
  );

  const demo = containerd.withRestarts(() => ensureDemoImage(containerd.socket, logger));
  demo.catch((error: unknown) => logger.warn("failed to create the demo image", { error: String(error) }));
  return {
    renewalFailed: registerCertificateMetrics(metrics.agent, () => tls.cert),
    async installKeys(keys) {
      kubelet.setCredentials({ ...keys.tls, cert: keys.tls.cert + keys.crossCertificates });
      const hasChanged = !equalJson(tls, keys.tls);
      ({ tls } = keys);
      if (hasChanged) await options.reconnect();
      const { podTokens } = keyUseAt(keys.position);
      if (podTokens > tokenGeneration) await kubelet.replaceTokens();
      tokenGeneration = podTokens;
    },
  };
}

function startKubelet(
  node: ComponentContext,
  network: Promise<PodNetwork>,
  credentials: () => TlsCredentials,
): Promise<Agent> {
  const { identity, paths, containerd, dnsServiceIP, metrics, logger } = node;
  const { settings } = identity;
  const unit = process.env["TRIVET_UNIT"];
  const storage = startStorage(node);
  recordSandboxState(node, {});
  return startAgent({
    client: createComponentClient(node.agentTransport, "kubelet", metrics.agent),
    requestForKey,
    metrics: metrics.agent,
    nodeName: identity.name,
    nodeIPs:
      identity.secondAddress === undefined ? [identity.address] : [identity.address, identity.secondAddress],
    containerdSocket: containerd.socket,
    volumePlugins: storage.plugins,
    builtInDrivers: storage.drivers,
    freeDisk: storage.freeDisk,
    rediscoverRuntimes: () => containerd.restartIfOutdated(),
    dataDir: paths.agent,
    kubeletDir: hostKubeletDir,
    hasStandardLayout: readHostLayout(paths.dataDir) === "standard" && findOtherKubelet() === undefined,
    logDir: paths.podLogs,
    nodeLogDir: "/var/log",
    serving: {
      host: wildcardAddress(settings.serviceCidr),
      port: identity.ports.agent,
      cert: node.keys.tls.cert + node.keys.crossCertificates,
      key: node.keys.tls.key,
      clientCa: node.keys.tls.ca,
      verifyNode: (name, socket) => verifyNodeByReview(node.system.transport, name, socket),
      pages: {
        "/metrics": () => withProcessMetrics(metrics.agent),
        "/metrics/proxy": () => withProcessMetrics(metrics.proxy),
        "/metrics/dns": () => withProcessMetrics(metrics.dns),
      },
      ownLog: { unit, path: join(paths.dataDir, "trivet.log") },
      calls: storage.calls,
      streams: volumeStreams(storage.store, logger),
      // The kubelet's port also accepts the protocol with which `trivet upgrade` on another node upgrades this one.
      guest: { protocol: upgradeProtocol, accept: (socket) => acceptUpgrade(paths.dataDir, socket) },
    },
    imageSharing: {
      ...imageSharingPaths(paths, identity.name),
      api: node.systemApi,
      credentials,
    },
    async isPreloaded(name) {
      const { readFolderRecord } = await import("#cluster/state/folder-records.ts");
      return Object.values(readFolderRecord(paths.dataDir, "archives")).flat().includes(name);
    },
    onAnnotations: node.onAnnotations,
    mayRollBack: () => existsSync(paths.previousRelease),
    clusterDns: [dnsServiceIP],
    cni: node.cni,
    async onSandbox(pod, sandboxId, ips) {
      if (!pod.spec.hostNetwork) await (await network).protect(pod, { ips, isStatic: isStatic(pod) });
      await limitBandwidth(pod.metadata.annotations ?? {}, sandboxId);
    },
    clusterDomain: settings.clusterDomain,
    onSandboxProbe: (problem) => recordSandboxState(node, problem === undefined ? undefined : { problem }),
    fencing: node.fencing,
    settings: readHostLayout(paths.dataDir) === "standard" ? { healthzPort: standardHealthzPort } : {},
    settingsFile: readNodeSettings(paths.dataDir)["kubelet-config"],
    shutdown: {
      prepare: () => node.cni.close().then(storage.prepareShutdown).then(node.beforeShutdown),
      finish: storage.finishShutdown,
      systemd: unit ? { unit, restart: () => process.kill(process.pid, "SIGTERM") } : undefined,
    },
    staticLabels: node.labels,
    initialLabelsAndTaints: () => readNodeSettings(paths.dataDir),
    credentialProviderDir,
    registryLogins: (registry) => readRegistryLogins(paths.dataDir, registry),
    version: kubernetesVersion,
    ...(node.isMonitoredByPeers ? leaseTimes.seenByPeers : leaseTimes.alone),
    clock: systemClock,
    logger,
  });
}

/** A node must also start on a full disk. */
function recordSandboxState({ dataDir, logger }: NodeContext, state: SandboxState | undefined): void {
  try {
    writeSandboxState(dataDir, state);
  } catch (error) {
    logger.warn("failed to record the result of the test sandbox", { error: String(error) });
  }
}

function startStorage({
  identity,
  paths,
  agentTransport,
  fencing,
  lifecycle,
  logger,
}: ComponentContext): ReturnType<typeof nodeStorage> {
  const options = {
    nodeName: identity.name,
    nodeAddress: identity.address,
    failureDomain: identity.failureDomain,
    client: createComponentClient(agentTransport),
    packageDir: paths.replication,
    layout: new VolumeLayout(hostKubeletDir, paths.agent),
    fencing,
    clock: systemClock,
    logger,
  };
  const replication = async () => (await import("#storage/replication/node/hooks.ts")).nodeHooks(options);
  return lifecycle.add("local storage", nodeStorage(paths.storage, logger, replication));
}

async function startPodNetwork(node: ComponentContext, kubelet: Agent, dns: NodeDns): Promise<PodNetwork> {
  const { identity, paths, containerd, client, dnsServiceIP, metrics, logger } = node;
  const { settings } = identity;
  const { "localhost-node-ports": localhostNodePorts, mtu } = readNodeSettings(paths.dataDir);
  const start =
    settings.cni === "none"
      ? (await import("#network/manager/external-cni.ts")).startExternalCniNetwork
      : startNetwork;
  return start({
    hasExternalProxy: settings.serviceProxy === "none",
    relayDevice: settings.wireguard && tunnel.device,
    client,
    metrics: metrics.proxy,
    nodeName: identity.name,
    nodeIP: identity.address,
    secondIP: identity.secondAddress,
    underlayMtu: mtu,
    localhostNodePorts,
    clusterCidr: settings.clusterCidr,
    serviceCidr: settings.serviceCidr,
    ownServiceIPs: [dnsServiceIP],
    servedPorts: [identity.ports.agent, ...(identity.role === "worker" ? [] : [identity.ports.api])],
    ownPorts: ownPortsOf(identity, paths.dataDir, kubelet),
    onPodCIDR: ({ gatewayIP }) => dns.moveTo(gatewayIP),
    onNftablesChange: () => dns.repair(),
    onRepeatedFailure: (message) => kubelet.sandboxProbe.reportNetworkFailure(message),
    stopSandboxes: (ids) => stopSandboxes(containerd.socket, ids),
    machines: node.machines,
    dnsAccess: node.dnsAccess,
    configureCni: node.cni.configure,
    cniDataDir: paths.cniData,
    clock: systemClock,
    logger,
  });
}

function startClusterDns(
  frontend: DnsFrontend,
  {
    identity,
    client,
    dnsServiceIP,
    dnsAccess,
    metrics,
    machines: reachability,
    paths,
    logger,
  }: Omit<ComponentContext, "cni" | "containerd">,
): NodeDns {
  return startNodeDns(frontend, {
    client,
    metrics: metrics.dns,
    nodeName: identity.name,
    isWorker: identity.role === "worker",
    clusterDomain: identity.settings.clusterDomain,
    dnsServiceIP,
    upstreams: hostNameServers,
    mayForward: dnsAccess?.mayForward,
    settingsFile: paths.dnsSettings,
    hostAddress: process.env["TRIVET_LAB_MACHINE_ADDRESS"] ?? identity.address,
    hostSearches: async () => (await readHostDns()).searches,
    avoids: (ip) => reachability.avoidance.covers(ip),
    clock: systemClock,
    random: systemRandom,
    logger,
  });
}

/**
 * Lists the upstream DNS servers, with the host's stub resolver (such as systemd-resolved) first. Unlike a pod, this
 * process can reach it on loopback, and only the stub knows which names belong to a VPN.
 */
async function hostNameServers(): Promise<string[]> {
  const { servers, stubUpstreams: behindStub = [] } = await readHostDns();
  return [...servers, ...behindStub];
}
