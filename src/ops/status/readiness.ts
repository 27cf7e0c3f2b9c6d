/**
 * Determines whether the local node is Ready, for commands that wait for it. The node may be a control-plane node, a
 * worker, or a witness, which only votes in the datastore.
 */
import { sleep, waitUntil } from "#lib/async/wait.ts";
import { errorMessage, FatalError, NotRunningError, StatusError } from "#lib/base/errors.ts";
import { isPortOpen } from "#lib/host/port-check.ts";
import { readIdentity } from "#cluster/state/identity.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { readSandboxState } from "#cluster/state/sandbox-state.ts";
import { withClient } from "#ops/admin-client/node-access.ts";
import { clockProblem } from "#ops/service/host-problems.ts";
import { findNode, serviceManagerOf, runState } from "#ops/service/process-control.ts";
import { explainUnresponsive } from "#ops/service/restarts.ts";
import { revokedNodeCause } from "#kube/contracts/node-identity.ts";
import { explainOldServer } from "#kube/client/server-release.ts";
import { nodes } from "#kube/kinds/resources.ts";
import { kubeletProblem, needsRestore, notReadyReasons, readStatus } from "./node-status.ts";
import { classifyReason, createWaitReporter, podNetwork } from "./wait-progress.ts";
import type { NotReady } from "./wait-progress.ts";
import { readWitnessStatus } from "./witness-status.ts";

const apiServer = "the API server";
const nodeProcess = "the node process";

interface ReadinessWait {
  timeoutMs: number;
  /** Receives a line for each step, and the cause of a fault or of a slow step. */
  report: (line: string) => void;
  signal?: AbortSignal;
  /** Also return if only a network plugin is missing. */
  allowMissingNetwork?: boolean;
  /** Throw as soon as the node is known to be unable to start pods, or FatalError if it needs a restore. */
  failFast?: boolean;
}

/** Throws with the last reason on timeout. */
export async function waitReady(
  dataDir: string,
  { timeoutMs, report, signal, allowMissingNetwork, failFast }: ReadinessWait,
): Promise<"ready" | "no-network"> {
  let lastCause = "";
  const observe = createWaitReporter(report);
  const check = async () => {
    const startMs = performance.now();
    const state = await checkReadiness(dataDir);
    signal?.throwIfAborted();
    if (state === undefined) return "ready";
    if (failFast && state.isCorrupt) throw new FatalError("corrupt", state.cause);
    if (failFast && state.isConfirmed)
      throw new Error(`${state.cause}; run "trivet check" for a remedy, then repeat this command`);
    if (allowMissingNetwork && state.waitingFor === podNetwork) return "no-network";
    lastCause = state.cause;
    observe(state, performance.now());
    // On a slow host, polling must leave the CPU to the node.
    await sleep(Math.min(Math.max(100, 3 * (performance.now() - startMs)), 1_000));
    return undefined;
  };
  const outcome = await waitUntil(check, { timeoutMs, intervalMs: 0, signal });
  if (outcome !== undefined) return outcome;
  const { logLocation } = serviceManagerOf(dataDir);
  const log = lastCause.includes(logLocation) ? "" : ` (full log: ${logLocation})`;
  throw new Error(`the node was not Ready after ${Math.round(timeoutMs / 1000)} s: ${lastCause}${log}`);
}

/** Returns why the node is not Ready, or undefined if it is. */
export async function readinessProblem(dataDir: string): Promise<string | undefined> {
  return (await checkReadiness(dataDir))?.cause;
}

/** Returns why the running node cannot start pods, if its test sandbox has failed. */
export function sandboxProblem(dataDir: string): string | undefined {
  const state = checkSandbox(dataDir);
  return state?.isConfirmed && state.cause;
}

async function checkReadiness(dataDir: string): Promise<NotReady | undefined> {
  const node = await checkNode(dataDir);
  // The order matters: a node records its pending test before it can look Ready.
  const sandbox = checkSandbox(dataDir);
  const isLastStep = node === undefined || node.waitingFor === podNetwork;
  return (isLastStep || sandbox?.isConfirmed ? sandbox : undefined) ?? node;
}

function checkSandbox(dataDir: string): NotReady | undefined {
  const state = readSandboxState(dataDir, findNode(dataDir)?.pid);
  if (state === undefined) return undefined;
  return state.problem === undefined
    ? {
        cause: "the node has not set up its pod network and started a test pod yet",
        waitingFor: "a test pod",
      }
    : { cause: `the node cannot start pods: ${state.problem}`, isConfirmed: true };
}

async function checkNode(dataDir: string): Promise<NotReady | undefined> {
  const identity = readIdentity(dataDir);
  if (identity?.role === "worker") return checkWorker(dataDir, identity);
  if (identity?.role === "witness") return checkWitness(dataDir);
  try {
    const status = await readStatus(dataDir);
    if (needsRestore(status)) return { cause: status.reason, isCorrupt: true };
    return status.ready ? undefined : classifyReason(status.reason);
  } catch (error) {
    return error instanceof NotRunningError
      ? diagnoseNoResponse(dataDir, apiServer)
      : { cause: errorMessage(error), waitingFor: apiServer };
  }
}

/** Explains why a worker's request to the control plane failed. */
export function explainWorkerError(dataDir: string, error: unknown): { message: string; isRevoked: boolean } {
  if (
    error instanceof StatusError &&
    error.details?.causes?.some(({ reason }) => reason === revokedNodeCause)
  )
    return { message: error.message, isRevoked: true };
  return { message: clockProblem(dataDir) ?? errorMessage(error), isRevoked: false };
}

/** A worker has no API server, so it reads its Node from the control plane. */
async function checkWorker(dataDir: string, identity: NodeIdentity): Promise<NotReady | undefined> {
  // The Node stays Ready for a while after the process has exited.
  if (findNode(dataDir) === undefined) return diagnoseNoResponse(dataDir, nodeProcess);
  try {
    const [node, server] = await withClient(dataDir, identity, (client) =>
      Promise.all([client.get(nodes, undefined, identity.name), client.getPath("/version")]),
    );
    const refusal = explainOldServer("the API server", server);
    if (refusal !== undefined) return { cause: refusal };
    const cause = kubeletProblem({ node, hasStarted: await isPortOpen("127.0.0.1", identity.ports.agent) });
    return cause === undefined ? undefined : classifyReason(cause);
  } catch (error) {
    if (!(error instanceof StatusError)) throw error;
    if (error.reason === "NotFound") return classifyReason(notReadyReasons.notRegistered);
    const { message: cause, isRevoked } = explainWorkerError(dataDir, error);
    return isRevoked || clockProblem(dataDir) !== undefined ? { cause } : { cause, waitingFor: apiServer };
  }
}

async function checkWitness(dataDir: string): Promise<NotReady | undefined> {
  const status = await readWitnessStatus(dataDir);
  if (status === undefined) return diagnoseNoResponse(dataDir, nodeProcess);
  if (status.ready) return undefined;
  const cause = clockProblem(dataDir);
  return cause === undefined ? classifyReason(status.reason) : { cause };
}

/** A missing response is normal only while the process is starting and the clock is correct. */
function diagnoseNoResponse(dataDir: string, waitingFor: string): NotReady {
  const cause = explainUnresponsive(dataDir);
  const isStarting = ["starting", "running"].includes(runState(dataDir).phase);
  return isStarting && clockProblem(dataDir) === undefined ? { cause, waitingFor } : { cause };
}
