/** Provides a fake device plugin that behaves like NVIDIA's, and a fake DRA driver. */
import { mkdirSync, watch } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { Client, credentials } from "@grpc/grpc-js";
import type { ServerWritableStream, ServiceDefinition } from "@grpc/grpc-js";
import { loadSync } from "@grpc/proto-loader";
import { serveOnSocket, serveRegistrar } from "#node/plugin-registry/plugin-server.test-support.ts";
import type { PluginServer } from "#node/plugin-registry/plugin-server.test-support.ts";
import { services } from "./plugin-grpc.ts";
import { driverServices } from "./dra-driver.ts";
import type { DeviceAccess } from "./plan/allocation.ts";

type Stream = ServerWritableStream<object, object>;

export class FakePlugin {
  /** The calls received, such as "Allocate a,b". */
  readonly calls: string[] = [];
  access = (ids: string[]): Partial<DeviceAccess> | Promise<never> => ({
    envs: { VISIBLE_DEVICES: ids.toSorted().join() },
  });
  readonly #directory: string;
  readonly #resource: string;
  readonly #health: Map<string, string>;
  readonly #streams = new Set<Stream>();
  #server: PluginServer | undefined;
  #registration: Promise<void> = Promise.resolve();
  #watcher: { close(): void } | undefined;

  constructor(kubeletDir: string, resource: string, ids: readonly string[]) {
    this.#directory = join(kubeletDir, "device-plugins");
    this.#resource = resource;
    this.#health = new Map(ids.map((id) => [id, "Healthy"]));
  }

  /** Serves and registers, and repeats both whenever the kubelet socket is recreated. */
  async start(): Promise<void> {
    const endpoint = `${this.#resource.replace("/", "-")}.sock`;
    await this.close();
    this.#watcher = watch(this.#directory, (change, name) => {
      // A failure is ignored, because the next socket triggers another attempt.
      if (change === "rename" && name === "kubelet.sock")
        this.#registration = this.#registration.then(() => this.#serve(endpoint)).catch(() => undefined);
    });
    await this.#serve(endpoint);
  }

  setHealth(id: string, health: string): void {
    this.#health.set(id, health);
    for (const stream of this.#streams) this.#sendDevices(stream);
  }

  async close(): Promise<void> {
    this.#watcher?.close();
    await this.#registration;
    await this.#server?.close();
  }

  async #serve(endpoint: string): Promise<void> {
    await this.#server?.close();
    const options = { preStartRequired: true, getPreferredAllocationAvailable: true };
    this.#server = await serveOnSocket(join(this.#directory, endpoint), services.devicePlugin, {
      GetDevicePluginOptions: () => options,
      ListAndWatch: (stream: Stream) => {
        this.#streams.add(stream.on("cancelled", () => this.#streams.delete(stream)));
        this.#sendDevices(stream);
      },
      // Prefer the last devices, which the kubelet would not choose by default.
      GetPreferredAllocation: ({
        containers: [offer],
      }: {
        containers: [{ available: string[]; mustInclude: string[]; size: number }];
      }) => ({
        containers: [
          {
            ids: [...new Set([...offer.mustInclude, ...offer.available.toSorted().toReversed()])].slice(
              0,
              offer.size,
            ),
          },
        ],
      }),
      Allocate: async ({ containers: [{ ids }] }: { containers: [{ ids: string[] }] }) => {
        this.calls.push(`Allocate ${ids.toSorted().join()}`);
        return { containers: [await this.access(ids)] };
      },
      PreStartContainer: ({ ids }: { ids: string[] }) =>
        void this.calls.push(`PreStart ${ids.toSorted().join()}`),
    });
    await callKubelet(this.#directory, "registration", "Register", {
      version: "v1beta1",
      endpoint,
      resourceName: this.#resource,
      options,
    });
  }

  #sendDevices(stream: Stream): void {
    stream.write({
      devices: Array.from(this.#health, ([id, health]) => ({ id, health, topology: { nodes: [{ id: 0 }] } })),
    });
  }
}

/** Sends the socket path as the authority, as Go clients do. */
export async function callKubelet<T>(
  directory: string,
  name: "registration" | "podResources",
  method: string,
  request = {},
): Promise<T> {
  const path = join(directory, "kubelet.sock");
  const { file, name: service } = services[name];
  const definition = loadSync(file, { longs: String, enums: String, defaults: true })[
    service
  ] as ServiceDefinition;
  const { path: rpc, requestSerialize, responseDeserialize } = definition[method]!;
  const client = new Client(`unix://${path}`, credentials.createInsecure(), {
    "grpc.use_local_subchannel_pool": 1,
    "grpc.default_authority": encodeURIComponent(path),
  });
  try {
    return (await promisify<unknown>((done) => {
      client.makeUnaryRequest(rpc, requestSerialize, responseDeserialize, request, done);
    })()) as T;
  } finally {
    client.close();
  }
}

export interface FakeDriver extends PluginServer {
  /** Has "+claim" for each prepare call and "-claim" for each unprepare call. */
  calls: string[];
  /** The fields to return for every claim. */
  response: { error?: string };
  setHealth(health: string, timeoutSeconds?: number, deviceName?: string): void;
}

/** Starts a driver that gives each claim the device `pool/one`, with the CDI name `cdiName`. */
export async function startDriver(
  kubeletDir: string,
  name: string,
  cdiName: string,
  version: keyof typeof driverServices = "v1.DRAPlugin",
  healthService = services.olderDriverHealth,
): Promise<FakeDriver> {
  type Request = { claims: { uid: string; name: string }[] };
  const device = { poolName: "pool", deviceName: "one" };
  const streams = new Set<Stream>();
  let report = { devices: [{ device, health: "Healthy", timeoutSeconds: 3600 }] };
  const calls: string[] = [];
  const response = {};
  const createHandler = (sign: string, fields: object) => (request: Request) => {
    calls.push(...request.claims.map((each) => sign + each.name));
    return { claims: Object.fromEntries(request.claims.map(({ uid }) => [uid, { ...fields, ...response }])) };
  };
  const endpoint = join(kubeletDir, "plugins", name, "dra.sock");
  for (const each of [`plugins/${name}`, "plugins_registry"])
    mkdirSync(join(kubeletDir, each), { recursive: true });
  const server = await serveOnSocket(endpoint, [driverServices[version], healthService], {
    NodePrepareResources: createHandler("+", { devices: [{ ...device, cdiDeviceIds: [cdiName] }] }),
    NodeUnprepareResources: createHandler("-", {}),
    NodeWatchResources(stream: Stream) {
      streams.add(stream.on("cancelled", () => streams.delete(stream)));
      stream.write(report);
    },
  });
  const plugin = { type: "DRAPlugin", name, endpoint, supportedVersions: [version, healthService.name] };
  const registrar = await serveRegistrar(join(kubeletDir, "plugins_registry", `${name}-reg.sock`), plugin);
  return {
    calls,
    response,
    setHealth(health, timeoutSeconds = 3600, deviceName = device.deviceName) {
      report = { devices: [{ device: { ...device, deviceName }, health, timeoutSeconds }] };
      for (const stream of streams) stream.write(report);
    },
    close: () => registrar.close().then(() => server.close()),
  };
}
