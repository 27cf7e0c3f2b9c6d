/** Runs a single exec, httpGet, tcpSocket or grpc probe. Messages match upstream. */
import { connect } from "node:net";
import { kubernetesMinorVersion } from "#lib/base/version.ts";
import { joinHostPort } from "#lib/base/host-port.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { isDeadlineExceeded } from "../cri/runtime-client.ts";
import type { RuntimeClient } from "../cri/runtime-client.ts";
import { goDuration } from "../plan/backoff.ts";
import { expand } from "../plan/expansion.ts";
import type { AnyContainer, Probe } from "../types.ts";
import { grpcProbe } from "./grpc-probe.ts";
import { httpProbe, httpTarget } from "./http-probe.ts";
import { connectionError, failed, failedToConnect, portNumber } from "./target.ts";
import type { ProbeResult } from "./target.ts";

export interface ProbeRun {
  probe: Probe;
  container: AnyContainer;
  containerId: string;
  podIp: string;
  runtime: Pick<RuntimeClient, "execSync">;
}

const succeeded: ProbeResult = { outcome: "succeeded", message: "" };
/** A timer overflows after 2^31 ms, and then fires immediately. */
const maxTimeoutSeconds = 2_000_000;

/** Never rejects. */
export function runProbe(run: ProbeRun): Promise<ProbeResult> {
  return probeOnce(run).catch((error: unknown) => ({ outcome: "errored", message: errorMessage(error) }));
}

async function probeOnce(run: ProbeRun): Promise<ProbeResult> {
  const { probe, container, podIp } = run;
  const timeoutSeconds = Math.min(probe.timeoutSeconds ?? 1, maxTimeoutSeconds);
  const timeoutMs = timeoutSeconds * 1000;
  if (probe.exec) return execProbe(run, probe.exec.command ?? [], timeoutSeconds);
  if (probe.httpGet)
    return httpProbe(
      httpTarget(probe.httpGet, container, podIp, `kube-probe/${kubernetesMinorVersion}`),
      timeoutMs,
    );
  if (probe.tcpSocket) {
    const host = probe.tcpSocket.host || podIp;
    return tcpProbe(host, portNumber(probe.tcpSocket.port, container), timeoutMs);
  }
  if (probe.grpc)
    return grpcProbe({ host: podIp, port: probe.grpc.port, service: probe.grpc.service ?? "" }, timeoutMs);
  return succeeded;
}

async function execProbe(run: ProbeRun, args: string[], timeoutSeconds: number): Promise<ProbeResult> {
  // Like upstream, expand only variables with literal values in the pod spec.
  const variables = new Map(run.container.env?.map(({ name, value = "" }) => [name, value]));
  const command = args.map((arg) => expand(arg, (name) => variables.get(name)));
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
    socket.on("timeout", () => end(failed(`dial tcp ${joinHostPort(host, port)}: i/o timeout`)));
    socket.on("error", (error) => end(failedToConnect(error, connectionError(error))));
  });
}
