/** Implements the `trivet images` subcommands. Sharing an image copies it to all other nodes, without a registry. */
import { formatMebibytes } from "#lib/async/progress.ts";
import { openArchive } from "#ops/images/archive-input.ts";
import {
  nodeCtr,
  exportArchive,
  exportToStdoutArguments,
  importArchive,
  listImages,
  removeImages,
  shareLocalImages,
} from "#ops/images/images.ts";
import { approveImage, imageOverview } from "#ops/images/shared-images.ts";
import type { CommandContext } from "../shared/context.ts";
import { runInForeground } from "../shared/foreground.ts";
import { json } from "../shared/output.ts";
import { describeOutcome, describeOverview } from "./format.ts";

interface Flags {
  dataDir: string;
  name?: string;
  local?: boolean;
  format?: string;
}

export function imageCommands(context: CommandContext) {
  return {
    /**
     * Succeeds once this node has the images. Standard output lists only the imported names, so that scripts can parse
     * it.
     */
    async import(file: string, { dataDir, local, name: customName }: Flags): Promise<void> {
      const warn = (text: string) => process.stderr.write(`warning: ${text}\n`);
      await using archive = await openArchive(dataDir, file);
      const { path, title } = archive;
      const names = await importArchive(dataDir, path, { name: customName, title, warn });
      for (const name of names) context.print(`imported ${name}`);
      for (const outcome of await shareLocalImages(dataDir, local ? [] : names, path))
        process.stderr.write(`${describeOutcome(outcome)}\n`);
    },

    async export(file: string, names: string[], { dataDir }: Flags): Promise<void> {
      await exportArchive(dataDir, file, names);
      context.print(`exported ${names.join(", ")} to ${file}`);
    },

    async exportLocal(file: string, names: string[], { dataDir }: Flags): Promise<void> {
      if (file !== "-") return exportArchive(dataDir, file, names);
      if (process.stdout.isTTY) throw new Error("specify a file, or redirect standard output");
      await runCtr(dataDir, await exportToStdoutArguments(dataDir, names));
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

/** Sets the defaults through the environment, because ctr rejects `-n` after `--namespace`. */
export async function runCtr(dataDir: string, args: string[]): Promise<void> {
  const { program, environment } = await nodeCtr(dataDir);
  process.exitCode = await runInForeground(program, args, { ...process.env, ...environment });
}
