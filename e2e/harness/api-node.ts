/** Starts nodes that run only the API server and datastore, on a free port. They need neither root nor containers. */
import { spawn } from "node:child_process";
import { launcher, waitFor } from "./harness.ts";

export interface ApiNode {
  log(): string;
  /** Stops the node gracefully. Does nothing if it has already exited. */
  stop(): Promise<void>;
}

export async function serveApi(dataDir: string, ...flags: string[]): Promise<ApiNode> {
  const child = spawn(
    launcher,
    ["serve", "--data-dir", dataDir, "--components", "api", "--port", "0", ...flags],
    { stdio: ["ignore", "pipe", "ignore"] },
  );
  const exited = new Promise<void>((resolve) => child.once("exit", () => resolve()));
  let log = "";
  child.stdout.on("data", (chunk: Buffer) => (log += chunk.toString()));
  const stop = async (): Promise<void> => {
    child.kill("SIGTERM");
    await exited;
  };
  try {
    await waitFor("the node serves", () => {
      if (child.exitCode !== null) throw new Error(`the node exited: ${log}`);
      return log.includes("node is serving");
    });
  } catch (error) {
    await stop();
    throw error;
  }
  return { log: () => log, stop };
}
