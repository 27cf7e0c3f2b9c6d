/** Trivet's kubelet (called "agent" in identifiers). Wires its components together, and starts and stops them. */
import { lastValidFileName, taintsOf } from "#node/config/settings.ts";
import { kubernetesVersion } from "#lib/base/version.ts";
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { cgroupProblem } from "#lib/host/cgroups.ts";
import type { TlsCredentials } from "#lib/tls/credentials.ts";
import { createInformer } from "#kube/client/informer.ts";
import type { IndexedInformer } from "#kube/client/informer.ts";
import type { Informer } from "#kube/client/types.ts";
import { PluginRegistry } from "#node/plugin-registry/registry.ts";
import type { NodeStatus } from "#kube/kinds/types/core-v1.d.ts";
import { pods, services } from "#kube/kinds/resources.ts";
import type { AgentContext } from "./context.ts";
import { awaitRuntime } from "./cri/await-runtime.ts";
import { undoInterruptedStarts } from "./cri/interrupted-starts.ts";
import type { ImageSharing } from "./image-sharing/sharing.ts";
import { linkAdoptedLogs } from "./log-directories.ts";
import { readMachine, readMemory } from "./node/machine.ts";
import type { Machine } from "./node/machine.ts";
import { Registration } from "./node/registration.ts";
import { SandboxProbe } from "./node/sandbox-probe.ts";
import { readNodeStatus } from "./node/status-reader.ts";
import { AgentPaths } from "./paths.ts";
import type { PodRequests } from "./plan/admission.ts";
import { allocatableOf, validateAllocatable } from "./plan/allocatable.ts";
import { isNodeReady, wellKnownLabels } from "./plan/node-status.ts";
import { stopWithin } from "./pod/fencing.ts";
import { PodWorkers } from "./pod/workers.ts";
import { PodSyncGate } from "./pod-sync-gate.ts";
import { nodeEvents } from "./plan/node-events.ts";
import type { NodeEvent } from "./plan/node-events.ts";
import { startStaticPods } from "./static/loader.ts";
import { Shutdown } from "./shutdown/shutdown.ts";
import { serveHealthPort } from "./stream/health.ts";
import { startAgentServer } from "./stream/server.ts";
import type { AgentServer } from "./stream/server.ts";
import { StorageReader } from "./stats/storage.ts";
import type { Pod, Service } from "./types.ts";
import { PressureManager } from "./pressure/pressure-manager.ts";
import type { AgentOptions } from "./options.ts";
import { composeContext, createCore } from "./compose-context.ts";
import type { AgentCore } from "./compose-context.ts";

export interface Agent {
  /** True if the node is registered and was Ready at the last status check. */
  readonly ready: boolean;
  /** The port of the kubelet API, or 0 if the API is not served. */
  readonly port: number;
  /** The Service informer, which other node components share. */
  readonly services: Informer;
  readonly sandboxProbe: Pick<SandboxProbe, "start" | "reportNetworkFailure">;
  /** Returns this node's pods with their latest local status. */
  pods(): Pod[];
  /** See `AgentServer.setCredentials`. */
  setCredentials(credentials: TlsCredentials): void;
  /** Gives all pods new ServiceAccount tokens, in bounded time. Rejects if the API is unavailable. */
  replaceTokens(): Promise<void>;
  /**
   * Terminates all pods gracefully, in bounded time, before the host shuts down. Only `close` may be called afterwards.
   */
  shutDown(): Promise<void>;
  /** Stops the kubelet. Containers keep running, and the next kubelet adopts them. */
  close(): Promise<void>;
}

/** Starts the kubelet. Rejects if containerd does not respond within a minute. The API server need not be up yet. */
export async function startAgent(options: AgentOptions): Promise<Agent> {
  const paths = new AgentPaths(options.dataDir, options.logDir, options.nodeLogDir, options.kubeletDir);
  await mkdir(paths.logDir, { recursive: true, mode: 0o755 });
  await mkdir(paths.dataDir, { recursive: true });
  const agent = new NodeAgent(options, paths, await readMachine(options.dataDir));
  try {
    await agent.start();
  } catch (error) {
    await agent.close();
    throw error;
  }
  return agent;
}

class NodeAgent implements Agent {
  readonly sandboxProbe: SandboxProbe;
  #options: AgentOptions;
  #machine: Machine;
  #context: AgentContext;
  #workers: PodWorkers;
  #pods: IndexedInformer<Pod>;
  #services: IndexedInformer<Service>;
  #registration: Registration;
  #storage: StorageReader;
  /** Runs eviction, image garbage collection and log rotation. */
  #pressureManager: PressureManager;
  #shutdown: Shutdown;
  #podRequests: readonly PodRequests[] | undefined;
  #plugins: PluginRegistry;
  #server: AgentServer | undefined;
  #healthPort: { close(): Promise<void> } | undefined;
  #imageSharing: ImageSharing | undefined;
  #staticPods: { close(): Promise<void> } | undefined;
  #reloader: { isFailing: boolean; close(): void } | undefined;
  #runtimeVersion = "";
  #healthy = false;
  #weightUpdate: Promise<void> | undefined;
  #closed = false;

  constructor(options: AgentOptions, paths: AgentPaths, machine: Machine) {
    this.#options = options;
    this.#machine = machine;
    const core = createCore(options, paths, machine);
    const { client, clock, logger } = core;
    this.#pods = createInformer<Pod>({
      client,
      resource: pods,
      fieldSelector: `spec.nodeName=${options.nodeName}`,
      clock,
      logger,
    });
    this.#services = createInformer<Service>({ client, resource: services, clock, logger });
    this.#registration = this.#createRegistration(core);
    const { context, imageSharing } = composeContext(core, options, {
      services: this.#services,
      workers: () => this.#workers,
      registration: this.#registration,
      pressureManager: () => this.#pressureManager,
      onSandboxFailure: () => this.sandboxProbe.recheck(),
      onRequestsChanged: (podRequests) => this.#updateQosWeights(podRequests),
    });
    const { hardware } = context;
    const { plugins } = context.volumes;
    this.#context = context;
    this.#imageSharing = imageSharing;
    this.#workers = new PodWorkers(this.#context);
    this.sandboxProbe = new SandboxProbe(context, (problem) => {
      options.onSandboxProbe?.(problem);
      this.#registration.requestStatusUpdate();
    });
    this.#plugins = new PluginRegistry({
      directory: join(paths.kubeletDir, "plugins_registry"),
      handlers: { CSIPlugin: () => plugins.csiHandler(), ...hardware.handlers },
      clock,
      logger,
    });
    this.#storage = new StorageReader(this.#context);
    this.#pressureManager = new PressureManager(this.#context, {
      intervalMs: options.pressureIntervalMs ?? 10_000,
      containerdSocket: options.containerdSocket,
      workers: this.#workers,
      storage: this.#storage,
      node: () => this.#registration.node,
      isShared: async (name) =>
        ((await this.#imageSharing?.holds(name)) || (await options.isPreloaded?.(name))) === true,
      tell: (event) => this.#recordNodeEvent(event),
      freeDisk: async (directory) => (await options.freeDisk?.(directory)) === true,
      onPressures: () => this.#registration.requestStatusUpdate(),
    });
    this.#shutdown = new Shutdown(this.#context, {
      ...options.shutdown,
      workers: this.#workers,
      node: () => this.#registration.watchedNode,
      announce: () => {
        this.#pressureManager.close();
        this.#recordNodeEvent({
          type: "Normal",
          reason: "Shutdown",
          message: "Shutdown manager detected shutdown event",
        });
        this.#registration.requestStatusUpdate();
      },
    });
  }

  #createRegistration({ client, clock, logger, machine, settings }: AgentCore): Registration {
    const options = this.#options;
    return new Registration({
      client,
      clock,
      logger,
      nodeName: options.nodeName,
      labels: { ...wellKnownLabels(options.nodeName, machine.architecture), ...options.staticLabels },
      initialLabelsAndTaints: () => {
        const { labels = {}, taints = [] } = options.initialLabelsAndTaints?.() ?? {};
        return { labels, taints: [...taints, ...taintsOf(settings.current)] };
      },
      providerId: () => settings.current.providerID,
      mayRollBack: options.mayRollBack,
      leaseDurationSeconds: options.leaseDurationSeconds,
      leaseRenewMs: options.leaseRenewMs,
      statusIntervalMs: options.statusIntervalMs ?? 10_000,
      fencing: options.fencing,
      status: (old) => this.#readStatus(old),
      onNode: (node) => {
        this.#context.volumes.plugins.observe(node);
        this.#context.hardware.observe(node);
        options.onAnnotations?.(node.metadata.annotations ?? {});
      },
      onStatus: (before, after) => {
        for (const event of nodeEvents(options.nodeName, before, after)) this.#recordNodeEvent(event);
      },
    });
  }

  get ready(): boolean {
    return this.#healthy && this.#registration.node !== undefined;
  }

  get services(): Informer {
    return this.#services;
  }

  get port(): number {
    return this.#server?.port ?? 0;
  }

  setCredentials(credentials: TlsCredentials): void {
    this.#server?.setCredentials(credentials);
  }

  async replaceTokens(): Promise<void> {
    const { replacePodTokens } = await import("./token-replacement.ts");
    await replacePodTokens(this.#context, this.#workers, this.#options.nodeName);
    // The minute in which pods reread their tokens must also cover their new certificates.
    await this.#context.volumes.whenCertificatesRenewed();
  }

  pods(): Pod[] {
    return this.#workers.pods();
  }

  async start(): Promise<void> {
    const { cache, clock, logger, volumes } = this.#context;
    await this.#watchSettings();
    await volumes.start();
    await awaitRuntime(() => this.#connectRuntime(), clock, logger);
    await undoInterruptedStarts(this.#context);
    await this.#context.hardware.start();
    await linkAdoptedLogs(this.#context.paths, cache.all()).catch((error: unknown) => {
      logger.warn("failed to create log symlinks for running pods", { error: String(error) });
    });
    const podSyncGate = new PodSyncGate(clock);
    if (this.#options.serving)
      this.#server = await startAgentServer(this.#context, this.#options.serving, {
        pods: () => this.pods(),
        whenPodsKnown: () => podSyncGate.wait(),
        images: this.#imageSharing,
        storage: this.#storage,
        containerdSocket: this.#options.containerdSocket,
        nodeName: this.#options.nodeName,
      });
    this.#healthPort = serveHealthPort(this.#context);
    this.#recordNodeEvent({ type: "Normal", reason: "Starting", message: "Starting kubelet." });
    await this.#pressureManager.enforce();
    await this.#attachFencing();
    this.#registration.start();
    this.#plugins.start();
    this.#pressureManager.start();
    this.#shutdown.syncInhibitor();
    this.#context.settings.onChange(() => {
      this.#shutdown.syncInhibitor();
      this.#registration.requestStatusUpdate();
      if (this.#podRequests) this.#updateQosWeights(this.#podRequests);
    });
    this.#staticPods = await startStaticPods(this.#context, {
      workers: this.#workers,
      pods: this.#pods,
      warn: (reason, message) => this.#recordNodeEvent({ type: "Warning", reason, message }),
    });
    void this.#workers.follow(this.#pods, await volumes.leftovers());
    void this.#pods.whenSynced().then(() => podSyncGate.markSynced());
    void this.#pods.whenSynced().then(() => this.#context.hardware.expectPublishedDrivers());
  }

  shutDown(): Promise<void> {
    return this.#shutdown.run();
  }

  async close(): Promise<void> {
    this.#closed = true;
    await this.#options.fencing?.detach(this.#shutdown.hasBegun);
    await this.#shutdown.close();
    this.#reloader?.close();
    this.#pressureManager.close();
    void this.#staticPods?.close();
    this.#pods.stop();
    this.#services.stop();
    this.#registration.close();
    this.#plugins.close();
    this.#context.volumes.close();
    const { cache, probes, references, runtime, recorder } = this.#context;
    cache.close();
    probes.close();
    references.close();
    await Promise.all([
      this.#workers.close(),
      this.sandboxProbe.close(),
      this.#context.hardware.close(),
      this.#server?.close(),
      this.#healthPort?.close(),
      this.#weightUpdate,
    ]);
    await this.#imageSharing?.close();
    await recorder.flush();
    runtime.close();
  }

  async #connectRuntime(): Promise<void> {
    const { runtime, cache } = this.#context;
    const version = await runtime.version();
    this.#runtimeVersion = `${version.runtimeName}://${version.runtimeVersion.replace(/^v/, "")}`;
    await runtime.conditions();
    await cache.start();
  }

  async #watchSettings(): Promise<void> {
    const { settingsFile: path, nodeName: node, dataDir, metrics } = this.#options;
    metrics?.gauge(
      "kubelet_node_config_error",
      "1 while the kubelet's configuration file cannot be applied.",
      () => (this.#reloader?.isFailing ? 1 : 0),
    );
    if (path === undefined) return;
    const { settings, clock, logger } = this.#context;
    const { watchSettings } = await import("#node/config/watch-settings.ts");
    const { validateManagerPolicies } = await import("./hardware/requirements.ts");
    this.#reloader = await watchSettings(settings, {
      path,
      lastValidPath: join(dataDir, lastValidFileName),
      clock,
      logger,
      node,
      onEvent: (type, reason, message) => this.#recordNodeEvent({ type, reason, message }),
      check: (desired) => {
        validateAllocatable(this.#machine, desired);
        validateManagerPolicies(this.#machine, desired);
      },
    });
  }

  /** Connects fencing, which stops pods on an isolated node so that they can safely start on another. */
  async #attachFencing(): Promise<void> {
    const { client, fencing, nodeName, leaseDurationSeconds, leaseRenewMs } = this.#options;
    await fencing?.attach({
      client,
      nodeName,
      leaseDurationSeconds,
      leaseRenewMs,
      node: () => this.#registration.watchedNode,
      pods: () => (this.#workers.hasSynced ? this.pods() : undefined),
      stop: async (uid, graceSeconds) => {
        const worker = this.#workers.get(uid);
        if (worker) await stopWithin(this.#context, worker.pod, graceSeconds);
      },
      onPermit: () => this.#workers.requestSyncAll(),
    });
  }

  #updateQosWeights(podRequests: readonly PodRequests[]): void {
    const { cgroups, logger } = this.#context;
    if (this.#closed) return;
    this.#podRequests = podRequests;
    this.#weightUpdate = cgroups
      .setQosWeights(this.#context.node().allocatable.cpu, podRequests)
      .catch((error: unknown) => {
        logger.warn("failed to set the CPU weights of the QoS cgroups", { error: String(error) });
      });
  }

  /** Like upstream, uses the node's name as its UID, because "kubectl describe node" looks up events by that value. */
  #recordNodeEvent({ type, reason, message }: NodeEvent): void {
    const { nodeName: name } = this.#options;
    this.#context.recorder.event({ apiVersion: "v1", kind: "Node", name, uid: name }, type, reason, message);
  }

  async #readStatus(old: NodeStatus | undefined): Promise<NodeStatus> {
    const { nodeName, nodeIPs, version } = this.#options;
    const facts = {
      nodeName,
      nodeIps: nodeIPs,
      agentPort: this.port,
      allocatable: allocatableOf(this.#machine, this.#context.settings.current),
      swapBytes: (await readMemory()).swapBytes,
      cgroupProblem: cgroupProblem(),
      sandboxProblem: this.sandboxProbe.problem,
      isShuttingDown: this.#shutdown.hasBegun,
      runtimeVersion: this.#runtimeVersion,
      version: version ?? kubernetesVersion,
      ...this.#machine,
    };
    const status = await readNodeStatus(this.#context, facts, await this.#pressureManager.conditions(), old);
    this.#healthy = isNodeReady(status);
    return status;
  }
}
