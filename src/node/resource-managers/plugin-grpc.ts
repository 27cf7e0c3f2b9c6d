/**
 * Names the plugins' gRPC services, and serves the kubelet's. The server uses
 * Trivet's own HTTP/2, because Go clients send the socket path as the authority, which Node's HTTP/2 rejects.
 */
import type { Socket } from "node:net";
import { join } from "node:path";
import { errorMessage } from "#lib/base/errors.ts";
import { methodOf } from "#lib/grpc/channel.ts";
import type { ServiceName } from "#lib/grpc/channel.ts";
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
  driverHealth: serviceName("dra-health.proto", "v1.DRAResourceHealth"),
  olderDriverHealth: serviceName("dra-health-v1alpha1.proto", "v1alpha1.DRAResourceHealth"),
};

/** Returns a connection handler for the service. Errors are returned with code Unknown, as Go servers do. */
export function createGrpcHandler(
  service: ServiceName,
  handlers: Record<string, (request: never) => unknown>,
): (socket: Socket) => void {
  const methods = new Map<string, Method>();
  for (const [name, handle] of Object.entries(handlers)) {
    const { path, request, response } = methodOf(service, name);
    methods.set(path, {
      unary: async (bytes) =>
        frameMessage(response.encode((await handle(request.decode(bytes) as never)) ?? {})),
    });
  }
  const settings = {
    maxMessageBytes: 1 << 16,
    toStatus: (error: unknown) => ({ code: codes.unknown, details: errorMessage(error) }),
  };
  return (socket) => {
    const limits = { maxStreams: 100, streamWindowBytes: 1 << 17 };
    serveSocket(socket, (stream, headers) => routeCall(stream, headers, methods, settings), limits);
    socket.resume();
  };
}
