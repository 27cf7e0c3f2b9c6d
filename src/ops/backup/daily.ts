/**
 * Takes the backups of a cluster without a schedule: one on each UTC day on which the node runs, into its data
 * directory. The files are the only state, so the node needs just a timer, and writes nothing to the datastore.
 */
import { readdir } from "node:fs/promises";
import { backoffMs } from "#lib/base/backoff.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { formatExposition, gauge } from "#lib/base/exposition.ts";
import { ignoreErrorCodes } from "#lib/host/pinned.ts";
import type { Clock, Logger, Timer } from "#lib/base/ports.ts";
import type { Trust } from "#cluster/pki/trust.ts";
import type { NodeStatus } from "#ops/status/node-status.ts";
import type { BackupName } from "./names.ts";
import { clusterTag, dailyLabel, parseFileName, sealedDailyLabel } from "./names.ts";
import type { BackupJob, BackupResult } from "./take.ts";

export interface DailyBackupOptions {
  dataDir: string;
  /** The backups then omit the data keys, which would otherwise be stored in clear next to the data. */
  hasExternalKey: boolean;
  clock: Clock;
  logger: Logger;
  isEnabled(): boolean;
  clusterId(): Promise<string>;
  trust(): Trust;
  run(job: BackupJob, signal: AbortSignal): Promise<BackupResult>;
}

/** Timers stop while the host is suspended, so the date is polled. The first interval keeps backups out of the startup. */
const intervalMs = 600_000;
const dayMs = 86_400_000;
const timeoutMs = 2 * 3_600_000;
/** A failed attempt may have written most of a backup, which wears out flash storage. */
const backoff = { initialMs: intervalMs, maxMs: 6 * 3_600_000 };

export class DailyBackups {
  readonly #options: DailyBackupOptions;
  readonly #directory: string;
  readonly #closed = new AbortController();
  #timer: Timer | undefined;
  #queue: Promise<unknown>;
  #last: BackupName | undefined;
  #failed: { count: number; error: string } | undefined;

  constructor(options: DailyBackupOptions) {
    this.#options = options;
    this.#directory = `${options.dataDir}/backups`;
    // The first attempt reports an unreadable directory.
    this.#queue = Promise.allSettled([options.isEnabled() && this.#findLast()]);
    this.#wait(intervalMs);
  }

  status(): NonNullable<NodeStatus["dailyBackups"]> {
    const last = this.#last;
    return {
      enabled: this.#options.isEnabled(),
      destination: this.#directory,
      ...(last && { last: { name: last.name, time: new Date(last.timeMs).toISOString() } }),
      ...(this.#failed && { error: this.#failed.error }),
    };
  }

  metrics(): string {
    if (!this.#options.isEnabled()) return "";
    return formatExposition([
      gauge(
        "trivet_backup_daily_failing",
        "1 if this node's last daily backup failed.",
        this.#failed ? 1 : 0,
      ),
      gauge(
        "trivet_backup_daily_last_success_timestamp_seconds",
        "Time of this node's newest daily backup; 0 if there is none.",
        (this.#last?.timeMs ?? 0) / 1000,
      ),
    ]);
  }

  /** Takes a backup if one is due, or regardless of that with `force`. Never rejects. */
  check({ force = false } = {}): Promise<unknown> {
    return (this.#queue = this.#queue.then(async () => {
      try {
        if (this.#options.isEnabled()) await this.#takeIfDue(force);
        this.#failed = undefined;
      } catch (error) {
        if (this.#closed.signal.aborted) return;
        this.#failed = { count: (this.#failed?.count ?? 0) + 1, error: errorMessage(error) };
        this.#options.logger.warn("failed to take the daily backup", { error: this.#failed.error });
      }
      this.#wait(backoffMs(backoff, this.#failed?.count ?? 0));
    }));
  }

  close(): void {
    this.#timer?.cancel();
    this.#closed.abort(new Error("the node is stopping"));
  }

  #wait(delayMs: number): void {
    this.#timer?.cancel();
    if (!this.#closed.signal.aborted)
      this.#timer = this.#options.clock.setTimer(delayMs, () => void this.check());
  }

  async #takeIfDue(force: boolean): Promise<void> {
    const { dataDir, hasExternalKey, clock, logger } = this.#options;
    const series = await this.#findLast();
    const timeMs = clock.nowMs();
    if (!force && !isDue(this.#last, this.#options.trust(), timeMs)) return;
    const job: BackupJob = {
      ...series,
      timeMs,
      dataDir,
      destination: { type: "directory" },
      keep: { last: 3 },
      avoidsDiskPressure: true,
      ...(hasExternalKey && { omitsDataKeys: true, replacesLabel: dailyLabel }),
    };
    const signal = AbortSignal.any([this.#closed.signal, AbortSignal.timeout(timeoutMs)]);
    const { backup, warning } = await this.#options.run(job, signal);
    this.#last = backup;
    if (warning !== undefined) throw new Error(warning);
    logger.info("backup completed", { backup: backup.name, place: this.#directory });
  }

  /** Ignores backups that a wrong clock dated in the future. Returns the parts that the backups' names share. */
  async #findLast(): Promise<Pick<BackupName, "label" | "cluster">> {
    const { hasExternalKey, clock } = this.#options;
    const label = hasExternalKey ? sealedDailyLabel : dailyLabel;
    const cluster = clusterTag(await this.#options.clusterId());
    const files = (await readdir(this.#directory).catch(ignoreErrorCodes("ENOENT"))) ?? [];
    this.#last = files
      .sort()
      .map(parseFileName)
      .findLast((each) => each?.label === label && each.cluster === cluster && each.timeMs <= clock.nowMs());
    return { label, cluster };
  }
}

/** A backup is also due after a key rotation, because the earlier ones would revive the retired keys. */
function isDue(last: BackupName | undefined, { position, newest }: Trust, nowMs: number): boolean {
  if (last === undefined || last.timeMs < nowMs - (nowMs % dayMs)) return true;
  const rotatedMs = newest.predecessors?.at(-1)?.replacedMs ?? 0;
  return position.phase === "done" && last.timeMs < rotatedMs && rotatedMs < nowMs;
}
