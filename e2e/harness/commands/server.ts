/**
 * Runs `trivet` commands one at a time for the script next to this file, which sends its PID and gets the exit code.
 *
 *   node server.ts SOCKET
 */
import { once } from "node:events";
import { renameSync } from "node:fs";
import { createServer } from "node:net";
import type { Socket } from "node:net";
import { detach, impersonate, isCallerAlive, readCaller } from "./caller.ts";
import type { Caller } from "./caller.ts";
import { trackLeftovers } from "./leftovers.ts";

const entryPoint = import.meta.resolve("#main/trivet.ts");
/** Node's exit code if the event loop drains during a top-level await. */
const unsettledExitCode = 13;

const socketPath = process.argv[2]!;
let isBusy = false;
let commands = 0;
/** That of the first caller, whose child this process is. */
let ownProfile: string | undefined;

const server = createServer((socket) => {
  socket.on("error", () => undefined).once("data", (request) => void serve(socket, String(request)));
});
// Two callers may each start a server for the same path, and a killed server leaves its socket behind.
await once(server.listen(`${socketPath}-${process.pid}`), "listening");
renameSync(`${socketPath}-${process.pid}`, socketPath);
detach();

async function serve(socket: Socket, request: string): Promise<void> {
  // Without a length, the response ends with the connection. If the process exits, that is after it has released its locks.
  const reply = (text: string | number): void => void socket.write(String(text));
  reply("HTTP/1.0 200 OK\r\n\r\n");
  const caller = isBusy ? undefined : readCaller(Number(/^GET \/(\d+)/.exec(request)?.[1]));
  if (caller === undefined) reply("busy");
  else if (caller.profile !== (ownProfile ??= caller.profile)) reply("declined");
  else {
    isBusy = true;
    reply("accepted ");
    socket.unref();
    process.on("exit", reply);
    reply(await runCommand(caller));
    process.off("exit", reply);
    isBusy = false;
  }
  socket.end();
}

async function runCommand(caller: Caller): Promise<number> {
  const leftovers = trackLeftovers();
  impersonate(caller);
  const watchdog = setInterval(
    () => isCallerAlive(caller) || process.kill(process.pid, "SIGKILL"),
    100,
  ).unref();
  let hasSettled = false;
  void import(`${entryPoint}?${commands++}`).then(() => (hasSettled = true));
  // As in a process of its own, a command ends when nothing keeps the event loop alive.
  server.unref();
  await new Promise((resolve) => process.once("beforeExit", resolve));
  server.ref();
  clearInterval(watchdog);

  const exitCode = Number(process.exitCode ?? (hasSettled ? 0 : unsettledExitCode));
  if (!(await leftovers.release(exitCode))) process.exit(exitCode);
  process.exitCode = undefined;
  detach();
  return exitCode;
}
