/** Runs another program on this command's terminal. */
import { once } from "node:events";
import { constants } from "node:os";
import { startProcess } from "#lib/host/subprocess.ts";

/** Returns the exit code, as a shell would report it. */
export async function runInForeground(program: string, args: string[], env = process.env): Promise<number> {
  const child = await startProcess(program, args, { stdio: "inherit", env });
  // The terminal sends Ctrl-C to both processes. Let the program handle it.
  process.on("SIGINT", () => undefined);
  for (const signal of ["SIGTERM", "SIGHUP"] as const) process.on(signal, () => child.kill(signal));
  const [code, signal] = (await once(child, "exit")) as [number | null, NodeJS.Signals];
  return code ?? 128 + constants.signals[signal];
}
