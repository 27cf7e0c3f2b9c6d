/** Implements the `trivet images` subcommands. Sharing an image copies it to all other nodes, without a registry. */
import { formatMebibytes } from "#lib/async/progress.ts";
import { requireServingNode } from "#ops/admin-client/node-access.ts";
import { openArchive } from "#ops/images/archive-input.ts";
import type { ArchiveInput } from "#ops/images/archive-input.ts";
import {
  nodeCtr,
  exportArchive,
  exportToStdoutArguments,
  importArchive,
  listImages,
  removeImages,
  requireContainerdSocket,
  shareLocalImages,
} from "#ops/images/images.ts";
import { listKnownLayers } from "#ops/images/known-layers.ts";
import { approveImage, imageOverview } from "#ops/images/shared-images.ts";
import type { CommandContext } from "../shared/context.ts";
import { runInForeground } from "../shared/foreground.ts";
import { json } from "../shared/output.ts";
import { describeOutcome, describeOverview } from "./format.ts";
import { writeError } from "../shared/terminal.ts";

interface Flags {
  dataDir: string;
  format?: string;
}

export interface ImportFlags {
  dataDir: string;
  name?: string[];
  local?: boolean;
  restart?: boolean;
  timeout: number;
}

export function imageCommands(context: CommandContext) {
  return {
    async import(file: string, flags: ImportFlags): Promise<void> {
      await requireImportable(flags);
      await using archive = await openArchive(flags.dataDir, file);
      await importAndShare(context, archive, flags);
    },

    async listLayers({ dataDir }: Flags): Promise<void> {
      context.print(JSON.stringify(await listKnownLayers(dataDir)));
    },

    async export(file: string, names: string[], { dataDir }: Flags): Promise<void> {
      await writeArchive(dataDir, file, names);
      if (file !== "-") context.print(`exported ${names.join(", ") || "all images"} to ${file}`);
    },

    async list({ dataDir }: Flags): Promise<void> {
      for (const { name, sizeBytes } of await listImages(dataDir))
        context.print(`${name}\t${formatMebibytes(sizeBytes)}`);
    },

    async status({ dataDir, format }: Flags): Promise<void> {
      const overview = await imageOverview(dataDir);
      context.print(format === "json" ? json(overview) : describeOverview(overview));
    },

    async share(names: string[], { dataDir }: Flags): Promise<void> {
      const outcomes = await shareLocalImages(dataDir, names);
      for (const outcome of outcomes) if (outcome.kind !== "refused") context.print(describeOutcome(outcome));
      const rejected = outcomes.filter(({ kind }) => kind === "refused");
      if (rejected.length > 0) throw new Error(rejected.map(describeOutcome).join("\n"));
    },

    async approve(name: string, digest: string, { dataDir }: Flags): Promise<void> {
      await approveImage(dataDir, name, digest);
      context.print(`approved ${name}`);
    },

    async remove(names: string[], { dataDir }: Flags): Promise<void> {
      await removeImages(dataDir, names);
      for (const name of names) context.print(`removed ${name}`);
    },
  };
}

/** `file` may be "-" for standard output. Without `names`, the archive has all images. */
export async function writeArchive(dataDir: string, file: string, names: string[]): Promise<void> {
  if (file !== "-") return exportArchive(dataDir, file, names);
  if (process.stdout.isTTY) throw new Error("specify a file, or redirect standard output");
  await runCtr(dataDir, await exportToStdoutArguments(dataDir, names));
}

/** Rejects before anything is read or changed. */
export async function requireImportable({ dataDir, restart }: ImportFlags): Promise<void> {
  requireContainerdSocket(dataDir);
  if (restart) await requireServingNode(dataDir);
}

/**
 * Succeeds once this node has the images and, with `restart`, their workloads run them. Standard output lists only the
 * imported names and the restarted workloads, so that scripts can parse it.
 */
export async function importAndShare(
  context: CommandContext,
  { path, title }: ArchiveInput,
  { dataDir, name: customNames, local, restart, timeout }: ImportFlags,
): Promise<void> {
  const names = await importArchive(dataDir, path, { name: customNames, title, warn });
  for (const name of names) context.print(`imported ${name}`);
  for (const outcome of await shareLocalImages(dataDir, local ? [] : names, path))
    writeError(`${describeOutcome(outcome)}\n`);
  if (!restart) return;
  const { restartWorkloads } = await import("#ops/images/restart.ts");
  for (const workload of await restartWorkloads(dataDir, names, { timeoutMs: timeout * 1000, warn }))
    context.print(`restarted ${workload}`);
}

export function warn(text: string): void {
  writeError(`warning: ${text}\n`);
}

/** Sets the defaults through the environment, because ctr rejects `-n` after `--namespace`. */
export async function runCtr(dataDir: string, args: string[]): Promise<void> {
  const { program, environment } = await nodeCtr(dataDir);
  process.exitCode = await runInForeground(program, args, { ...process.env, ...environment });
}
