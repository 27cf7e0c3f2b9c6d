/**
 * Starts a replica (a node's member of the Raft datastore) in a worker thread and returns a handle for the main thread.
 */

import { Worker } from "node:worker_threads";
import { resolvesWithin } from "#lib/async/wait.ts";
import { StatusError, toError } from "#lib/base/errors.ts";
import type { Logger } from "#lib/base/ports.ts";
import { collectAfterLargeValue } from "#lib/host/buffer-collection.ts";
import { BackendClient } from "./session/backend-client.ts";
import type { BackupChunk } from "./backup/backup-source.ts";
import type { ReplicaSettings } from "./real-host.ts";
import type { FromThread, ToThread } from "./thread-messages.ts";
import { deserializeError } from "./thread-messages.ts";
import type {
  JoinGrant,
  MemberRecord,
  ReplicaHandle,
  ReplicaOptions,
  ReplicaStatus,
  ReplicaSurvey,
} from "./types.ts";
import type { OpenedBackup } from "./peers/peer-messages.ts";

/** A thread that takes longer to stop is terminated, which is as safe as a crash. */
const stopTimeoutMs = 20_000;

/**
 * Resolves when the replica is listening and its log and store are open. A leader may not be known yet; see
 * `status().ready`. Rejects with FatalError if the data directory or the port is unusable.
 */
export async function startReplica(options: ReplicaOptions): Promise<ReplicaHandle> {
  const { logger, onFatal, ...settings } = options;
  const thread = new ReplicaThread(settings, logger, onFatal);
  await thread.ready;
  const { backend } = thread;
  const control = <T>(method: string, ...args: unknown[]) => thread.control(method, args) as Promise<T>;
  return {
    backend,
    get memberId() {
      return thread.opened.memberId;
    },
    get clusterId() {
      return thread.opened.clusterId;
    },
    get port() {
      return thread.opened.port;
    },
    addMember: (member) => control<JoinGrant>("addMember", member),
    removeMember: (id) => control<void>("removeMember", id),
    checkRemoval: (id) => control<void>("checkRemoval", id),
    updateMember: (id, change) => control<void>("updateMember", id, change),
    transferLeadership: (id) => control<void>("transferLeadership", id),
    setVoters: (voters) => control<void>("setVoters", voters),
    offerToHoldVirtualIp: (durationMs) => control<void>("offerToHoldVirtualIp", durationMs),
    onStatus: (callback) => thread.onStatus(callback),
    outage: (durationMs) => control<void>("outage", durationMs),
    members: () => control<MemberRecord[]>("members"),
    status: () => control<ReplicaStatus>("status"),
    metrics: () => control<string>("metrics"),
    setTls: (tls) => control<void>("setTls", tls),
    async backup(unconfirmed) {
      const { info, token } = await control<OpenedBackup>("backupBegin", unconfirmed);
      return { info, chunks: backupChunks(control, token) };
    },
    survey: () => control<ReplicaSurvey>("survey"),
    recover: (request) => control<void>("recover", request),
    stop: () => thread.stop(),
    kill: () => thread.kill(),
  };
}

async function* backupChunks(
  control: <T>(method: string, ...args: unknown[]) => Promise<T>,
  token: string,
): AsyncGenerator<Uint8Array> {
  try {
    for (let cursor: number | undefined = 0; cursor !== undefined;) {
      const chunk: BackupChunk = await control<BackupChunk>("backupChunk", token, cursor);
      collectAfterLargeValue(chunk.bytes.length);
      yield chunk.bytes;
      cursor = chunk.next;
    }
  } finally {
    // Release the backup however the read ended. The thread may already have released it, so errors are ignored.
    await control<void>("backupEnd", token).catch(() => undefined);
  }
}

class ReplicaThread {
  readonly ready: Promise<FromThread & { type: "ready" }>;
  readonly backend: BackendClient;
  readonly #worker: Worker;
  readonly #logger: Logger;
  readonly #onFatal: ((error: Error) => void) | undefined;
  readonly #calls = new Map<number, { resolve(result: unknown): void; reject(error: Error): void }>();
  readonly #timer: NodeJS.Timeout;
  readonly #statusWatchers = new Set<(status: ReplicaStatus) => void>();
  #status: ReplicaStatus | undefined;
  #lastId = 0;
  #hasExited = false;
  #opened: (FromThread & { type: "ready" }) | undefined;
  #stopping: Promise<void> | undefined;
  #settleReady:
    | { resolve(ready: FromThread & { type: "ready" }): void; reject(error: Error): void }
    | undefined;

  constructor(settings: ReplicaSettings, logger: Logger, onFatal?: (error: Error) => void) {
    this.#logger = logger;
    this.#onFatal = onFatal;
    this.#worker = new Worker(new URL("./thread.ts", import.meta.url), {
      workerData: settings,
      name: "replica",
    });
    this.ready = new Promise((resolve, reject) => {
      this.#settleReady = { resolve, reject };
    });
    this.backend = new BackendClient(
      {
        send: (body) => {
          this.#post({ type: "session", body }, body.buffer);
          return true;
        },
        later: (flush) => setImmediate(flush),
      },
      () => performance.now(),
    );
    // Subscribe now, so that later subscribers get the current leadership immediately.
    this.backend.onLeadership(() => undefined);
    this.#worker.on("message", (message: FromThread) => this.#onMessage(message));
    this.#worker.on("error", (error) => this.#onExit(toError(error)));
    this.#worker.on("exit", () => this.#onExit(new Error("the replica thread exited")));
    this.#timer = setInterval(() => {
      // A dead thread always emits "exit", so the session needs no idle timeout. A broken session is never reopened.
      this.backend.tick(Infinity);
      if (this.backend.failure !== undefined) this.#onExit(this.backend.failure);
    }, 1000);
  }

  /** The replica's current IDs and port. The IDs change if it rejoins as a new member. */
  get opened(): FromThread & { type: "ready" } {
    if (this.#opened === undefined)
      throw new StatusError("ServiceUnavailable", "the replica is not open yet");
    return this.#opened;
  }

  control(method: string, args: unknown[]): Promise<unknown> {
    if (this.backend.failure !== undefined) return Promise.reject(this.backend.failure);
    const id = ++this.#lastId;
    return new Promise((resolve, reject) => {
      this.#calls.set(id, { resolve, reject });
      this.#post({ type: "control", id, method, args });
    });
  }

  onStatus(callback: (status: ReplicaStatus) => void): () => void {
    this.#statusWatchers.add(callback);
    if (this.#status !== undefined) callback(this.#status);
    return () => this.#statusWatchers.delete(callback);
  }

  stop(): Promise<void> {
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  async kill(): Promise<void> {
    this.#stopping ??= Promise.resolve();
    clearInterval(this.#timer);
    await this.#worker.terminate();
  }

  async #stop(): Promise<void> {
    clearInterval(this.#timer);
    if (this.backend.failure === undefined) {
      // A thread that crashes during shutdown counts as stopped.
      const warn = (error: unknown): void =>
        this.#logger.warn("failed to stop replica gracefully", { error: String(error) });
      if (!(await resolvesWithin(this.control("stop", []).catch(warn), stopTimeoutMs))) warn("timed out");
      await this.backend.close();
    }
    await this.#worker.terminate();
  }

  #post(message: ToThread, ...transferred: ArrayBuffer[]): void {
    this.#worker.postMessage(message, transferred);
  }

  #onMessage(message: FromThread): void {
    switch (message.type) {
      case "ready":
        this.#opened = message;
        this.#settleReady?.resolve(message);
        this.#settleReady = undefined;
        return;
      case "status":
        this.#status = message.status;
        for (const watcher of this.#statusWatchers) watcher(message.status);
        return;
      case "session":
        this.backend.receive(message.body);
        return;
      case "control": {
        const call = this.#calls.get(message.id);
        this.#calls.delete(message.id);
        if (message.error !== undefined) call?.reject(deserializeError(message.error));
        else call?.resolve(message.result);
        return;
      }
      case "log":
        this.#logger[message.level](message.message, message.fields);
        return;
      case "fatal":
        this.#onExit(deserializeError(message.error));
    }
  }

  #onExit(error: Error): void {
    clearInterval(this.#timer);
    const starting = this.#settleReady;
    this.#settleReady = undefined;
    const isExpected = this.#hasExited || this.#stopping !== undefined;
    this.#hasExited = true;
    const unavailable = new StatusError("ServiceUnavailable", "the replica has stopped", { cause: error });
    this.backend.fail(unavailable);
    for (const call of this.#calls.values()) call.reject(unavailable);
    this.#calls.clear();
    if (starting !== undefined) {
      starting.reject(error);
      void this.#worker.terminate();
    } else if (!isExpected) this.#onFatal?.(error);
  }
}
