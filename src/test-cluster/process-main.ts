/** The entry point of a test cluster's process, and of envtest's API server. */
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { errorMessage, succeeds } from "#lib/base/errors.ts";
import { applyRuntimeFixes } from "#lib/host/runtime-fixes.ts";
import { startCluster } from "./cluster.ts";
import type { Access, ClusterMessage, ClusterSpec, OwnerMessage } from "./messages.d.ts";

applyRuntimeFixes();

const [role, ...args] = process.argv.slice(2);
if (role === "envtest")
  void import("./envtest/api-server.ts").then(({ serveForEnvtest }) => serveForEnvtest(args));
else serveOwner();

/** Exits when the owner disconnects, which a killed owner does too. */
function serveOwner(): void {
  let commandPid: number | undefined;

  process.on("message", (message: OwnerMessage) => {
    if (message.type === "command") commandPid = message.pid;
    else
      start(message.spec, message.directory).then(
        (access) => reply({ access }),
        (error: unknown) => reply({ error: errorMessage(error) }),
      );
  });
  process.on("disconnect", () => {
    const pid = commandPid;
    if (pid !== undefined) succeeds(() => process.kill(pid));
    process.exit();
  });
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => process.exit(1));
  // The owner may have exited while the modules were loading.
  if (!process.connected) process.exit();
}

async function start(spec: ClusterSpec, directory: string): Promise<Access> {
  const { kubeconfig, webhookTls } = await startCluster(spec);
  mkdirSync(directory, { mode: 0o700 });
  process.on("exit", () => rmSync(directory, { recursive: true, force: true }));
  const files = {
    kubeconfig,
    "tls.crt": webhookTls.cert,
    "tls.key": webhookTls.key,
    "ca.crt": webhookTls.ca,
  };
  for (const [name, text] of Object.entries(files))
    writeFileSync(join(directory, name), text, { mode: 0o600 });
  return { kubeconfig, kubeconfigPath: join(directory, "kubeconfig"), webhookTls };
}

function reply(message: ClusterMessage): void {
  // A failure means that the owner has disconnected.
  process.send?.(message, () => undefined);
}
