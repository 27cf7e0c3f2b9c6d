/**
 * Starts one container: pulls its image, builds its environment and mounts, then creates and starts it. Events and
 * reasons match upstream. Failures are thrown as StartError and become the container's waiting reason.
 */
import { errorMessage, ignoreErrorCodes } from "#lib/base/errors.ts";
import { flushPath } from "#lib/host/flush.ts";
import type { AgentContext } from "./context.ts";
import { containerConfig } from "./cri/container-config.ts";
import type { ContainerConfig, IdMapping, SandboxConfig } from "./cri/messages.ts";
import { errorDetails } from "#lib/grpc/errors.ts";
import { isUnavailable } from "./cri/runtime-client.ts";
import { hugePagesFor } from "./hardware/huge-pages.ts";
import { ImageError } from "./image-puller.ts";
import type { ImageRequest } from "./image-puller.ts";
import { linkContainerLog, prepareContainerLog } from "./log-directories.ts";
import { thermalThrottlePaths } from "./node/machine.ts";
import { criDirectory } from "./paths.ts";
import { containerFieldPath, imageVolumesOf } from "./plan/containers.ts";
import { ContainerConfigError, containerEnvironment } from "./plan/environment.ts";
import { containerLimits, oomScoreAdjustment } from "./plan/resources.ts";
import { handlerSupports } from "./plan/runtime-capabilities.ts";
import { latestInstance } from "./plan/runtime-view.ts";
import type { PodView } from "./plan/runtime-view.ts";
import { containerSecurity, imageUserOf } from "./plan/security.ts";
import { isStatic } from "./plan/static-pod.ts";
import type { StartStep } from "./plan/sync-plan.ts";
import { waitingForFencing } from "./plan/sync-plan.ts";
import { recordPodEvent } from "./pod/events.ts";
import type { Pod } from "./types.ts";
import { containerMounts, volumeDevices } from "./volumes/container-mounts.ts";
import { readEnvFiles } from "./volumes/env-files.ts";

/** The container cannot be started now. The reason and message appear in the pod's status. */
export class StartError extends Error {
  override name = "StartError";
  readonly reason: string;
  readonly retryAfterMs: number;

  constructor(reason: string, message: string, retryAfterMs: number) {
    super(message);
    this.reason = reason;
    this.retryAfterMs = retryAfterMs;
  }
}

export interface StartInput {
  pod: Pod;
  step: StartStep;
  sandboxId: string;
  sandboxConfig: SandboxConfig;
  /** The handler of the pod's RuntimeClass. */
  handler: string;
  /** The ID mapping of the pod's user namespace, if any. */
  ids: IdMapping | undefined;
  podIps: readonly string[];
  volumes: ReadonlyMap<string, string>;
  /** The CFS period of the pod's CPU quotas. */
  cpuPeriodUs: number;
  view: PodView;
  signal: AbortSignal;
}

const retryMs = 5_000;
/** Found once, because the scan of sysfs blocks the event loop. */
let hardwarePaths: string[] | undefined;

/** Returns the ID of the started container. Rejects with StartError. */
export async function startContainer(context: AgentContext, input: StartInput): Promise<string> {
  const { pod, step } = input;
  const event = (type: "Normal" | "Warning", reason: string, message: string) =>
    recordPodEvent(context, pod, type, reason, message, containerFieldPath(step));
  const image = await ensureImage(context, input, step.container, event);
  const prepare = async () => {
    for (const { name, image: source } of imageVolumesOf(pod.spec, step.container)) {
      const volumeImage = { image: source?.reference, imagePullPolicy: source?.pullPolicy };
      await context.volumes.images.mount(pod.metadata.uid, name, () =>
        ensureImage(context, input, volumeImage, event),
      );
    }
    const config = await buildConfig(context, input, image);
    return (await context.hardware.loaded?.addResources(pod, config)) ?? config;
  };
  const config = await prepare().catch((error: unknown) => {
    if (error instanceof StartError || input.signal.aborted) throw error;
    const text = errorMessage(error);
    event("Warning", "Failed", `Error: ${text}`);
    throw new StartError(
      error instanceof ContainerConfigError ? "CreateContainerConfigError" : "CreateContainerError",
      text,
      retryMs,
    );
  });
  const id = await context.startLimit.forContainer(async () => {
    const created = await create(context, input, config, event);
    // Nothing may be awaited between this check and the start.
    if (context.fencing?.permit(pod) === false)
      throw new StartError(waitingForFencing.reason, waitingForFencing.message, 0);
    try {
      await context.runtime.startContainer(created);
    } catch (error) {
      if (isUnavailable(error)) await context.unconfirmedStarts.record(created);
      event("Warning", "Failed", `Error: ${errorDetails(error)}`);
      throw new StartError("RunContainerError", errorDetails(error), 0);
    }
    context.hardware.loaded?.onStarted(config);
    return created;
  });
  await flushContainerStatus(context.containerdDir, id).catch((error: unknown) =>
    context.logger.warn("failed to flush a container's status", { id, error: errorDetails(error) }),
  );
  event("Normal", "Started", "Container started");
  return id;
}

type Recorder = (type: "Normal" | "Warning", reason: string, message: string) => void;

async function ensureImage(
  context: AgentContext,
  input: StartInput,
  container: ImageRequest["container"],
  event: Recorder,
) {
  const { pod } = input;
  try {
    const image = await context.images.ensure({
      pod,
      container,
      sandbox: input.sandboxConfig,
      secret: (name) => context.references.secret(pod.metadata.namespace, name),
      event,
      signal: input.signal,
    });
    context.onImageUse(image.id);
    return image;
  } catch (error) {
    if (!(error instanceof ImageError)) throw error;
    event("Warning", "Failed", `Error: ${error.reason}`);
    throw new StartError(error.reason, error.message, error.retryAfterMs);
  }
}

async function buildConfig(
  context: AgentContext,
  input: StartInput,
  image: { id: string; uid: { value: string } | null; username: string },
): Promise<ContainerConfig> {
  const { pod, step } = input;
  const { container } = step;
  const namespace = pod.metadata.namespace;
  if (!context.servicesSynced() && !isStatic(pod))
    throw new ContainerConfigError("services have not yet been read at least once, cannot construct envvars");
  const environment = containerEnvironment({
    pod,
    container,
    podIps: input.podIps,
    node: context.node(),
    services: context.services(),
    configMap: (name) => context.references.configMap(namespace, name),
    secret: (name) => context.references.secret(namespace, name),
    files: await readEnvFiles(container, input.volumes),
  });
  const target = "targetContainerName" in container ? container.targetContainerName : undefined;
  const targetId = target ? latestInstance(input.view, target)?.id : "";
  if (targetId === undefined) throw new ContainerConfigError(`unable to find target container ${target}`);
  const { volumes, ids, handler, cpuPeriodUs } = input;
  const maxCpuQuotaUs = await context.cgroups.maxCpuQuotaUs(cpuPeriodUs);
  const { seccompDefault, singleProcessOOMKill } = context.settings.current;
  const securityOptions = {
    ids,
    targetId,
    seccompDefault,
    seccompDir: context.paths.seccompProfiles,
    volumeGroups: context.volumes.groupsOf(pod),
    hardwarePaths: (hardwarePaths ??= thermalThrottlePaths()),
  };
  const security = containerSecurity(pod, container, imageUserOf(image), securityOptions);
  await context.volumes.ensureHostPaths(pod, container);
  const mounts = await containerMounts({
    pod,
    container,
    restartCount: step.restartCount,
    volumes,
    environment,
    paths: context.paths,
    hasRecursiveReadOnly: handlerSupports(context.runtime.capabilities, handler, "recursiveReadOnlyMounts"),
  });
  return containerConfig({
    pod,
    container,
    restartCount: step.restartCount,
    round: step.round,
    imageRef: image.id,
    environment,
    // ID-mapped mounts keep file ownership independent of the ID range assigned to the pod.
    mounts: mounts.map((mount) => ({ ...mount, ...(ids && { uidMappings: [ids], gidMappings: [ids] }) })),
    devices: volumeDevices({ pod, container, volumes }),
    security,
    limits: containerLimits(pod.spec, container, cpuPeriodUs, maxCpuQuotaUs),
    maxCpuQuotaUs,
    cpuPeriodUs,
    singleProcessOOMKill,
    oomScoreAdj: oomScoreAdjustment(pod, step, context.memoryCapacityBytes),
    swapLimitBytes: await context.swapLimitBytes(pod, container),
    hugepageLimits: hugePagesFor(context.hugePages, pod, container),
    cgroupVersion: context.cgroups.version,
  });
}

async function create(
  context: AgentContext,
  input: StartInput,
  config: ContainerConfig,
  event: Recorder,
): Promise<string> {
  const { pod, step } = input;
  const instance = { name: step.container.name, restartCount: step.restartCount };
  try {
    await prepareContainerLog(context.paths, pod, instance);
    const createInRuntime = () =>
      context.runtime.createContainer(input.sandboxId, config, input.sandboxConfig);
    const id = await (context.hardware.loaded?.create(config, createInRuntime) ?? createInRuntime());
    event("Normal", "Created", "Container created");
    await linkContainerLog(context.paths, pod, { ...instance, id }).catch((error: unknown) =>
      context.logger.warn("failed to create container log symlink", {
        id,
        error: errorDetails(error),
      }),
    );
    return id;
  } catch (error) {
    event("Warning", "Failed", `Error: ${errorDetails(error)}`);
    throw new StartError("CreateContainerError", errorDetails(error), retryMs);
  }
}

/**
 * containerd replaces a container's status file without flushing its directory. After a power cut, a container that was
 * running would count as never started: its restart would not be counted, and `restartPolicy: Never` would not hold.
 * Does nothing for a container that has been removed.
 */
async function flushContainerStatus(containerdDir: string, id: string): Promise<void> {
  await flushPath(criDirectory(containerdDir, "containers", id)).catch(ignoreErrorCodes("ENOENT"));
}
