/** Implements `dbctl` and `refresh-certs` with Trivet's `backup`, `rollback` and `certs`. */
import { createReadStream, statSync } from "node:fs";
import { resolve } from "node:path";
import { buffer } from "node:stream/consumers";
import { requireNode } from "#ops/admin-client/node-access.ts";
import { listCertificates } from "#ops/inspect/certificates.ts";
import { backupCommand } from "../backups/backup.ts";
import type { CommandContext } from "../shared/context.ts";
import { certsCommand } from "../status/inspect.ts";

const certificateTitles: Readonly<Record<string, string>> = {
  "pki/ca.crt": "CA",
  "pki/api-server.crt": "server",
};

/** The file has the name that scripts expect, and Trivet's format. */
export async function dbctlBackupCommand(
  context: CommandContext,
  { dataDir, output }: { dataDir: string; output?: string },
): Promise<void> {
  const name = output || `backup-${new Date().toISOString().slice(0, 19).replaceAll(/\D/g, "-")}`;
  const file = `${name.replace(/\.tar\.gz$/, "")}.tar.gz`;
  await backupCommand({ ...context, print: (text) => context.progress.line(text) }, file, {
    dataDir,
    force: true,
  });
  context.print(`The backup is: ${file}`);
}

/** As in MicroK8s, the cluster keeps its nodes and its newer objects. `trivet restore` would replace both. */
export async function dbctlRestoreCommand(
  context: CommandContext,
  file: string,
  { dataDir }: { dataDir: string },
): Promise<void> {
  if (!statSync(file, { throwIfNoEntry: false })?.isFile())
    throw new Error(`${file} does not exist, or is not a file`);
  if ((await buffer(createReadStream(file, { end: 1 }))).toString("hex") === "1f8b")
    throw new Error(`${file} was not written by Trivet: to move a MicroK8s cluster, use "trivet migrate"`);
  const { undoCommand } = await import("../undo/undo.ts");
  await undoCommand(context, "rollback", ["all"], {
    dataDir,
    from: resolve(file),
    allNamespaces: true,
    yes: true,
    timeout: 120,
    format: "pretty",
  });
}

export async function refreshCertsCommand(
  context: CommandContext,
  caDirectory: string | undefined,
  { dataDir, check, cert, undo }: { dataDir: string; check?: boolean; cert?: string; undo?: boolean },
): Promise<void> {
  if (caDirectory !== undefined)
    throw new Error('a CA of your own is not supported: "trivet rotate-keys" generates a new one');
  if (cert === "ca.crt")
    throw new Error(
      'the CA is replaced together with all other keys, on all nodes: run "trivet rotate-keys"',
    );
  if (undo)
    throw new Error("there is nothing to undo: a renewal keeps the CA, so clients still trust the node");
  requireNode(dataDir);
  if (cert === "front-proxy-client.crt")
    return context.print("The node issues and renews this certificate automatically.");
  if (!check) return certsCommand(context, { dataDir, renew: true, format: "pretty" });
  for (const { file, daysLeft } of listCertificates(dataDir, Date.now()))
    context.print(`The ${certificateTitles[file] ?? file} certificate will expire in ${daysLeft} days.`);
}
