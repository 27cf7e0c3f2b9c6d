/** Points crictl to the node's own socket, which also works next to Docker and while the node is stopped. */
import { existsSync } from "node:fs";
import { readIfExists, removeDurably, writeFileAtomic } from "#lib/host/files.ts";
import { isOnReadOnlyMount, labWatchdogPath } from "#lib/host/paths.ts";
import { findOtherKubelet } from "#node/kubelet/other-kubelet.ts";

const path = "/etc/crictl.yaml";

/** Never replaces a file. Writes none next to another kubelet, or on a lab host, which shares /etc with its machine. */
export async function addCrictlConfig(socket: string): Promise<void> {
  if (existsSync(path) || existsSync(labWatchdogPath) || findOtherKubelet() !== undefined) return;
  if (!isOnReadOnlyMount(path)) await writeFileAtomic(path, configFor(socket), { mode: 0o644 });
}

export function removeCrictlConfig(socket: string): void {
  if (readIfExists(path) === configFor(socket) && !isOnReadOnlyMount(path)) removeDurably(path);
}

function configFor(socket: string): string {
  return `# Written by Trivet. "trivet reset" removes this file unless you change it.
runtime-endpoint: ${JSON.stringify(`unix://${socket}`)}
`;
}
