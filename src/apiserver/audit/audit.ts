/** Sets up audit logging from its settings. The policy parser and the webhook are loaded only if configured. */
import { statSync, writeSync } from "node:fs";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { ConfigFileError } from "#kube/config-file/input-file.ts";
import type { ConfigReloader, ReloaderOptions } from "#kube/config-file/reloader.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import { errorMessage, hasCode } from "#lib/base/errors.ts";
import { requireRootOnlyIfCreated } from "#lib/host/root-only.ts";
import { Auditor } from "./auditor.ts";
import { findAuthors } from "./authors.ts";
import type { Author } from "./authors.ts";
import { defaultPolicy } from "./default-policy.ts";
import { LogFile } from "./log-file.ts";
import type { Rotation } from "./log-file.ts";
import { DeliveryQueue } from "./delivery-queue.ts";
import type { WebhookMode } from "./webhook.ts";

export interface AuditSettings {
  /** The directory for the default log and the author index. */
  directory: string;
  policyFile?: string | undefined;
  /** "-" means stdout. If unset, a log is written to `directory` unless a webhook is configured. */
  logPath?: string | undefined;
  sizeMegabytesMax?: number | undefined;
  backupsMax?: number | undefined;
  ageDaysMax?: number | undefined;
  webhook?: { kubeconfig: string; mode: WebhookMode } | undefined;
}

export interface AuditDependencies {
  reloader: Pick<ConfigReloader, "watch">;
  clock: Clock;
  logger: Logger;
  onEvent: ReloaderOptions["onEvent"];
  isEnabled: () => boolean;
}

export interface Audit {
  auditor: Auditor;
  /** Returns the authors of the given revisions, for the writes that this node served and recorded. */
  authorsOf(revisions: readonly number[]): Promise<Author[]>;
}

/**
 * Rotation limits as [megabytes, files, days]. They are low for the default path, which shares the datastore's disk. A
 * custom path uses upstream's defaults.
 */
const defaults = { defaultPath: [10, 10, 30], customPath: [100, 100, 366] } as const;
const authorsRotation: Rotation = { sizeBytesMax: 4 << 20, backupsMax: 3, ageDaysMax: 0 };

/** Throws ConfigFileError. Writes nothing before the first event. */
export async function startAudit(settings: AuditSettings, deps: AuditDependencies): Promise<Audit> {
  const { clock, reloader, isEnabled: isOn } = deps;
  let policy = defaultPolicy;
  if (settings.policyFile !== undefined) {
    const { parsePolicy } = await import("./policy-file.ts");
    const apply = (file: Parameters<typeof parsePolicy>[0]): void => void (policy = parsePolicy(file));
    await reloader.watch({ path: settings.policyFile, subject: "audit", apply });
  }
  const createFileQueue = (
    destination: string,
    deliver: (lines: readonly string[]) => Promise<void>,
  ): DeliveryQueue =>
    new DeliveryQueue({
      clock,
      batchDelayMs: 50,
      retryMs: 1000,
      deliver,
      onHealthChange: healthReporter(destination, deps),
    });
  const writer = logWriter(settings, clock);
  const index = new LogFile(join(settings.directory, "authors.log"), authorsRotation, clock);
  const authors = createFileQueue("audit author index", (lines) => index.append(lines));
  const webhook =
    settings.webhook &&
    new (await import("./webhook.ts")).AuditWebhook(settings.webhook.kubeconfig, settings.webhook.mode, {
      clock,
      onHealthChange: healthReporter("audit webhook", deps),
    });
  const log = writer && createFileQueue("audit log", writer);
  return {
    auditor: new Auditor({ clock, policy: () => policy, isEnabled: isOn, log, authors, webhook }),
    async authorsOf(revisions) {
      await authors.flush();
      return findAuthors(await index.paths(), new Set(revisions));
    },
  };
}

/**
 * Throws ConfigFileError if the path can never hold a log. A full disk is accepted, because the node must still start.
 */
export function checkLogPath(path: string): void {
  try {
    if (path !== "-" && statSync(path, { throwIfNoEntry: false })?.isDirectory() === true)
      throw new Error("the path is a directory");
    // On Ubuntu, the group syslog can write /var/log.
    if (path !== "-" && !path.startsWith("/dev/")) requireRootOnlyIfCreated(path, { groups: true });
  } catch (cause) {
    throw new ConfigFileError(`cannot write the audit log to ${path}: ${errorMessage(cause)}`, cause);
  }
}

function logWriter(
  settings: AuditSettings,
  clock: Clock,
): ((lines: readonly string[]) => Promise<void>) | undefined {
  const { logPath, directory, webhook } = settings;
  if (logPath === "-") return writeToStdout;
  if (logPath === undefined && webhook !== undefined) return undefined;
  const path = logPath ?? join(directory, "audit.log");
  checkLogPath(path);
  const [megabytes, backups, days] = defaults[logPath === undefined ? "defaultPath" : "customPath"];
  const { sizeMegabytesMax = megabytes, backupsMax = backups, ageDaysMax = days } = settings;
  const file = new LogFile(path, { sizeBytesMax: sizeMegabytesMax * 2 ** 20, backupsMax, ageDaysMax }, clock);
  return (lines) => file.append(lines);
}

/**
 * Bypasses `process.stdout`, whose errors terminate the process. Writes synchronously, like the node's log, so that
 * lines do not interleave.
 */
async function writeToStdout(lines: readonly string[]): Promise<void> {
  const bytes = Buffer.from(lines.join(""));
  for (let offset = 0; offset < bytes.length;) {
    try {
      offset += writeSync(1, bytes, offset);
    } catch (error) {
      if (!hasCode(error, "EAGAIN")) throw error;
      await setTimeout(10);
    }
  }
}

function healthReporter(
  destination: string,
  { logger, onEvent }: AuditDependencies,
): (problem: string | undefined) => void {
  return (problem) => {
    if (problem === undefined) return logger.info(`the ${destination} is accepting events again`);
    const message = `failed to deliver events to the ${destination}: ${problem}`;
    logger.error(message);
    onEvent("Warning", "AuditFailed", message);
  };
}
