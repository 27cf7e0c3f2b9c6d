/** A gRPC client over Unix sockets, for the container runtime and the kubelet's plugins. */
import { errorMessage } from "#lib/base/errors.ts";
import * as grpc from "@grpc/grpc-js";
import { ProtoFile } from "#lib/protobuf/proto-file.ts";

export type Call = (
  request: unknown,
  metadata: grpc.Metadata,
  options: { deadline: number },
  callback: (error: grpc.ServiceError | null, response: never) => void,
) => grpc.ClientUnaryCall;
export type Service = grpc.Client & Record<string, Call | undefined>;

export interface ServiceName {
  /** The path of the service's .proto file. */
  file: string;
  /** The fully qualified name, such as "csi.v1.Node". */
  name: string;
}

/** Creates a client, which connects on the first call. */
export function openService(
  service: ServiceName,
  socketPath: string,
  extraOptions: grpc.ClientOptions = {},
): Service {
  const Constructor = constructors.getOrInsertComputed(`${service.file}:${service.name}`, () =>
    serviceConstructor(service),
  );
  return new Constructor(`unix://${socketPath}`, grpc.credentials.createInsecure(), {
    ...channelOptions,
    ...extraOptions,
  }) as unknown as Service;
}

export interface CallOptions {
  /** By default, the call has no timeout. */
  limitMs?: number;
  signal?: AbortSignal;
  metadata?: grpc.Metadata;
}

export function callService<T>(
  service: Service,
  method: string,
  request: unknown,
  { limitMs = Infinity, signal, metadata = new grpc.Metadata() }: CallOptions,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const invoke = service[method] as Call;
    const cancel = () => running.cancel();
    const deadline = Date.now() + limitMs;
    const running = invoke.call(service, request, metadata, { deadline }, (error, response) => {
      signal?.removeEventListener("abort", cancel);
      if (error) reject(error);
      else resolve(response);
    });
    signal?.addEventListener("abort", cancel);
  });
}

/** Calls a server-streaming method, and collects all responses until the stream ends. */
export function callServerStream<T>(
  service: Service,
  method: string,
  request: unknown,
  { limitMs, metadata }: Required<Pick<CallOptions, "limitMs" | "metadata">>,
): Promise<T[]> {
  const invoke = service[method] as unknown as (...args: unknown[]) => grpc.ClientReadableStream<T>;
  return invoke.call(service, request, metadata, { deadline: Date.now() + limitMs }).toArray();
}

/** Makes one call on a new connection, so that no connection state survives a plugin's restart. */
export async function callOnce<T>(
  service: ServiceName,
  socketPath: string,
  method: string,
  request: unknown,
  options: CallOptions & { limitMs: number },
): Promise<T> {
  options.signal?.throwIfAborted();
  const client = openService(service, socketPath, { "grpc.use_local_subchannel_pool": 1 });
  try {
    return await callService<T>(client, method, request, options);
  } catch (error) {
    // Use Go's message, which users search for.
    if (grpcCodeOf(error) === "DeadlineExceeded")
      (error as grpc.ServiceError).details = "context deadline exceeded";
    throw error;
  } finally {
    client.close();
  }
}

/** Formats the error as Go's gRPC client does, which is how it appears in upstream's events. */
export function formatGrpcError(error: unknown): string {
  const { details } = error as { details?: string };
  const code = grpcCodeOf(error);
  if (code !== undefined) return `rpc error: code = ${code} desc = ${details}`;
  return errorMessage(error);
}

/** Returns Go's name for the gRPC status code, or undefined if the error is not a gRPC error. */
export function grpcCodeOf(error: unknown): string | undefined {
  const { code, details } = error as { code?: number; details?: unknown };
  // A StatusError also has `code` and `details`, but its `details` is not a string.
  return code === undefined || typeof details !== "string" ? undefined : (codeNames[code] ?? "Unknown");
}

const codeNames: Record<number, string> = {
  1: "Canceled",
  2: "Unknown",
  3: "InvalidArgument",
  4: "DeadlineExceeded",
  5: "NotFound",
  6: "AlreadyExists",
  7: "PermissionDenied",
  8: "ResourceExhausted",
  9: "FailedPrecondition",
  10: "Aborted",
  11: "OutOfRange",
  12: "Unimplemented",
  13: "Internal",
  14: "Unavailable",
  15: "DataLoss",
  16: "Unauthenticated",
};

const channelOptions: grpc.ClientOptions = {
  "grpc.default_authority": "localhost",
  "grpc.enable_channelz": 0,
  "grpc.max_receive_message_length": 64 * 1024 * 1024,
  "grpc.initial_reconnect_backoff_ms": 100,
  "grpc.min_reconnect_backoff_ms": 100,
  "grpc.max_reconnect_backoff_ms": 1000,
};

const files = new Map<string, ProtoFile>();
const constructors = new Map<string, grpc.ServiceClientConstructor>();

function serviceConstructor({ file, name }: ServiceName): grpc.ServiceClientConstructor {
  const parsed = files.getOrInsertComputed(file, () => new ProtoFile(file, { longs: String, enums: String }));
  return grpc.makeGenericClientConstructor(parsed.service(name), name);
}
