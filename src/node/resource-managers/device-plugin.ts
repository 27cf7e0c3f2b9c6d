/** A gRPC client for one registration of a device plugin. */
import { methodOf, unixChannel } from "#lib/grpc/channel.ts";
import type { GrpcChannel } from "#lib/grpc/channel.ts";
import { services } from "./plugin-grpc.ts";
import type { Device, DeviceChoice } from "./plan/devices.ts";
import type { DeviceAccess } from "./plan/allocation.ts";

interface DeviceList {
  devices: { id: string; health: string; topology: { nodes: { id: string }[] } | null }[];
}

const connectTimeoutMs = 10_000;
const callTimeoutMs = 30_000;

export class DevicePlugin {
  readonly #channel: GrpcChannel;
  readonly #signal: AbortSignal;
  #options = { preStartRequired: false, getPreferredAllocationAvailable: false };
  #stop: (() => void) | undefined;

  constructor(socketPath: string, signal: AbortSignal) {
    this.#channel = unixChannel(socketPath);
    this.#signal = signal;
  }

  /** Waits for the socket, because some plugins register shortly before they listen. */
  async connect(): Promise<void> {
    const options = { timeoutMs: connectTimeoutMs, signal: this.#signal, waitForReady: true };
    this.#options = await this.#channel.call(
      methodOf(services.devicePlugin, "GetDevicePluginOptions"),
      {},
      options,
    );
  }

  /** Each call of `onList` receives the complete list of devices. */
  watch(onList: (devices: Device[]) => void, onEnd: (error: unknown) => void): void {
    const onMessage = ({ devices }: DeviceList) => {
      const byId = new Map(devices.map((each) => [each.id, each]));
      onList(
        Array.from(byId.values(), ({ id, health, topology }) => ({
          id,
          isHealthy: health === "Healthy",
          nodes: (topology?.nodes ?? []).map((node) => Number(node.id)),
        })),
      );
    };
    this.#stop = this.#channel.watch(methodOf(services.devicePlugin, "ListAndWatch"), {}, onMessage, onEnd);
  }

  /** Returns the plugin's preferred devices, or an empty list if it has no preference. */
  async prefer({ required, candidates }: DeviceChoice, size: number): Promise<string[]> {
    if (!this.#options.getPreferredAllocationAvailable || required.length >= size) return [];
    const offer = { available: [...required, ...candidates], mustInclude: required, size };
    const { containers } = await this.#call<{ containers: { ids: string[] }[] }>("GetPreferredAllocation", {
      containers: [offer],
    });
    return containers[0]?.ids ?? [];
  }

  async allocate(ids: readonly string[]): Promise<DeviceAccess> {
    const { containers } = await this.#call<{ containers: DeviceAccess[] }>("Allocate", {
      containers: [{ ids }],
    });
    if (!containers[0]) throw new Error("no containers return in allocation response");
    return containers[0];
  }

  /** Call before each container start. Does nothing unless the plugin requires PreStartContainer. */
  async preStart(ids: readonly string[]): Promise<void> {
    if (this.#options.preStartRequired) await this.#call("PreStartContainer", { ids });
  }

  close(): void {
    this.#stop?.();
    this.#channel.close();
  }

  #call<T>(method: string, request: object): Promise<T> {
    this.#signal.throwIfAborted();
    const options = { timeoutMs: callTimeoutMs, signal: this.#signal };
    return this.#channel.call(methodOf(services.devicePlugin, method), request, options);
  }
}
