/**
 * The entry point of the worker thread that runs the replica (a node's member of the Raft datastore). It opens the
 * replica and serves the main thread over one message port. Elections, heartbeats and replication continue here even
 * when the main thread is busy.
 */

import { parentPort, workerData } from "node:worker_threads";
import { systemClock } from "#lib/async/system-clock.ts";
import { FatalError, StatusError, toError } from "#lib/base/errors.ts";
import { SummarizingLogger } from "#lib/base/summarizing-logger.ts";
import { collectWhenIdle } from "#lib/host/idle-collection.ts";
import { BackendServer } from "./session/backend-server.ts";
import type { InterruptibleReplica } from "./interruptible-replica.ts";
import { openInterruptible } from "./open-interruptible.ts";
import type { ReplicaSettings } from "./real-host.ts";
import type { FromThread, SerializedError, ToThread } from "./thread-messages.ts";
import type { PeerTls } from "./types.ts";
import type { AdminMethod } from "./peers/peer-messages.ts";
import { applyRuntimeFixes } from "#lib/host/runtime-fixes.ts";

applyRuntimeFixes();

const port = parentPort;
if (port === null) throw new Error("this module must run in a worker thread of a Trivet node");

const post = (message: FromThread) => port.postMessage(message);
const log = (level: "info" | "warn" | "error") => (message: string, fields?: Record<string, unknown>) =>
  post({ type: "log", level, message, fields: fields ?? {} });
// Repeats are summarized before they are posted, so that they cannot pile up while the main thread is busy.
const logger = new SummarizingLogger(
  { debug: () => undefined, info: log("info"), warn: log("warn"), error: log("error") },
  systemClock,
);
const postFatal = (error: Error): void => {
  logger.flush();
  post({ type: "fatal", error: serializeError(error) });
};

try {
  const interruptible = await openInterruptible(workerData as ReplicaSettings, logger, {
    onStatus: (status) => post({ type: "status", status }),
    onReopened: postReady,
    onFatal: postFatal,
  });
  const server = new BackendServer(interruptible.backend, {
    send(body) {
      port.postMessage({ type: "session", body } satisfies FromThread, [body.buffer]);
      return true;
    },
    later: (flush) => setImmediate(flush),
  });
  port.on("message", (message: ToThread) => {
    if (message.type === "session") server.receive(message.body);
    else void handleControl(interruptible, message);
  });
  postReady(interruptible);
  collectWhenIdle(() => interruptible.releaseCaches());
} catch (error) {
  postFatal(toError(error));
}

/** Reopens the replica from its data directory, possibly with a new member ID and cluster ID. */
async function reopen(interruptible: InterruptibleReplica): Promise<void> {
  await interruptible.reopen();
  postReady(interruptible);
}

function postReady({ opened }: InterruptibleReplica): void {
  post({ type: "ready", port: opened.port, memberId: opened.memberId, clusterId: opened.clusterId });
}

async function handleControl(
  replica: InterruptibleReplica,
  { id, method, args }: ToThread & { type: "control" },
): Promise<void> {
  try {
    post({ type: "control", id, result: await dispatch(replica, method, args) });
    if (method === "stop") port?.close();
  } catch (error) {
    post({ type: "control", id, error: serializeError(toError(error)) });
  }
}

/** Executes a call from the main thread. `ReplicaHandle` in `types.ts` documents the operations. */
async function dispatch(replica: InterruptibleReplica, method: string, args: unknown[]): Promise<unknown> {
  if (method === "stop") return replica.stop().finally(() => logger.flush());
  if (method === "outage") return replica.outage(args[0] as number);
  const opened = await replica.withOpened((each) => each);
  const { node } = opened;
  switch (method) {
    case "status":
      return node.status();
    case "members":
      return node.members();
    case "offerToHoldVirtualIp":
      node.membership.offerToHoldVirtualIp(args[0] as number);
      return undefined;
    case "metrics":
      return opened.metrics();
    case "setTls":
      replica.setTls(args[0] as PeerTls);
      return undefined;
    case "survey":
      return node.survey();
    case "backupBegin":
      return node.backups.begin(args[0] as boolean);
    case "backupChunk":
      return node.backups.chunk(args[0] as string, args[1] as number);
    case "backupEnd":
      node.backups.end(args[0] as string);
      return undefined;
    case "recover":
      opened.requestRecovery(args[0] as { term: number; lost: string[] });
      return reopen(replica);
    default:
      return node.admin(method as AdminMethod, ...(args as []));
  }
}

function serializeError(error: Error): SerializedError {
  if (error instanceof StatusError) {
    const { reason, code, details, message } = error;
    return { type: "status", reason, code, details, message };
  }
  if (error instanceof FatalError) return { type: "fatal", kind: error.kind, message: error.message };
  return { type: "bug", message: error.message, stack: error.stack ?? "" };
}
