/**
 * The browser's client for an exec or attach session, which the dashboard's server keeps open across page reloads. The
 * browser tab stores the session's id and the server's base URL (`root`). No other user can use the id.
 */
import { errorMessage } from "#lib/base/errors.ts";
import type { ShellOutput, ShellTarget } from "../../protocol.ts";
import { shellPath } from "../../protocol.ts";
import type { RequestOptions } from "../api/connection.ts";
import { hasCode, requestJson, server, withQuery } from "../api/connection.ts";
import type { Screen } from "../parts/terminal.ts";
import { sleep } from "../state.ts";
import { texts } from "../texts.ts";

export interface ShellSession {
  id: string;
  root: string;
  path: string;
  container: string;
}

const retryMs = 1_000;
const maxChunkLength = 32_000;

export async function startShell(target: ShellTarget, container: string): Promise<ShellSession> {
  const [root, path] = [server.value, shellPath(target).slice(1)];
  // Retrying is safe: if a response is lost, the unused session expires within minutes.
  const id = await requestJson<string>(path, { root, body: { container }, isIdempotent: true }).catch(
    (error: Error) => {
      // A bare "Forbidden" comes from `kubectl proxy`. The API server would name the user and the verb.
      throw hasCode(error, 403) && error.message === "Forbidden"
        ? new Error(texts.shell.proxyRejects)
        : error;
    },
  );
  const shell = { id, root, path, container };
  // The first prompt was printed before the session attached, so trigger another.
  if (target.way === "attach") await sendInput(shell, "\r", "first");
  return shell;
}

export function saveShellSession(podUid: string, shell: ShellSession | undefined): void {
  if (shell === undefined) sessionStorage.removeItem(`shell ${podUid}`);
  else sessionStorage.setItem(`shell ${podUid}`, JSON.stringify(shell));
}

export function loadShellSession(podUid: string): ShellSession | undefined {
  return (
    (JSON.parse(sessionStorage.getItem(`shell ${podUid}`) ?? "null") as ShellSession | null) ?? undefined
  );
}

export function closeShell(shell: ShellSession): Promise<unknown> {
  return shellRequest(shell, { method: "DELETE" });
}

export function resizeShell(shell: ShellSession, columns: number, rows: number): void {
  // The output loop reports an unreachable shell.
  shellRequest(shell, { method: "PUT", body: { columns, rows } }).catch(() => undefined);
}

/** Copies the output to the terminal, with backpressure. Resolves with the reason why the session ended. */
export async function streamOutput(
  shell: ShellSession,
  screen: Screen,
  isResumed: boolean,
  signal: AbortSignal,
): Promise<string> {
  for (let offset = 0; !signal.aborted;) {
    try {
      const output = await shellRequest<ShellOutput>(shell, { signal }, offset);
      await screen.write(Uint8Array.fromBase64(output.data), isResumed && offset === 0);
      ({ offset } = output);
      if (output.end !== undefined) return output.end;
    } catch (error) {
      if (hasCode(error, 403, 404)) return errorMessage(error);
      if (server.value !== shell.root) return texts.shell.nodeGone;
      await sleep(retryMs, signal);
    }
  }
  return "";
}

/** Returns a function that sends input in order. It retries each chunk until the node accepts it. */
export function createInputSender(
  shell: ShellSession,
  onError: (error: Error | undefined) => void,
  signal: AbortSignal,
): (text: string) => void {
  let pending = "";
  let isSending = false;
  async function deliver(input: string): Promise<void> {
    const chunkId = String(Math.random());
    while (!signal.aborted && server.value === shell.root) {
      try {
        await sendInput(shell, input, chunkId);
        return onError(undefined);
      } catch (error) {
        // The output loop reports that the session has ended.
        if (hasCode(error, 403, 404)) return;
        onError(new Error(texts.shell.inputWaits(errorMessage(error))));
      }
      await sleep(retryMs, signal);
    }
  }
  async function send(): Promise<void> {
    isSending = true;
    while (pending !== "") {
      const input = pending.slice(0, maxChunkLength).replace(/[\ud800-\udbff]$/, "") || pending;
      pending = pending.slice(input.length);
      await deliver(input);
    }
    isSending = false;
  }
  return (text) => {
    pending += text;
    if (!isSending) void send();
  };
}

function sendInput(shell: ShellSession, input: string, chunkId: string): Promise<unknown> {
  return shellRequest(shell, { body: { input, piece: chunkId }, isIdempotent: true });
}

function shellRequest<T>(
  { id, root, path }: ShellSession,
  options: RequestOptions,
  offset?: number,
): Promise<T> {
  return requestJson(withQuery(path, { id, offset }), { ...options, root });
}
