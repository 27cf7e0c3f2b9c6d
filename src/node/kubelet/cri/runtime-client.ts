/**
 * A thin, typed client for CRI v1 and a few containerd services on the runtime's Unix socket. Calls other than pulls
 * have a deadline. None is retried, except that a removal is repeated after deleting a leaked task that blocked it.
 */
import { randomUUID } from "node:crypto";
import { join } from "node:path";
import * as grpc from "@grpc/grpc-js";
import * as v from "valibot";
import { defaultSettings } from "#node/config/settings.ts";
import { callServerStream, callService, grpcCodeOf, formatGrpcError, openService } from "#lib/host/grpc.ts";
import type { Service } from "#lib/host/grpc.ts";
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

export class RuntimeClient {
  /** The features that the runtime reported in the last call to `conditions`. */
  capabilities: RuntimeCapabilities = noCapabilities;
  wasNetworkReady = false;
  readonly socketPath: string;
  #runtime: Service;
  #images: Service;
  #events: Service;
  #containers: Service | undefined;
  #tasks: Service | undefined;
  #snapshots: Service | undefined;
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
    this.#runtime = instrument(this.#open("cri.proto", "runtime.v1.RuntimeService"), meter);
    this.#images = instrument(this.#open("cri.proto", "runtime.v1.ImageService"), meter);
    this.#events = this.#open("containerd-events.proto", "containerd.services.events.v1.Events");
  }

  version(): Promise<{ runtimeName: string; runtimeVersion: string; runtimeApiVersion: string }> {
    return this.#call(this.#runtime, "Version", { version: "v1" }, 5_000);
  }

  /** Returns RuntimeReady, NetworkReady and any runtime-specific conditions. */
  async conditions(): Promise<RuntimeCondition[]> {
    type Status = RuntimeCapabilities & { status: { conditions: RuntimeCondition[] } | null };
    const { status, runtimeHandlers, features } = await this.#call<Status>(
      this.#runtime,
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
      this.#runtime,
      "RunPodSandbox",
      { config, runtimeHandler },
      // Like upstream, double the timeout, because this call also waits for the CNI plugin.
      2 * this.#deadlineMs(),
    );
    return response.podSandboxId;
  }

  async stopSandbox(podSandboxId: string): Promise<void> {
    await this.#call(this.#runtime, "StopPodSandbox", { podSandboxId });
  }

  async removeSandbox(podSandboxId: string): Promise<void> {
    await this.#remove(podSandboxId, "RemovePodSandbox", { podSandboxId });
  }

  /** Returns undefined if the sandbox does not exist. */
  async sandboxStatus(podSandboxId: string): Promise<SandboxStatus | undefined> {
    const response = await ignoreNotFound(
      this.#call<{ status: SandboxStatus }>(this.#runtime, "PodSandboxStatus", { podSandboxId }),
    );
    return response?.status;
  }

  async listSandboxes(labels: Record<string, string> = {}): Promise<Sandbox[]> {
    const response = await this.#call<{ items: Sandbox[] }>(this.#runtime, "ListPodSandbox", {
      filter: { labelSelector: labels },
    });
    return response.items;
  }

  async createContainer(
    podSandboxId: string,
    config: ContainerConfig,
    sandboxConfig: SandboxConfig,
  ): Promise<string> {
    const response = await this.#call<{ containerId: string }>(this.#runtime, "CreateContainer", {
      podSandboxId,
      config,
      sandboxConfig,
    });
    return response.containerId;
  }

  async startContainer(containerId: string): Promise<void> {
    await this.#call(this.#runtime, "StartContainer", { containerId });
  }

  /** Omitted resources are left unchanged. */
  async updateContainer(containerId: string, linux: LinuxResources): Promise<void> {
    await ignoreNotFound(this.#call(this.#runtime, "UpdateContainerResources", { containerId, linux }));
  }

  /** Sends SIGTERM, then SIGKILL after the timeout. Resolves when the container has stopped. */
  async stopContainer(containerId: string, timeoutSeconds: number): Promise<void> {
    await ignoreNotFound(
      this.#call(
        this.#runtime,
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
    const response = await this.#call<{ containers: RuntimeContainer[] }>(this.#runtime, "ListContainers", {
      filter: { labelSelector: labels },
    });
    return response.containers;
  }

  /** Returns undefined if the container does not exist. */
  async containerStatus(containerId: string): Promise<RuntimeContainerStatus | undefined> {
    const response = await ignoreNotFound(
      this.#call<{ status: RuntimeContainerStatus }>(this.#runtime, "ContainerStatus", { containerId }),
    );
    return response?.status;
  }

  /** A timeout of 0 selects the default. */
  async checkpointContainer(containerId: string, location: string, timeoutSeconds: number): Promise<void> {
    const timeout = timeoutSeconds || Math.ceil(this.#deadlineMs() / 1000);
    await this.#call(
      this.#runtime,
      "CheckpointContainer",
      { containerId, location, timeout },
      timeout * 1000,
    );
  }

  async reopenLog(containerId: string): Promise<void> {
    await this.#call(this.#runtime, "ReopenContainerLog", { containerId });
  }

  /**
   * Rejects with gRPC code DEADLINE_EXCEEDED if the command times out. If `signal` is given, it replaces the call's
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
      this.#runtime,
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
    return (await this.#call<{ url: string }>(this.#runtime, "Exec", request)).url;
  }

  async attach(request: {
    containerId: string;
    tty: boolean;
    stdin: boolean;
    stdout: boolean;
    stderr: boolean;
  }): Promise<string> {
    return (await this.#call<{ url: string }>(this.#runtime, "Attach", request)).url;
  }

  async portForward(podSandboxId: string, ports: number[]): Promise<string> {
    return (await this.#call<{ url: string }>(this.#runtime, "PortForward", { podSandboxId, port: ports }))
      .url;
  }

  async containerStats(): Promise<ContainerStats[]> {
    const response = await this.#call<{ stats: ContainerStats[] }>(this.#runtime, "ListContainerStats", {
      filter: {},
    });
    if ((await this.snapshotter()) !== "native") return response.stats;
    return withoutImageUsage(response.stats, (id) => ignoreNotFound(this.#parentUsage(id)));
  }

  async listImages(): Promise<RuntimeImage[]> {
    return (await this.#call<{ images: RuntimeImage[] }>(this.#images, "ListImages", {})).images;
  }

  /** Returns undefined if the image is not on this node. */
  async imageStatus(name: string): Promise<RuntimeImage | undefined> {
    // containerd would treat a name such as "db" as a prefix of an image ID.
    const image = /^[0-9a-f]{1,11}$/.test(name) ? `${name}:latest` : name;
    const response = await ignoreNotFound(
      this.#call<{ image: RuntimeImage | null }>(this.#images, "ImageStatus", { image: { image } }),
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
    const options = { metadata: inCriNamespace(lease), ...(signal && { signal }) };
    return (await callService<{ imageRef: string }>(this.#images, "PullImage", request, options)).imageRef;
  }

  async removeImage(image: string): Promise<void> {
    await this.#call(this.#images, "RemoveImage", { image: { image } });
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
    const parts = await callServerStream<Part>(this.#snapshotService(), "List", request, {
      limitMs: this.#deadlineMs(),
      metadata: inCriNamespace(),
    });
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
    }>(this.#images, "ImageFsInfo", {});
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
    return (await ignoreNotFound(this.#callContainers("Get", { id }))) !== undefined;
  }

  /** Returns false if containerd has no record of the process. */
  async hasExecExited(containerId: string, execId: string): Promise<boolean> {
    const response = this.#callTasks<{ process: { status: string } }>("Get", { containerId, execId });
    return (await ignoreNotFound(response))?.process.status === "STOPPED";
  }

  /** Modifies the OCI spec of a container that has not been started. */
  async changeSpec(id: string, change: (spec: never) => void): Promise<void> {
    const { container } = await this.#callContainers<{ container: { spec: { value: Buffer } } }>("Get", {
      id,
    });
    const spec = JSON.parse(container.spec.value.toString(), preserveLargeIntegers) as never;
    change(spec);
    container.spec.value = Buffer.from(JSON.stringify(spec));
    await this.#callContainers("Update", { container, updateMask: { paths: ["spec"] } });
  }

  /**
   * An interrupted start can leak a task that CRI does not track. CRI rejects the removal until that task is deleted.
   */
  async #remove(containerId: string, method: string, request: unknown): Promise<void> {
    try {
      await ignoreNotFound(this.#call(this.#runtime, method, request));
    } catch (error) {
      if ((error as grpc.ServiceError).code !== grpc.status.FAILED_PRECONDITION) throw error;
      await ignoreNotFound(this.#callTasks("Delete", { containerId }));
      await ignoreNotFound(this.#call(this.#runtime, method, request));
    }
  }

  async #imageInfo(image: string): Promise<v.InferOutput<typeof imageInfoSchema>> {
    const request = { image: { image }, verbose: true };
    const { info } = await this.#call<{ info: { info?: string } }>(this.#images, "ImageStatus", request);
    return parseJson(imageInfoSchema, info.info ?? "{}", `the status of image ${image}`);
  }

  #call<T>(
    service: Service,
    method: string,
    request: unknown,
    limit: number | AbortSignal = this.#deadlineMs(),
  ): Promise<T> {
    const options = typeof limit === "number" ? { limitMs: limit } : { signal: limit };
    return callService(service, method, request, { ...options, metadata: inCriNamespace() });
  }

  #callContainers<T>(method: string, request: object): Promise<T> {
    this.#containers ??= this.#open(
      "containerd-containers.proto",
      "containerd.services.containers.v1.Containers",
    );
    return this.#call(this.#containers, method, request);
  }

  #callTasks<T>(method: string, request: object): Promise<T> {
    this.#tasks ??= this.#open("containerd-tasks.proto", "containerd.services.tasks.v1.Tasks");
    return this.#call(this.#tasks, method, request);
  }

  async #parentUsage(key: string): Promise<SnapshotUsage> {
    const { info } = await this.#callSnapshots<{ info: { parent: string } }>("Stat", { key });
    return this.#callSnapshots("Usage", { key: info.parent });
  }

  async #callSnapshots<T = { mounts: SnapshotMount[] }>(method: string, request: object): Promise<T> {
    const snapshotter = await this.snapshotter();
    return this.#call(this.#snapshotService(), method, { snapshotter, ...request });
  }

  #snapshotService(): Service {
    this.#snapshots ??= this.#open(
      "containerd-snapshots.proto",
      "containerd.services.snapshots.v1.Snapshots",
    );
    return this.#snapshots;
  }

  #open(file: string, name: string): Service {
    return openService({ file: join(import.meta.dirname, file), name }, this.socketPath);
  }

  #watch(topics: string, onEvent: (envelope: Envelope) => void, onEnd: () => void): () => void {
    const subscribe = this.#events["Subscribe"] as unknown as (
      request: unknown,
      metadata: grpc.Metadata,
    ) => grpc.ClientReadableStream<Envelope>;
    const stream = subscribe.call(this.#events, { filters: [`topic~="${topics}"`] }, inCriNamespace());
    let ended = false;
    const end = () => {
      if (ended) return;
      ended = true;
      onEnd();
    };
    stream.on("data", onEvent);
    stream.on("error", end);
    stream.on("end", end);
    return () => {
      ended = true;
      stream.cancel();
    };
  }

  close(): void {
    this.#runtime.close();
    this.#images.close();
    this.#events.close();
    this.#containers?.close();
    this.#tasks?.close();
    this.#snapshots?.close();
  }
}

export function isNotFound(error: unknown): boolean {
  return (error as { code?: number } | undefined)?.code === grpc.status.NOT_FOUND;
}

/** True if the runtime is down, or is listening but has not yet recovered its containers. */
export function isUnavailable(error: unknown): boolean {
  const { code, details } = (error ?? {}) as { code?: number; details?: string };
  return code === grpc.status.UNAVAILABLE || details === "server is not initialized yet";
}

export function isDeadlineExceeded(error: unknown): boolean {
  return (error as { code?: number } | undefined)?.code === grpc.status.DEADLINE_EXCEEDED;
}

export { formatGrpcError };

/** Returns the runtime's message without the gRPC prefix, as shown in a container status. */
export function errorDetails(error: unknown): string {
  return grpcCodeOf(error) === undefined ? formatGrpcError(error) : (error as { details: string }).details;
}

/** A JSON reviver that preserves 64-bit integers, which occur in limits and seccomp masks. */
function preserveLargeIntegers(_: string, value: unknown, context?: { source: string }): unknown {
  if (!Number.isInteger(value) || Number.isSafeInteger(value)) return value;
  return (JSON as unknown as { rawJSON(text: string): unknown }).rawJSON(context!.source);
}

export function inCriNamespace(lease?: string): grpc.Metadata {
  const metadata = new grpc.Metadata();
  metadata.set("containerd-namespace", "k8s.io");
  if (lease !== undefined) metadata.set("containerd-lease", lease);
  return metadata;
}

/** Adds metrics to a service that has only unary RPCs. RPC names are capitalized, unlike the client's own methods. */
function instrument(service: Service, meter: AgentMeter | undefined): Service {
  if (meter === undefined) return service;
  for (const method of Object.keys(Object.getPrototypeOf(service) as object).filter((key) =>
    /^[A-Z]/.test(key),
  )) {
    const original = service[method]!.bind(service);
    service[method] = (request, metadata, options, callback) => {
      const end = meter.runtimeCall(method);
      return original(request, metadata, options, (error, response) => {
        end(error !== null);
        callback(error, response);
      });
    };
  }
  return service;
}

export async function ignoreNotFound<T>(promise: Promise<T>): Promise<T | undefined> {
  try {
    return await promise;
  } catch (error) {
    if (isNotFound(error)) return undefined;
    throw error;
  }
}
