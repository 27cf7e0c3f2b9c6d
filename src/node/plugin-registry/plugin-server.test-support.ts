/** Serves the plugin side for tests: gRPC on a Unix socket, and a registrar. */
import { rm } from "node:fs/promises";
import { promisify } from "node:util";
import * as grpc from "@grpc/grpc-js";
import { loadSync } from "@grpc/proto-loader";
import type { ServiceName } from "#lib/grpc/channel.ts";
import { registrationService } from "./handshake.ts";
import type { Plugin } from "./handshake.ts";

export interface PluginServer {
  /** Cancels running calls and removes the socket. */
  close(): Promise<void>;
}

/** An error that a method throws is returned with its `code`, or as Unknown. A streaming method receives the stream. */
export async function serveOnSocket(
  socketPath: string,
  services: ServiceName | ServiceName[],
  methods: Record<string, (request: never) => unknown>,
): Promise<PluginServer> {
  const server = new grpc.Server();
  for (const { file, name } of [services].flat()) {
    const options = { longs: Number, enums: String, defaults: true, oneofs: true };
    const definition = loadSync(file, options)[name] as grpc.ServiceDefinition;
    const handlers = Object.entries(methods).map(([method, implementation]) => {
      const handler: grpc.handleUnaryCall<unknown, unknown> = ({ request }, reply) =>
        Promise.try(implementation, request as never).then(
          (response) => reply(null, response ?? {}),
          ({ code, message }: { code?: unknown; message: string }) =>
            reply({ code: typeof code === "number" ? code : grpc.status.UNKNOWN, details: message }),
        );
      return [
        method,
        definition[method]?.responseStream ? (implementation as unknown as typeof handler) : handler,
      ] as const;
    });
    server.addService(definition, Object.fromEntries(handlers));
  }
  await rm(socketPath, { force: true });
  await promisify(server.bindAsync.bind(server))(
    `unix://${socketPath}`,
    grpc.ServerCredentials.createInsecure(),
  );
  return {
    async close() {
      server.forceShutdown();
      await rm(socketPath, { force: true });
    },
  };
}

/** `results` has "" for each successful registration, and otherwise the kubelet's error. */
export async function serveRegistrar(
  socketPath: string,
  plugin: Plugin,
): Promise<PluginServer & { results: string[] }> {
  const results: string[] = [];
  const server = await serveOnSocket(socketPath, registrationService, {
    GetInfo: () => plugin,
    NotifyRegistrationStatus: ({ error }: { error: string }) => void results.push(error),
  });
  return { ...server, results };
}
