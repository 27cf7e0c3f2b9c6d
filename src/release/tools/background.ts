/**
 * Downloads kubectl (`trivet fetch-tool`) and adds commands to PATH (`trivet link-commands`) in child processes while a
 * node starts. `launcher` is the path of the `trivet` shell script.
 */
import type { Socket } from "node:net";
import { setTimeout as delay } from "node:timers/promises";
import { toError } from "#lib/base/errors.ts";
import { startProcess } from "#lib/host/subprocess.ts";
import type { ChildProcess } from "#lib/host/subprocess.ts";

/** The IPC messages of `trivet fetch-tool`: "asking" before the download, and "answered" once a server responds. */
export type FetchEvent = "asking" | "answered";

/** If no server has responded within this time and the node is Ready, the host is assumed to be offline. */
const responseTimeoutMs = 2_000;

/** Starts downloading kubectl. The returned function waits for the download and returns its messages. */
export async function startFetch(launcher: string): Promise<() => Promise<string[]>> {
  const { child, lines } = await runInBackground(launcher, ["fetch-tool", "kubectl"]);
  if (child === undefined) return lines;
  const timedOut = Promise.withResolvers<void>();
  let hasResponse = false;
  child.on("message", (event: FetchEvent) => {
    if (event === "answered") hasResponse = true;
    else timedOut.resolve(delay(responseTimeoutMs, undefined, { ref: false }));
  });
  child.channel?.unref();
  return async () => {
    await Promise.race([lines(), timedOut.promise]);
    if (hasResponse) return lines();
    child.kill();
    const output = await lines();
    return output.length > 0 ? output : ["no download server responded"];
  };
}

/**
 * `lines` waits for the command and returns its standard error. Until then, the command does not keep this process
 * alive.
 */
export async function runInBackground(
  launcher: string,
  args: string[],
): Promise<{ child?: ChildProcess; lines: () => Promise<string[]> }> {
  const child = await startProcess(launcher, args, { stdio: ["ignore", "ignore", "pipe", "ipc"] }).catch(
    toError,
  );
  if (child instanceof Error) return { lines: async () => [child.message] };
  const stderr = child.stderr as Socket;
  let text = "";
  stderr.setEncoding("utf8").on("data", (chunk: string) => (text += chunk));
  const closed = new Promise((resolve) => stderr.once("close", resolve));
  for (const handle of [child, child.channel, stderr]) handle?.unref();
  const lines = async (): Promise<string[]> => {
    stderr.ref();
    await closed;
    return text
      .replace(/^trivet: /gm, "")
      .split("\n")
      .filter(Boolean);
  };
  return { child, lines };
}
