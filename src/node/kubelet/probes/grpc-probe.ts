/** Runs a gRPC health probe on a dedicated connection. Messages match upstream. */
import { connect } from "node:net";
import { join } from "node:path";
import { errorMessage, isExhaustion } from "#lib/base/errors.ts";
import { joinHostPort } from "#lib/base/host-port.ts";
import { GrpcChannel, methodOf } from "#lib/grpc/channel.ts";
import { errorDetails, grpcCodeOf } from "#lib/grpc/errors.ts";
import { goDuration } from "../plan/backoff.ts";
import { failed } from "./target.ts";
import type { ProbeResult } from "./target.ts";

export interface GrpcTarget {
  host: string;
  port: number;
  service: string;
}

const health = { file: join(import.meta.dirname, "health.proto"), name: "grpc.health.v1.Health" };
const maxResponseBytes = 10 * 1024;

/** Succeeds if the status is SERVING. Never rejects, and always closes its socket. */
export async function grpcProbe(
  { host, port, service }: GrpcTarget,
  timeoutMs: number,
): Promise<ProbeResult> {
  const address = joinHostPort(host, port);
  const within = `within ${goDuration(timeoutMs)}`;
  let hasConnected = false;
  let socketError: Error | undefined;
  using channel = new GrpcChannel({
    connect: () => connect({ host, port, noDelay: true }).on("error", (error) => (socketError = error)),
    origin: `http://${address}`,
    maxResponseBytes,
    onConnectionChange: () => (hasConnected = true),
  });
  try {
    const options = { timeoutMs, waitForReady: true };
    const { status } = await channel.call<{ status: string }>(
      methodOf(health, "Check"),
      { service },
      options,
    );
    if (status === "SERVING") return { outcome: "succeeded", message: "" };
    return failed(`service unhealthy (responded with "${status}")`);
  } catch (error) {
    const shortage = [error, socketError].find(isExhaustion);
    if (shortage !== undefined) return { outcome: "errored", message: errorMessage(shortage) };
    const code = grpcCodeOf(error);
    if (!hasConnected)
      return failed(`timeout: failed to connect service "${address}" ${within}: context deadline exceeded`);
    if (code === "DeadlineExceeded") return failed(`timeout: health rpc did not complete ${within}`);
    if (code !== "Unimplemented") return failed(`error: health rpc probe failed: ${errorMessage(error)}`);
    return failed(
      `error: this server does not implement the grpc health protocol (grpc.health.v1.Health): ${errorDetails(error)}`,
    );
  }
}
