/**
 * Runs the dashboard's memory-intensive tasks, such as reading object history, one at a time in a child process, which
 * is terminated when it has been idle for a while. The child sends its API requests through this process, which
 * executes them as the user who started the task.
 */
import { startModule } from "#lib/host/subprocess.ts";
import type { ChildProcess } from "#lib/host/subprocess.ts";
import { buffer } from "node:stream/consumers";
import { StatusError } from "#lib/base/errors.ts";
import type { HttpHandler, HttpRequest, HttpResponse, HttpUser } from "#lib/base/http.ts";
import { statusError } from "#kube/client/status-error.ts";
import type { WorkerTask } from "../protocol.ts";

type ApiRequest = Omit<HttpRequest, "signal" | "user">;
/** A task to run (`errand`), or the response to one of the child's API requests. */
type ParentMessage = { errand: WorkerTask } | { id: number; response: HttpResponse };
type ChildMessage =
  | { id: number; call: ApiRequest }
  | { result: unknown }
  | { code: number; failure: unknown };

const maxQueuedTasks = 16;
const taskTimeoutMs = 90_000;
const idleTimeoutMs = 20_000;

export class WorkerProcess {
  readonly #start: () => Promise<ChildProcess>;
  readonly #api: HttpHandler;
  #process: ChildProcess | undefined;
  #timer: NodeJS.Timeout | undefined;
  #lastTask: Promise<unknown> = Promise.resolve();
  #queued = 0;

  /** `script` must call `serveWorkerTasks`. */
  constructor(script: URL, args: readonly string[], api: HttpHandler) {
    this.#start = () => startModule(script, args, { serialization: "advanced" });
    this.#api = api;
  }

  async run(task: WorkerTask, user: HttpUser, signal: AbortSignal): Promise<unknown> {
    if (this.#queued >= maxQueuedTasks)
      throw new StatusError(
        "TooManyRequests",
        "too many dashboard tasks are queued on this node: try again later",
      );
    this.#queued += 1;
    const outcome = this.#lastTask.then(() => (signal.aborted ? {} : this.#run(task, user)));
    this.#lastTask = Promise.allSettled([outcome]).then(() => (this.#queued -= 1));
    return outcome;
  }

  close(): void {
    clearTimeout(this.#timer);
    this.#process?.kill("SIGKILL");
    this.#process = undefined;
  }

  async #run(task: WorkerTask, user: HttpUser): Promise<unknown> {
    clearTimeout(this.#timer);
    const child = this.#process?.connected === true ? this.#process : (this.#process = await this.#start());
    const { promise, resolve, reject } = Promise.withResolvers<unknown>();
    const onChildExit = () =>
      reject(
        new StatusError(
          "Timeout",
          "the request ran out of time or memory: narrow it, for example to one namespace",
        ),
      );
    const send = (message: ParentMessage) => child.send(message, (error) => error && onChildExit());
    const onMessage = (message: ChildMessage): void => {
      if ("result" in message) resolve(message.result);
      else if ("failure" in message) reject(statusError(message.code, message.failure));
      else
        this.#forwardRequest(message.call, user).then(
          (response) => send({ id: message.id, response }),
          reject,
        );
    };
    child.on("message", onMessage).on("exit", onChildExit);
    this.#closeAfter(taskTimeoutMs);
    send({ errand: task });
    try {
      return await promise;
    } catch (error) {
      // Kill the child, so that its unfinished work cannot continue with the next user's permissions.
      this.close();
      throw error;
    } finally {
      child.off("message", onMessage).off("exit", onChildExit);
      if (this.#process !== undefined) this.#closeAfter(idleTimeoutMs);
    }
  }

  async #forwardRequest(call: ApiRequest, user: HttpUser): Promise<HttpResponse> {
    const { status, headers, body } = await this.#api({
      ...call,
      user,
      signal: AbortSignal.timeout(taskTimeoutMs),
    });
    return { status, headers, body: body instanceof Uint8Array ? body : await buffer(body) };
  }

  #closeAfter(delayMs: number): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.close(), delayMs);
  }
}

/** The child's side of the protocol. `api` has the permissions of the user who started the task. */
export function serveWorkerTasks(handle: (task: WorkerTask, api: HttpHandler) => Promise<unknown>): void {
  const pendingRequests = new Map<number, (response: HttpResponse) => void>();
  const send = (message: ChildMessage) => process.send?.(message);
  let lastId = 0;
  const api: HttpHandler = ({ method, path, query, headers, body }) =>
    new Promise((resolve) => {
      pendingRequests.set(++lastId, resolve);
      send({ id: lastId, call: { method, path, query, headers, body } });
    });
  process.on("disconnect", () => process.exit());
  process.on("message", (message: ParentMessage) => {
    if ("response" in message) {
      pendingRequests.get(message.id)?.(message.response);
      pendingRequests.delete(message.id);
      return;
    }
    handle(message.errand, api).then(
      (result) => send({ result }),
      (error: Error) => {
        const failure =
          error instanceof StatusError ? error : new StatusError("InternalError", error.message);
        send({ code: failure.code, failure: failure.toStatus() });
      },
    );
  });
}
