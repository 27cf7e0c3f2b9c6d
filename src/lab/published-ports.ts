/** Publishes TCP ports of a lab's nodes on the machine's loopback address. `publisher-process.ts` serves them. */
import { join } from "node:path";
import { isDaemonRunning, startDaemon, stopDaemon } from "./daemons.ts";
import type { LabState, PublishedPort } from "./state.ts";

export const publishedAddress = "127.0.0.1";

/** Parses PORT or LOCAL:PORT. Docker's forms with 127.0.0.1 and /tcp are also accepted. */
export function parsePublishedPort(text: string): PublishedPort {
  const [, local, remote] = /^(?:(?:127\.0\.0\.1:)?(\d+):)?(\d+)(?:\/tcp)?$/.exec(text) ?? [];
  const port = { local: Number(local ?? remote), remote: Number(remote) };
  if (Object.values(port).every((each) => each >= 1 && each <= 65_535)) return port;
  throw new Error(
    `${JSON.stringify(text)} is not a valid port mapping: use PORT or LOCAL:PORT, such as 8080:80. Only TCP is published, and only on ${publishedAddress}`,
  );
}

export function formatPublishedPort({ local, remote }: PublishedPort): string {
  return `${publishedAddress}:${local}->${remote}`;
}

/** Starts to serve the lab's ports, unless they are served. */
export async function openPorts(lab: LabState): Promise<void> {
  if (!isDaemonRunning(lab, "ports")) await serve(lab, lab.ports ?? []);
}

export function closePorts(lab: LabState): Promise<void> {
  return stopDaemon(lab, "ports");
}

/** Serves these ports instead, which closes open connections. If that fails, the lab keeps its previous ports. */
export async function replacePorts(lab: LabState, ports: readonly PublishedPort[]): Promise<void> {
  try {
    await serve(lab, ports);
  } catch (error) {
    await openPorts(lab);
    throw error;
  }
}

function serve(lab: LabState, ports: readonly PublishedPort[]): Promise<void> {
  if (ports.length === 0) return closePorts(lab);
  const program = join(import.meta.dirname, "publisher-process.ts");
  const mappings = ports.map(({ local, remote }) => `${local}:${remote}`);
  return startDaemon(lab, "ports", [process.execPath, program, lab.dir, ...mappings]);
}
