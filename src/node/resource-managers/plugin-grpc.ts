/**
 * Serves gRPC to plugins and watches their streams, which the shared gRPC client does not cover. The server uses
 * Trivet's own HTTP/2, because Go clients send the socket path as the authority, which Node's HTTP/2 rejects.
 */
import type { Socket } from "node:net";
import { join } from "node:path";
import type { ClientReadableStream } from "@grpc/grpc-js";
import { ProtoFile } from "#lib/protobuf/proto-file.ts";
import { formatGrpcError } from "#lib/host/grpc.ts";
import type { Service, ServiceName } from "#lib/host/grpc.ts";
import type { Method } from "#lib/http2/grpc/call.ts";
import { frameMessage } from "#lib/http2/grpc/message-reader.ts";
import { routeCall } from "#lib/http2/grpc/route.ts";
import { codes } from "#lib/http2/grpc/status.ts";
import { serveSocket } from "#lib/http2/serve-socket.ts";

const serviceName = (file: string, name: string): ServiceName => ({
  file: join(import.meta.dirname, "protocols", file),
  name,
});

export const services = {
  registration: serviceName("device-plugin.proto", "v1beta1.Registration"),
  devicePlugin: serviceName("device-plugin.proto", "v1beta1.DevicePlugin"),
  podResources: serviceName("pod-resources.proto", "v1.PodResourcesLister"),
  driver: serviceName("dra-v1.proto", "k8s.io.kubelet.pkg.apis.dra.v1.DRAPlugin"),
  olderDriver: serviceName("dra-v1beta1.proto", "k8s.io.kubelet.pkg.apis.dra.v1beta1.DRAPlugin"),
  driverHealth: serviceName("dra-health.proto", "v1alpha1.DRAResourceHealth"),
};

/** Disables connection sharing, so that a plugin that restarts at the same path gets a new connection. */
export const dedicatedConnection = { "grpc.use_local_subchannel_pool": 1 };

/** Returns a connection handler for the service. Errors are returned with code Unknown, as Go servers do. */
export function createGrpcHandler(
  { file, name }: ServiceName,
  handlers: Record<string, (request: never) => unknown>,
): (socket: Socket) => void {
  const definition = new ProtoFile(file, { longs: Number }).service(name);
  const methods = new Map<string, Method>();
  for (const [method, { path, requestDeserialize, responseSerialize }] of Object.entries(definition))
    methods.set(path, {
      unary: async (request) =>
        frameMessage(
          responseSerialize((await handlers[method]!(requestDeserialize(request) as never)) ?? {}),
        ),
    });
  const settings = {
    maxMessageBytes: 1 << 16,
    toStatus: (error: unknown) => ({ code: codes.unknown, details: formatGrpcError(error) }),
  };
  return (socket) => {
    const limits = { maxStreams: 100, streamWindowBytes: 1 << 17 };
    serveSocket(socket, (stream, headers) => routeCall(stream, headers, methods, settings), limits);
    socket.resume();
  };
}

/**
 * Calls a server-streaming method and returns a function that cancels it. `onEnd` is called once, unless the call is
 * cancelled.
 */
export function watchStream(
  service: Service,
  method: string,
  onMessage: (message: never) => void,
  onEnd: (error: unknown) => void,
): () => void {
  const stream = (service[method] as unknown as (request: object) => ClientReadableStream<never>).call(
    service,
    {},
  );
  let isDone = false;
  const end = (error?: unknown) => {
    if (!isDone) onEnd(error ?? new Error("the stream has ended"));
    isDone = true;
  };
  stream
    .on("data", (message) => isDone || onMessage(message as never))
    .on("error", end)
    .on("end", end);
  return () => {
    isDone = true;
    stream.cancel();
  };
}
