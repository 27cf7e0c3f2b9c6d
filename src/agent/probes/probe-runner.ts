/** One run of one probe: exec, httpGet, tcpSocket or grpc. Messages are the kubelet's. */
import { connect } from "node:net";
import { join } from "node:path";
import * as grpc from "@grpc/grpc-js";
import { loadSync } from "@grpc/proto-loader";
import { kubernetesLevel } from "#base/version.ts";
import { errorText, isDeadlineExceeded } from "../cri/runtime-client.ts";
import type { RuntimeClient } from "../cri/runtime-client.ts";
import { goDuration } from "../plan/backoff.ts";
import { expand } from "../plan/expansion.ts";
import type { AnyContainer, Probe } from "../types.ts";
import { httpProbe, httpTarget } from "./http-probe.ts";
import type { ProbeResult } from "./http-probe.ts";
import { connectionError, hostAndPort, portNumber } from "./target.ts";

export interface ProbeRun {
  probe: Probe;
  container: AnyContainer;
  containerId: string;
  podIp: string;
  runtime: Pick<RuntimeClient, "execSync">;
}

const succeeded: ProbeResult = { outcome: "succeeded", message: "" };

/** Never rejects. */
export function runProbe(run: ProbeRun): Promise<ProbeResult> {
  return probeOnce(run).catch((error: unknown) => ({ outcome: "errored", message: errorText(error) }));
}

async function probeOnce(run: ProbeRun): Promise<ProbeResult> {
  const { probe, container, podIp } = run;
  const timeoutSeconds = probe.timeoutSeconds ?? 1;
  const timeoutMs = timeoutSeconds * 1000;
  if (probe.exec) return execProbe(run, probe.exec.command ?? [], timeoutSeconds);
  if (probe.httpGet)
    return httpProbe(httpTarget(probe.httpGet, container, podIp, `kube-probe/${kubernetesLevel}`), timeoutMs);
  if (probe.tcpSocket) {
    const host = probe.tcpSocket.host || podIp;
    return tcpProbe(host, portNumber(probe.tcpSocket.port, container), timeoutMs);
  }
  if (probe.grpc) return grpcProbe(hostAndPort(podIp, probe.grpc.port), probe.grpc.service ?? "", timeoutMs);
  return succeeded;
}

function failed(message: string): ProbeResult {
  return { outcome: "failed", message };
}

async function execProbe(run: ProbeRun, words: string[], timeoutSeconds: number): Promise<ProbeResult> {
  // As upstream, only values that stand in the pod itself.
  const variables = new Map(run.container.env?.map(({ name, value = "" }) => [name, value]));
  const command = words.map((word) => expand(word, (name) => variables.get(name)));
  try {
    const { exitCode, stdout, stderr } = await run.runtime.execSync(run.containerId, command, timeoutSeconds);
    const message = Buffer.concat([stdout, stderr])
      .toString("utf8")
      .slice(0, 10 * 1024);
    return exitCode === 0 ? succeeded : failed(message);
  } catch (error) {
    if (!isDeadlineExceeded(error)) throw error;
    return failed(
      `command timed out: ${JSON.stringify(command.join(" "))} timed out after ${goDuration(timeoutSeconds * 1000)}`,
    );
  }
}

function tcpProbe(host: string, port: number, timeoutMs: number): Promise<ProbeResult> {
  return new Promise((resolve) => {
    const socket = connect({ host, port, timeout: timeoutMs });
    const end = (result: ProbeResult) => {
      socket.destroy();
      resolve(result);
    };
    socket.on("connect", () => end(succeeded));
    socket.on("timeout", () => end(failed(`dial tcp ${hostAndPort(host, port)}: i/o timeout`)));
    socket.on("error", (error) => end(failed(connectionError(error))));
  });
}

type Check = (
  request: { service: string },
  options: { deadline: number },
  callback: (error: grpc.ServiceError | null, answer: { status: string } | undefined) => void,
) => void;

let healthClient:
  | (new (
      address: string,
      credentials: grpc.ChannelCredentials,
      options: grpc.ClientOptions,
    ) => grpc.Client & { Check: Check })
  | undefined;

function grpcProbe(address: string, service: string, timeoutMs: number): Promise<ProbeResult> {
  if (!healthClient) {
    const loaded = grpc.loadPackageDefinition(
      loadSync(join(import.meta.dirname, "health.proto"), { enums: String, defaults: true }),
    );
    const health = (loaded as unknown as { grpc: { health: { v1: { Health: typeof healthClient } } } }).grpc;
    healthClient = health.health.v1.Health!;
  }
  const client = new healthClient(address, grpc.credentials.createInsecure(), {
    "grpc.enable_http_proxy": 0,
    "grpc.use_local_subchannel_pool": 1,
  });
  const deadline = Date.now() + timeoutMs;
  const within = `within ${goDuration(timeoutMs)}`;
  return new Promise<ProbeResult>((resolve) => {
    client.waitForReady(deadline, (unreachable) => {
      if (unreachable)
        resolve(
          failed(`timeout: failed to connect service "${address}" ${within}: context deadline exceeded`),
        );
      else
        client.Check({ service }, { deadline }, (error, answer) =>
          resolve(healthOf(error, answer?.status, within)),
        );
    });
  }).finally(() => client.close());
}

function healthOf(error: grpc.ServiceError | null, status: string | undefined, within: string): ProbeResult {
  if (!error)
    return status === "SERVING" ? succeeded : failed(`service unhealthy (responded with "${status}")`);
  if (isDeadlineExceeded(error)) return failed(`timeout: health rpc did not complete ${within}`);
  if (error.code !== grpc.status.UNIMPLEMENTED)
    return failed(`error: health rpc probe failed: ${errorText(error)}`);
  return failed(
    `error: this server does not implement the grpc health protocol (grpc.health.v1.Health): ${error.details}`,
  );
}
