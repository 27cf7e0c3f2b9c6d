/**
 * Runs a list of numbered migrations, which convert the data of earlier releases to today's form. A migration's number
 * is its position in the list, from 1.
 *
 * While a rollback is possible, the previous release can still write old forms. Nothing is recorded then, and the
 * migrations whose result that release reads are repeated at each start. `finish` runs them a last time.
 */
import { errorMessage, FatalError } from "#lib/base/errors.ts";
import type { Logger } from "#lib/base/ports.ts";

export interface DataMigration<Context, Stage extends string> {
  /** Completes "failed to". */
  name: string;
  /** The step of a start at which the migration runs, or "final" if the previous release cannot read its result. */
  stage: Stage | "final";
  /** Must be safe to interrupt and to repeat, and must not write if the data is in today's form. */
  run(context: Context): Promise<unknown>;
}

export interface MigratedData<Context> {
  /** Names the data in messages. */
  subject: string;
  /** The recorded number of the last finished migration, or 0. */
  finished: number;
  /** Must be durable when it resolves. */
  record(finished: number): Promise<void>;
  context(): Context;
  logger: Pick<Logger, "info">;
}

export class DataMigrations<Context, Stage extends string> {
  readonly #list: readonly DataMigration<Context, Stage>[];
  readonly #data: MigratedData<Context>;
  readonly #stages = new Set<Stage | "final">(["final"]);
  #finished: number;

  /** Throws FatalError if a newer release has migrated the data. */
  constructor(list: readonly DataMigration<Context, Stage>[], data: MigratedData<Context>) {
    if (data.finished > list.length)
      throw new FatalError(
        "unsupported",
        `a newer release of Trivet has migrated ${data.subject} (to number ${data.finished}; this release knows ` +
          `${list.length}): run that release, or restore a backup from before the upgrade`,
      );
    this.#list = list;
    this.#data = data;
    this.#finished = data.finished;
  }

  get isFinished(): boolean {
    return this.#finished === this.#list.length;
  }

  /** Runs the unfinished migrations of this stage, and records nothing. */
  async run(stage: Stage): Promise<void> {
    this.#stages.add(stage);
    for (const migration of this.#list.slice(this.#finished))
      if (migration.stage === stage) await this.#runOne(migration);
  }

  /**
   * Runs and records all unfinished migrations. Call it after the start, once no rollback is possible. It skips the
   * stages that the start did not have, because their data does not exist.
   */
  async finish(): Promise<void> {
    const { subject, logger } = this.#data;
    for (const migration of this.#list.slice(this.#finished)) {
      if (this.#stages.has(migration.stage)) await this.#runOne(migration);
      await this.#data.record(this.#finished + 1);
      this.#finished++;
      logger.info("finished data migration", { subject, number: this.#finished, migration: migration.name });
    }
  }

  async #runOne(migration: DataMigration<Context, Stage>): Promise<void> {
    try {
      await migration.run(this.#data.context());
    } catch (cause) {
      throw new Error(`failed to ${migration.name}: ${errorMessage(cause)}`, { cause });
    }
  }
}
