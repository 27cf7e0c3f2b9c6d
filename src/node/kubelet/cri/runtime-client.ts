/**
 * A thin, typed client for CRI v1 and a few containerd services on the runtime's Unix socket. Calls other than pulls
 * have a deadline. None is retried, except that a removal is repeated after deleting a leaked task that blocked it.
 */
import { randomUUID } from "node:crypto";
import { join } from "node:path";
import * as v from "valibot";
import { defaultSettings } from "#node/config/settings.ts";
import { methodOf, unixChannel } from "#lib/grpc/channel.ts";
import type { CallOptions, GrpcChannel, ServiceName } from "#lib/grpc/channel.ts";
import { errorDetails, grpcCodeOf } from "#lib/grpc/errors.ts";
import { parseJson } from "#lib/base/validate.ts";
import { noCapabilities } from "../plan/runtime-capabilities.ts";
import type { RuntimeCapabilities } from "../plan/runtime-capabilities.ts";
import type { AgentMeter } from "../stats/meter.ts";
import type { Snapshotter } from "../containerd/snapshotter.ts";
import { withoutImageUsage } from "./copied-layers.ts";
import type { SnapshotUsage } from "./copied-layers.ts";
import { isExecExit } from "./task-events.ts";
import type { Envelope } from "./task-events.ts";
import type {
  ContainerConfig,
  ContainerStats,
  ImageAuth,
  LinuxResources,
  RuntimeCondition,
  RuntimeContainer,
  RuntimeContainerStatus,
  RuntimeImage,
  Sandbox,
  SandboxConfig,
  SandboxStatus,
  SnapshotMount,
} from "./messages.ts";

/** containerd's verbose status of an image. */
const imageInfoSchema = v.object({
  chainID: v.exactOptional(v.string()),
  imageSpec: v.nullish(v.object({ rootfs: v.object({ diff_ids: v.nullish(v.array(v.string())) }) })),
});

const criFile = join(import.meta.dirname, "cri.proto");
const runtime = { file: criFile, name: "runtime.v1.RuntimeService" };
const images = { file: criFile, name: "runtime.v1.ImageService" };

export class RuntimeClient {
  /** The features that the runtime reported in the last call to `conditions`. */
  capabilities: RuntimeCapabilities = noCapabilities;
  wasNetworkReady = false;
  readonly socketPath: string;
  readonly channel: GrpcChannel;
  readonly #meter: AgentMeter | undefined;
  #snapshotter: Snapshotter | undefined;
  readonly #deadlineMs: () => number;

  /**
   * @param socketPath containerd's socket. The client connects on the first call.
   * @param deadlineMs returns the default timeout of a call.
   */
  constructor(
    socketPath: string,
    meter?: AgentMeter,
    deadlineMs = () => defaultSettings.runtimeRequestTimeout,
  ) {
    this.#deadlineMs = deadlineMs;
    this.socketPath = socketPath;
    this.channel = unixChannel(socketPath);
    this.#meter = meter;
  }

  version(): Promise<{ runtimeName: string; runtimeVersion: string; runtimeApiVersion: string }> {
    return this.#call(runtime, "Version", { version: "v1" }, 5_000);
  }

  /** Returns RuntimeReady, NetworkReady and any runtime-specific conditions. */
  async conditions(): Promise<RuntimeCondition[]> {
    type Status = RuntimeCapabilities & { status: { conditions: RuntimeCondition[] } | null };
    const { status, runtimeHandlers, features } = await this.#call<Status>(
      runtime,
      "Status",
      { verbose: false },
      5_000,
    );
    const conditions = status?.conditions ?? [];
    this.capabilities = { runtimeHandlers, features };
    this.wasNetworkReady = conditions.some((each) => each.type === "NetworkReady" && each.status);
    return conditions;
  }

  async runSandbox(config: SandboxConfig, runtimeHandler = ""): Promise<string> {
    const response = await this.#call<{ podSandboxId: string }>(
      runtime,
      "RunPodSandbox",
      { config, runtimeHandler },
      // Like upstream, double the timeout, because this call also waits for the CNI plugin.
      2 * this.#deadlineMs(),
    );
    return response.podSandboxId;
  }

  async stopSandbox(podSandboxId: string): Promise<void> {
    await this.#call(runtime, "StopPodSandbox", { podSandboxId });
  }

  async removeSandbox(podSandboxId: string): Promise<void> {
    await this.#remove(podSandboxId, "RemovePodSandbox", { podSandboxId });
  }

  /** Returns undefined if the sandbox does not exist. */
  async sandboxStatus(podSandboxId: string): Promise<SandboxStatus | undefined> {
    const response = await ignoreNotFound(
      this.#call<{ status: SandboxStatus }>(runtime, "PodSandboxStatus", { podSandboxId }),
    );
    return response?.status;
  }

  /** Returns containerd's verbose status, as JSON whose layout depends on containerd's version. */
  async sandboxInfo(podSandboxId: string): Promise<string | undefined> {
    const response = await ignoreNotFound(
      this.#call<{ info: { info?: string } }>(runtime, "PodSandboxStatus", { podSandboxId, verbose: true }),
    );
    return response?.info.info;
  }

  async listSandboxes(labels: Record<string, string> = {}): Promise<Sandbox[]> {
    const response = await this.#call<{ items: Sandbox[] }>(runtime, "ListPodSandbox", {
      filter: { labelSelector: labels },
    });
    return response.items;
  }

  async createContainer(
    podSandboxId: string,
    config: ContainerConfig,
    sandboxConfig: SandboxConfig,
  ): Promise<string> {
    const response = await this.#call<{ containerId: string }>(runtime, "CreateContainer", {
      podSandboxId,
      config,
      sandboxConfig,
    });
    return response.containerId;
  }

  async startContainer(containerId: string): Promise<void> {
    await this.#call(runtime, "StartContainer", { containerId });
  }

  /** Omitted resources are left unchanged. */
  async updateContainer(containerId: string, linux: LinuxResources): Promise<void> {
    await ignoreNotFound(this.#call(runtime, "UpdateContainerResources", { containerId, linux }));
  }

  async updateSandbox(
    podSandboxId: string,
    resources: Pick<SandboxConfig["linux"], "overhead" | "resources">,
  ): Promise<void> {
    await this.#call(runtime, "UpdatePodSandboxResources", { podSandboxId, ...resources });
  }

  /** Sends SIGTERM, then SIGKILL after the timeout. Resolves when the container has stopped. */
  async stopContainer(containerId: string, timeoutSeconds: number): Promise<void> {
    await ignoreNotFound(
      this.#call(
        runtime,
        "StopContainer",
        { containerId, timeout: timeoutSeconds },
        this.#deadlineMs() + timeoutSeconds * 1000,
      ),
    );
  }

  async removeContainer(containerId: string): Promise<void> {
    await this.#remove(containerId, "RemoveContainer", { containerId });
  }

  async listContainers(labels: Record<string, string> = {}): Promise<RuntimeContainer[]> {
    const response = await this.#call<{ containers: RuntimeContainer[] }>(runtime, "ListContainers", {
      filter: { labelSelector: labels },
    });
    return response.containers;
  }

  /** Returns undefined if the container does not exist. */
  async containerStatus(containerId: string): Promise<RuntimeContainerStatus | undefined> {
    const response = await ignoreNotFound(
      this.#call<{ status: RuntimeContainerStatus }>(runtime, "ContainerStatus", { containerId }),
    );
    return response?.status;
  }

  /** Like `sandboxInfo`. Returns undefined unless the container is running. */
  async runningContainerInfo(containerId: string): Promise<string | undefined> {
    type Response = { status: RuntimeContainerStatus; info: { info?: string } };
    const response = await ignoreNotFound(
      this.#call<Response>(runtime, "ContainerStatus", { containerId, verbose: true }),
    );
    return response?.status.state === "CONTAINER_RUNNING" ? response.info.info : undefined;
  }

  /** A timeout of 0 selects the default. */
  async checkpointContainer(containerId: string, location: string, timeoutSeconds: number): Promise<void> {
    const timeout = timeoutSeconds || Math.ceil(this.#deadlineMs() / 1000);
    await this.#call(runtime, "CheckpointContainer", { containerId, location, timeout }, timeout * 1000);
  }

  async reopenLog(containerId: string): Promise<void> {
    await this.#call(runtime, "ReopenContainerLog", { containerId });
  }

  /**
   * Rejects with gRPC code DeadlineExceeded if the command times out. If `signal` is given, it replaces the call's
   * deadline.
   */
  execSync(
    containerId: string,
    command: readonly string[],
    timeoutSeconds: number,
    signal?: AbortSignal,
  ): Promise<{ stdout: Buffer; stderr: Buffer; exitCode: number }> {
    const limitMs = timeoutSeconds > 0 ? timeoutSeconds * 1000 + 2_000 : this.#deadlineMs();
    return this.#call(
      runtime,
      "ExecSync",
      { containerId, cmd: command, timeout: timeoutSeconds },
      signal ?? limitMs,
    );
  }

  /** Returns the URL of a one-time streaming session. */
  async exec(request: {
    containerId: string;
    cmd: string[];
    tty: boolean;
    stdin: boolean;
    stdout: boolean;
    stderr: boolean;
  }): Promise<string> {
    return (await this.#call<{ url: string }>(runtime, "Exec", request)).url;
  }

  async attach(request: {
    containerId: string;
    tty: boolean;
    stdin: boolean;
    stdout: boolean;
    stderr: boolean;
  }): Promise<string> {
    return (await this.#call<{ url: string }>(runtime, "Attach", request)).url;
  }

  async portForward(podSandboxId: string, ports: number[]): Promise<string> {
    return (await this.#call<{ url: string }>(runtime, "PortForward", { podSandboxId, port: ports })).url;
  }

  async containerStats(): Promise<ContainerStats[]> {
    const response = await this.#call<{ stats: ContainerStats[] }>(runtime, "ListContainerStats", {
      filter: {},
    });
    if ((await this.snapshotter()) !== "native") return response.stats;
    return withoutImageUsage(response.stats, (id) => ignoreNotFound(this.#parentUsage(id)));
  }

  async listImages(): Promise<RuntimeImage[]> {
    return (await this.#call<{ images: RuntimeImage[] }>(images, "ListImages", {})).images;
  }

  /** Returns undefined if the image is not on this node. */
  async imageStatus(name: string): Promise<RuntimeImage | undefined> {
    // containerd would treat a name such as "db" as a prefix of an image ID.
    const image = /^[0-9a-f]{1,11}$/.test(name) ? `${name}:latest` : name;
    const response = await ignoreNotFound(
      this.#call<{ image: RuntimeImage | null }>(images, "ImageStatus", { image: { image } }),
    );
    return response?.image ?? undefined;
  }

  /** The digests of the image's uncompressed layers, the lowest first. Empty if the image is not on this node. */
  async imageDiffIds(image: string): Promise<string[]> {
    return (await this.#imageInfo(image)).imageSpec?.rootfs.diff_ids ?? [];
  }

  /** Returns the reference of the pulled image. containerd adds all that it fetches to `lease`. */
  async pullImage(
    image: string,
    auth: ImageAuth | undefined,
    sandboxConfig: SandboxConfig | undefined,
    { signal, lease }: { signal?: AbortSignal; lease?: string } = {},
  ): Promise<string> {
    signal?.throwIfAborted();
    const request = {
      image: { image },
      ...(auth ? { auth } : {}),
      ...(sandboxConfig ? { sandboxConfig } : {}),
    };
    const options = { metadata: inCriNamespace(lease), signal };
    return (await this.#callWith<{ imageRef: string }>(images, "PullImage", request, options)).imageRef;
  }

  async removeImage(image: string): Promise<void> {
    await this.#call(images, "RemoveImage", { image: { image } });
  }

  /**
   * Creates a read-only snapshot of the image. Its files remain until `removeSnapshot`, even if the image is removed.
   */
  async viewImage(key: string, image: string): Promise<SnapshotMount[]> {
    const { chainID } = await this.#imageInfo(image);
    if (chainID === undefined) throw new Error(`image ${JSON.stringify(image)} is not present`);
    const labels = { "containerd.io/gc.root": "trivet" };
    return (await this.#callSnapshots("View", { key, parent: chainID, labels })).mounts;
  }

  /** Returns undefined if the snapshot does not exist. */
  async snapshotMounts(key: string): Promise<SnapshotMount[] | undefined> {
    return (await ignoreNotFound(this.#callSnapshots("Mounts", { key })))?.mounts;
  }

  /** Lists the rootfs snapshots of sandboxes and containers. Each is named after its owner's ID. */
  async containerSnapshots(): Promise<{ id: string; createdAtMs: number }[]> {
    type Part = { info: { name: string; createdAt: { seconds: string; nanos: number } }[] };
    const request = {
      snapshotter: await this.snapshotter(),
      filters: ['kind==active,name~="^[0-9a-f]{64}$"'],
    };
    const parts = await this.channel.collect<Part>(
      methodOf(containerdService("Snapshots"), "List"),
      request,
      {
        timeoutMs: this.#deadlineMs(),
        metadata: inCriNamespace(),
      },
    );
    return parts
      .flatMap(({ info }) => info)
      .map(({ name, createdAt: { seconds, nanos } }) => ({
        id: name,
        createdAtMs: Number(seconds) * 1000 + nanos / 1e6,
      }));
  }

  async removeSnapshot(key: string): Promise<void> {
    await ignoreNotFound(this.#callSnapshots("Remove", { key }));
  }

  /**
   * Triggers garbage collection by creating and removing an empty snapshot. Returns a directory that the collection
   * will delete.
   */
  async triggerGarbageCollection(): Promise<string> {
    const key = `trivet-garbage-${randomUUID()}`;
    const { mounts } = await this.#callSnapshots("View", { key });
    await this.removeSnapshot(key);
    return mounts[0]!.source;
  }

  /** containerd names the directory of the image filesystem after the snapshotter. */
  async snapshotter(): Promise<Snapshotter> {
    this.#snapshotter ??= (await this.imageFilesystem()).mountpoint.endsWith(".native")
      ? "native"
      : "overlayfs";
    return this.#snapshotter;
  }

  /** Returns the mount point and usage of the image filesystem. */
  async imageFilesystem(): Promise<{ mountpoint: string; usedBytes: number; inodesUsed: number }> {
    const response = await this.#call<{
      imageFilesystems: ({ fsId: { mountpoint: string } | null } & ContainerStats["writableLayer"])[];
    }>(images, "ImageFsInfo", {});
    const first = response.imageFilesystems[0];
    return {
      mountpoint: first?.fsId?.mountpoint ?? "",
      usedBytes: Number(first?.usedBytes?.value ?? 0),
      inodesUsed: Number(first?.inodesUsed?.value ?? 0),
    };
  }

  /**
   * Calls `onEvent` for each start, exit or OOM of a sandbox or container. If the stream breaks, calls `onEnd` once and
   * does not reconnect. Returns a function that cancels the watch.
   */
  watchTasks(onEvent: (isStart: boolean) => void, onEnd: () => void): () => void {
    const onTask = (envelope: Envelope) => {
      if (!isExecExit(envelope)) onEvent(envelope.topic === "/tasks/start");
    };
    return this.#watch("^/tasks/(exit|oom|start)", onTask, onEnd);
  }

  /** Like `watchTasks`, but for deletions of container records. */
  watchRemovals(onEvent: () => void, onEnd: () => void): () => void {
    return this.#watch("^/containers/delete", onEvent, onEnd);
  }

  /** Whether containerd has a record of this sandbox or container. CRI lists a sandbox only once it has started. */
  async hasRecord(id: string): Promise<boolean> {
    return (await ignoreNotFound(this.#call(containerdService("Containers"), "Get", { id }))) !== undefined;
  }

  /** Returns false if containerd has no record of the process. */
  async hasExecExited(containerId: string, execId: string): Promise<boolean> {
    const response = this.#call<{ process: { status: string } }>(containerdService("Tasks"), "Get", {
      containerId,
      execId,
    });
    return (await ignoreNotFound(response))?.process.status === "STOPPED";
  }

  /** Modifies the OCI spec of a container that has not been started. */
  async changeSpec(id: string, change: (spec: never) => void): Promise<void> {
    const { container } = await this.#call<{ container: { spec: { value: Buffer } } }>(
      containerdService("Containers"),
      "Get",
      {
        id,
      },
    );
    const spec = JSON.parse(container.spec.value.toString(), preserveLargeIntegers) as never;
    change(spec);
    container.spec.value = Buffer.from(JSON.stringify(spec));
    await this.#call(containerdService("Containers"), "Update", {
      container,
      updateMask: { paths: ["spec"] },
    });
  }

  /**
   * An interrupted start can leak a task that CRI does not track. CRI rejects the removal until that task is deleted.
   */
  async #remove(containerId: string, method: string, request: object): Promise<void> {
    try {
      await ignoreNotFound(this.#call(runtime, method, request));
    } catch (error) {
      if (grpcCodeOf(error) !== "FailedPrecondition") throw error;
      await ignoreNotFound(this.#call(containerdService("Tasks"), "Delete", { containerId }));
      await ignoreNotFound(this.#call(runtime, method, request));
    }
  }

  async #imageInfo(image: string): Promise<v.InferOutput<typeof imageInfoSchema>> {
    const request = { image: { image }, verbose: true };
    const { info } = await this.#call<{ info: { info?: string } }>(images, "ImageStatus", request);
    return parseJson(imageInfoSchema, info.info ?? "{}", `the status of image ${image}`);
  }

  #call<T>(
    service: ServiceName,
    method: string,
    request: object,
    limit: number | AbortSignal = this.#deadlineMs(),
  ): Promise<T> {
    const options = typeof limit === "number" ? { timeoutMs: limit } : { signal: limit };
    return this.#callWith(service, method, request, { ...options, metadata: inCriNamespace() });
  }

  /** Only CRI calls have metrics. */
  #callWith<T>(service: ServiceName, method: string, request: object, options: CallOptions): Promise<T> {
    const end = service.file === criFile ? this.#meter?.runtimeCall(method) : undefined;
    const call = this.channel.call<T>(methodOf(service, method), request, options);
    call.then(
      () => end?.(false),
      () => end?.(true),
    );
    return call;
  }

  async #parentUsage(key: string): Promise<SnapshotUsage> {
    const { info } = await this.#callSnapshots<{ info: { parent: string } }>("Stat", { key });
    return this.#callSnapshots("Usage", { key: info.parent });
  }

  async #callSnapshots<T = { mounts: SnapshotMount[] }>(method: string, request: object): Promise<T> {
    const snapshotter = await this.snapshotter();
    return this.#call(containerdService("Snapshots"), method, { snapshotter, ...request });
  }

  #watch(topics: string, onEvent: (envelope: Envelope) => void, onEnd: () => void): () => void {
    const method = methodOf(containerdService("Events"), "Subscribe");
    const request = { filters: [`topic~="${topics}"`] };
    return this.channel.watch(method, request, onEvent, () => onEnd(), { metadata: inCriNamespace() });
  }

  close(): void {
    this.channel.close();
  }
}

/** Names one of containerd's own services, such as "Snapshots". */
export function containerdService(name: string): ServiceName {
  const area = name.toLowerCase();
  return {
    file: join(import.meta.dirname, `containerd-${area}.proto`),
    name: `containerd.services.${area}.v1.${name}`,
  };
}

export function isNotFound(error: unknown): boolean {
  return grpcCodeOf(error) === "NotFound";
}

/** True if the runtime is down, or is listening but has not yet recovered its containers. */
export function isUnavailable(error: unknown): boolean {
  return grpcCodeOf(error) === "Unavailable" || errorDetails(error) === "server is not initialized yet";
}

export function isDeadlineExceeded(error: unknown): boolean {
  return grpcCodeOf(error) === "DeadlineExceeded";
}

/** A JSON reviver that preserves 64-bit integers, which occur in limits and seccomp masks. */
function preserveLargeIntegers(_: string, value: unknown, context?: { source: string }): unknown {
  if (!Number.isInteger(value) || Number.isSafeInteger(value)) return value;
  return (JSON as unknown as { rawJSON(text: string): unknown }).rawJSON(context!.source);
}

export function inCriNamespace(lease?: string): Record<string, string> {
  return { "containerd-namespace": "k8s.io", ...(lease !== undefined && { "containerd-lease": lease }) };
}

export async function ignoreNotFound<T>(promise: Promise<T>): Promise<T | undefined> {
  try {
    return await promise;
  } catch (error) {
    if (isNotFound(error)) return undefined;
    throw error;
  }
}
