/** Implements `trivet migrate`. */
import { formatAttention } from "#migration/plan/report.ts";
import { abortMigration } from "#migration/run/abort.ts";
import { migrate, previewMigration } from "#migration/run/migrate.ts";
import type { MigrationRequest } from "#migration/run/migration.ts";
import type { MigrationOptions } from "#migration/run/state.ts";
import { requireLinux, requireRoot } from "#ops/service/preflight.ts";
import { addonTeardown } from "../shared/addon-teardown.ts";
import { promptYesNo } from "../shared/confirm.ts";
import type { CommandContext } from "../shared/context.ts";
import { printable } from "../shared/output.ts";

interface MigrateFlags extends MigrationOptions {
  dataDir: string;
  timeout: number;
  from?: string;
  dryRun?: boolean;
  abort?: boolean;
  force?: boolean;
  verbose?: boolean;
  yes?: boolean;
}

export async function migrateCommand(context: CommandContext, flags: MigrateFlags): Promise<void> {
  requireLinux();
  requireRoot("migrate");
  const { dataDir, timeout, from, dryRun, abort, force = false, verbose = false, yes, ...options } = flags;
  const request: MigrationRequest = {
    context,
    dataDir,
    from,
    options,
    isForced: force,
    isVerbose: verbose,
    timeoutMs: timeout * 1000,
    show(lines) {
      if (lines.length > 0) context.print(printable(lines));
    },
    async confirm(question, refusal) {
      if (!yes && !(await promptYesNo(question, `${refusal}; confirm with --yes`))) throw new Error(refusal);
    },
  };
  try {
    if (dryRun) return await previewMigration(request);
    const problems = await (abort ? abortMigration(request, addonTeardown) : migrate(request));
    if (problems.length === 0) return;
    request.show(formatAttention(problems));
    process.exitCode = 1;
  } catch (error) {
    // Errors quote paths and messages from the source.
    if (error instanceof Error) Reflect.set(error, "message", printable([error.message]));
    throw error;
  }
}
