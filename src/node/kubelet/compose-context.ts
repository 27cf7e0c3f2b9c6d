/**
 * Builds the context that pod workers share, in two layers. The core depends only on the options. The managers for images,
 * volumes, hardware, admission and probes depend on the core, and never on the finished context.
 */
import { LiveSettings } from "#node/config/settings.ts";
import { Metrics } from "#lib/base/metrics.ts";
import { existsSync } from "node:fs";
import { dirname } from "node:path";
import { createEventRecorder } from "#kube/client/event-recorder.ts";
import type { IndexedInformer } from "#kube/client/informer.ts";
import { systemClock, systemRandom } from "#lib/async/system-clock.ts";
import { familyOf } from "#kube/kinds/ip-families.ts";
import { nodes } from "#kube/kinds/resources.ts";
import { VolumeLayout } from "#node/volumes/layout.ts";
import { PluginVolumes } from "#node/volumes/on-demand.ts";
import { Cgroups, podsCgroup } from "./cgroups.ts";
import type { AgentContext } from "./context.ts";
import { bundlesIn } from "./containerd/processes.ts";
import { UnconfirmedStarts } from "./cri/unconfirmed-starts.ts";
import { RuntimeCache } from "./cri/runtime-cache.ts";
import { RuntimeClient } from "./cri/runtime-client.ts";
import { NodeHardware } from "./hardware/node-hardware.ts";
import { readHostDns } from "./host-dns.ts";
import { ImageSharing } from "./image-sharing/sharing.ts";
import type { Machine } from "./node/machine.ts";
import type { Registration } from "./node/registration.ts";
import type { AgentPaths } from "./paths.ts";
import type { PodRequests } from "./plan/admission.ts";
import { allocatableOf } from "./plan/allocatable.ts";
import { Admission } from "./pod/admission.ts";
import { recordContainerEvent } from "./pod/events.ts";
import type { PodWorkers } from "./pod/workers.ts";
import { ProbeManager } from "./probes/probe-manager.ts";
import { createNodePuller } from "./pulls/node-puller.ts";
import { ReferenceCache } from "./references.ts";
import { StartLimit } from "./start-limit.ts";
import { AgentMeter } from "./stats/meter.ts";
import { TokenManager } from "./tokens.ts";
import type { Service } from "./types.ts";
import type { PressureManager } from "./pressure/pressure-manager.ts";
import { VolumeManager } from "./volumes/volume-manager.ts";
import type { AgentOptions } from "./options.ts";
import type { NodeFacts } from "./plan/field-ref.ts";

/**
 * Pod workers and housekeeping depend on the context, so the managers may call them only after the kubelet has started.
 */
export interface ContextOwner {
  services: IndexedInformer<Service>;
  workers(): PodWorkers;
  registration: Registration;
  pressureManager(): PressureManager;
  onSandboxFailure: () => void;
  /** Called when the resource requests of the admitted pods change. */
  onRequestsChanged(podRequests: readonly PodRequests[]): void;
}

export function createCore(options: AgentOptions, paths: AgentPaths, machine: Machine) {
  const { client, logger, nodeName, clock = systemClock } = options;
  const settings = new LiveSettings(options.settings);
  const meter = new AgentMeter(options.metrics ?? new Metrics(), clock);
  return {
    client,
    clock,
    logger,
    nodeName,
    machine,
    paths,
    hasStandardLayout: options.hasStandardLayout === true,
    settings,
    meter,
    runtime: new RuntimeClient(options.containerdSocket, meter, () => settings.current.runtimeRequestTimeout),
    recorder: createEventRecorder({ client, clock, logger, component: "kubelet", host: nodeName }),
    references: new ReferenceCache(client, clock, logger),
    tokens: new TokenManager(client, clock),
    node: () => nodeFactsOf(options, machine, settings.current),
  };
}

export type AgentCore = ReturnType<typeof createCore>;

/** Constructs the managers without starting them. */
export function composeContext(core: AgentCore, options: AgentOptions, owner: ContextOwner) {
  const { clock, logger, machine, meter, paths, runtime, settings } = core;
  const containerdDir = dirname(options.containerdSocket);
  const unconfirmedStarts = new UnconfirmedStarts(bundlesIn(containerdDir, "state"), clock);
  const primaryFamily = familyOf(options.nodeIPs[0] ?? "");
  const { images, imageSharing } = createImages(core, options, owner);
  const hardware = new NodeHardware({
    ...core,
    pods: () => owner.workers().runningPods(),
    onAmounts: () => owner.registration.requestStatusUpdate(),
    onHealth: (uid) => owner.workers().get(uid)?.report(),
    onDriver: () => owner.workers().requestSyncAll(),
  });
  const context: AgentContext = {
    ...core,
    containerdDir,
    unconfirmedStarts,
    hardware,
    images,
    cache: new RuntimeCache(runtime, paths, clock, logger, {
      meter,
      primaryFamily,
      unconfirmedStarts,
    }),
    admission: createAdmission(core, hardware, owner),
    volumes: createVolumes(core, options, owner),
    probes: new ProbeManager({
      ...core,
      random: options.random ?? systemRandom,
      onResultChange: (uid) => owner.workers().get(uid)?.onProbeResult(),
      onWarning: (pod, name, reason, message) =>
        recordContainerEvent(core, pod, name, { type: "Warning", reason, message }),
    }),
    cgroups: new Cgroups(options.cgroupParent ?? podsCgroup),
    startLimit: new StartLimit(),
    fencing: options.fencing,
    rediscoverRuntimes: options.rediscoverRuntimes,
    cni: options.cni,
    onSandbox: options.onSandbox,
    onSandboxFailure: owner.onSandboxFailure,
    hugePages: machine.hugePages,
    memoryCapacityBytes: machine.memoryBytes,
    get clusterDns() {
      const { clusterDNS = [] } = settings.current;
      return {
        servers: clusterDNS.length > 0 ? clusterDNS : options.clusterDns,
        domain: options.clusterDomain,
      };
    },
    hostDns: () => readHostDns(settings.current.resolvConf),
    onImageUse: (id) => owner.pressureManager().images.use(id),
    swapLimitBytes: (pod, container) => owner.pressureManager().swapLimitBytes(pod, container),
    services: () => owner.services.list(),
    servicesSynced: () => owner.services.synced,
  };
  return { context, imageSharing };
}

function createImages(core: AgentCore, options: AgentOptions, owner: ContextOwner) {
  const onImage = (name: string): void => {
    images.notifyImageArrived(name);
    owner.workers().imageArrived(name);
  };
  const imageSharing =
    options.imageSharing && new ImageSharing({ ...core, ...options.imageSharing, onImage });
  const images = createNodePuller(core, imageSharing, options);
  return { images, imageSharing };
}

function createVolumes(core: AgentCore, options: AgentOptions, owner: ContextOwner): VolumeManager {
  const { client, clock, logger, recorder, nodeName, meter, paths, tokens } = core;
  const plugins = new PluginVolumes({
    client,
    clock,
    logger,
    recorder,
    nodeName,
    layout: new VolumeLayout(paths.kubeletDir, paths.dataDir),
    hasSeLinux: options.hasSeLinux ?? existsSync("/sys/fs/selinux/enforce"),
    morePlugins: options.volumePlugins,
    builtInDrivers: options.builtInDrivers,
    token: (pod, request) => tokens.withExpiry(pod, request),
    meter: (operation, plugin) => meter.volumeMount(plugin, operation),
    meterCall: (driver, method) => meter.csiCall(driver, method),
    onMounted: (uid) => owner.workers().get(uid)?.requestSync(),
    onRejected: (uid, failure) => owner.workers().get(uid)?.reject(failure),
  });
  const certificates = {
    ...core,
    random: options.random ?? systemRandom,
    metrics: options.metrics ?? new Metrics(),
    requestForKey: options.requestForKey,
    services: owner.services,
    clusterDomain: options.clusterDomain,
    nodeUid: () => owner.registration.uid,
    onResponse: (uid: string) => owner.workers().get(uid)?.requestSync(),
  };
  return new VolumeManager({ ...core, plugins, certificates });
}

function createAdmission(core: AgentCore, hardware: NodeHardware, owner: ContextOwner): Admission {
  const { client, clock, machine, nodeName, runtime, settings } = core;
  return new Admission({
    clock,
    hardware,
    hasAppArmor: machine.hasAppArmor,
    get allocatable() {
      const { milliCpu, memoryBytes } = allocatableOf(machine, settings.current);
      return { cpu: milliCpu, memory: memoryBytes };
    },
    capabilities: () => ({
      hasGroupsPolicy: runtime.capabilities.features?.supplementalGroupsPolicy === true,
      unsafeSysctls: settings.current.allowedUnsafeSysctls,
    }),
    pressures: () => owner.pressureManager().pressures,
    cachedNode: () => owner.registration.node,
    readNode: () => client.get(nodes, undefined, nodeName),
    localNode: () => owner.registration.buildLocalNode(),
    preempt: (uid) => owner.workers().get(uid)?.preempt(),
    onChange: (podRequests) => owner.onRequestsChanged(podRequests),
  });
}

function nodeFactsOf(
  { nodeName, nodeIPs }: AgentOptions,
  machine: Machine,
  settings: LiveSettings["current"],
): NodeFacts {
  const { milliCpu, memoryBytes, ephemeralBytes } = allocatableOf(machine, settings);
  return {
    nodeName,
    hostIps: nodeIPs,
    allocatable: { cpu: milliCpu / 1000, memory: memoryBytes, "ephemeral-storage": ephemeralBytes },
  };
}
