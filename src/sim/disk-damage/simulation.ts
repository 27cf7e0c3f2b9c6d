/**
 * Corrupts one file of one member of three, and checks the invariant: no acknowledged write is lost, no client gets wrong
 * data, the other two keep serving and keep their data, and the member heals. The member's files are not moved while no
 * quorum is running. The seed selects the file, the damage and the moment.
 */

import { cpSync, existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { chooseDamage, inflictDamage, replaceWithCopy } from "#datastore/store/file-damage.test-support.ts";
import { SeededRandom } from "../seeded-random.ts";
import { Violation } from "../violation.ts";
import { FileCluster, keys } from "./cluster.ts";
import type { FileMachine } from "./machine.ts";
import { chooseTailDamage } from "./tail-damage.ts";

/**
 * - `running`, `stopped`, `killed`: the state of the member when its file changes.
 * - `needed`: only it and one other member have the last writes. Both crash, and it starts first, with the third.
 * - `unnoticed`: it loses keys and its digests, so only a comparison with the others can tell.
 * - `older`, `foreign`: it gets a valid file from its own past, perhaps from before it was replaced, or from another member.
 * - `readOnly`: its file system rejects all writes for a while.
 */
const moments = [
  "running",
  "running",
  "stopped",
  "killed",
  "killed",
  "needed",
  "needed",
  "unnoticed",
  "older",
  "foreign",
  "readOnly",
] as const;

interface Options {
  trace?: ((line: string) => void) | undefined;
  /** Restricts the moments. */
  only?: readonly string[] | undefined;
}

export interface DiskDamageReport {
  seed: number;
  steps: number;
  /** What was done to which member. */
  damage: string;
  /** Whether the member got a new copy. Otherwise the damage was harmless, or the member repaired it. */
  isReplaced: boolean;
}

/** Flushes are not under test, and would dominate the running time on a disk. */
const parentDirectory = existsSync("/dev/shm") ? "/dev/shm" : tmpdir();
let template: Promise<{ directory: string; values: Map<string, string> }> | undefined;

export async function simulateDiskDamage(seed: number, options: Options = {}): Promise<DiskDamageReport> {
  const { directory: source, values } = await (template ??= createTemplate());
  const directory = mkdtempSync(join(parentDirectory, "trivet-disk-damage-"));
  const cluster = new FileCluster(directory, seed, values, options.trace ?? (() => undefined));
  const run = new DamageRun(cluster, new SeededRandom(seed, "damage"), options);
  try {
    cpSync(source, directory, { recursive: true });
    const isReplaced = await run.run();
    return { seed, steps: cluster.time.steps, damage: run.description, isReplaced };
  } catch (error) {
    throw error instanceof Violation ? new Violation(`${error.message} (${run.description})`) : error;
  } finally {
    for (const machine of cluster.machines) await machine.replica?.abandon();
    await cluster.runFor(0);
    rmSync(directory, { recursive: true });
  }
}

/** Creates the files of a stopped cluster whose tables have several pages. */
async function createTemplate(): Promise<{ directory: string; values: Map<string, string> }> {
  const directory = mkdtempSync(join(parentDirectory, "trivet-disk-damage-"));
  process.once("exit", () => rmSync(directory, { recursive: true }));
  const cluster = new FileCluster(directory, 0, new Map(), () => undefined);
  await cluster.bootstrap();
  for (let count = 0; count < 3 * keys.length; count++) await cluster.write(cluster.leader!);
  await cluster.runFor(2000);
  for (const machine of cluster.machines) await machine.replica?.abandon();
  return { directory, values: cluster.values };
}

class DamageRun {
  description = "before the damage";
  readonly #cluster: FileCluster;
  readonly #random: SeededRandom;
  readonly #options: Options;

  constructor(cluster: FileCluster, random: SeededRandom, options: Options) {
    this.#cluster = cluster;
    this.#random = random;
    this.#options = options;
  }

  /** Returns whether the member was replaced. */
  async run(): Promise<boolean> {
    const [cluster, random] = [this.#cluster, this.#random];
    for (const machine of cluster.machines) await machine.start();
    await cluster.untilHealthy();
    const victim = random.pick(cluster.machines)!;
    const [healthy, third] = cluster.machines.filter((each) => each !== victim) as [FileMachine, FileMachine];
    const moment = random.pick(moments.filter((each) => this.#options.only?.includes(each) ?? true))!;
    const willLead = random.chance(0.5);
    this.description = `${victim.name}, ${moment}${willLead ? ", the future leader" : ""}`;
    if (moment === "older") await this.#keepOlderCopy(victim);
    const memberIds = cluster.machines.map(({ replica }) => replica?.memberId);
    if (moment === "needed") await third.kill();
    for (let count = 1 + random.integer(40); count > 0; count--) await cluster.write(healthy);
    if (moment === "readOnly") await this.#turnReadOnly(victim, healthy);
    else if (moment === "older") await this.#replaceFile(victim, `${victim.dataDir}.older`);
    else if (moment === "foreign") await this.#replaceFile(victim, healthy.dataDir);
    else await this.#inflict(moment, victim, healthy, third);

    if (willLead) await this.#tryToLead(victim, healthy);
    for (let round = 0; round < 3; round++) {
      for (const machine of cluster.machines)
        if (moment !== "unnoticed" || machine !== victim) await cluster.read(machine);
      for (let count = 0; count < 8; count++) await cluster.write(victim, healthy, moment !== "unnoticed");
      await cluster.runFor(400);
    }
    const revision = await cluster.attempt(healthy.replica?.backend.readRevision());
    await cluster.attempt(healthy.replica?.backend.compact(revision ?? 0));
    // A restart meets the corruption in the files that a running member does not read.
    await cluster.runFor(300);
    await cluster.during(victim.stop());
    await victim.start();
    await this.#requireHealed(victim);
    const changed = cluster.machines.filter(({ replica }, at) => replica?.memberId !== memberIds[at]);
    const other = [healthy, third].find((each) => changed.includes(each) || each.exits.length > 0);
    if (other !== undefined) throw new Violation(`${other.name} exited or discarded its data`);
    if (moment === "readOnly" && changed.length > 0)
      throw new Violation(`${victim.name} discarded intact data`);
    return changed.length > 0;
  }

  async #inflict(
    moment: (typeof moments)[number],
    victim: FileMachine,
    healthy: FileMachine,
    third: FileMachine,
  ): Promise<void> {
    const cluster = this.#cluster;
    if (moment === "needed") await healthy.kill();
    if (moment === "running") victim.replica?.node.replica.releaseCaches();
    else if (moment === "stopped" || moment === "unnoticed") await cluster.during(victim.stop());
    else await victim.kill();
    if (moment === "unnoticed") this.#loseKeysUnnoticed(victim);
    else this.#corruptFile(victim, moment);
    if (moment === "running") return;
    await victim.start();
    if (moment !== "needed") return;
    await third.start();
    await cluster.runFor(3000);
    for (const machine of [victim, third]) await cluster.read(machine);
    if (existsSync(join(victim.dataDir, "damaged")) && cluster.leader === undefined)
      throw new Violation(`${victim.name} discarded its data without a quorum`);
    await healthy.start();
  }

  async #keepOlderCopy(victim: FileMachine): Promise<void> {
    const cluster = this.#cluster;
    cpSync(victim.dataDir, `${victim.dataDir}.older`, { recursive: true });
    if (this.#random.chance(0.5)) return;
    this.description += ", replaced since";
    await cluster.during(victim.stop());
    rmSync(join(victim.dataDir, "log"), { recursive: true });
    await victim.start();
    await cluster.untilHealthy();
    await cluster.runFor(1000);
  }

  async #replaceFile(victim: FileMachine, source: string): Promise<void> {
    const cluster = this.#cluster;
    // Nothing can reveal a rollback while only this member and a stopped one have a write.
    await cluster.runFor(200);
    if (this.#random.chance(0.5)) await cluster.during(victim.stop());
    else await victim.kill();
    this.description += `: ${replaceWithCopy(victim.dataDir, source, this.#random)}`;
    this.#options.trace?.(`-- ${this.description}`);
    await victim.start();
  }

  async #turnReadOnly(victim: FileMachine, healthy: FileMachine): Promise<void> {
    const cluster = this.#cluster;
    victim.isReadOnly = true;
    for (let round = 0; round < 3; round++) {
      await cluster.write(victim, healthy);
      for (const machine of cluster.machines) await cluster.read(machine);
      await cluster.runFor(1000);
    }
    if (victim.exits.splice(0).length === 0)
      throw new Violation(`${victim.name} runs although it cannot write`);
    victim.isReadOnly = false;
    await cluster.until(() => victim.replica !== undefined, "a restart");
  }

  #corruptFile(victim: FileMachine, moment: string): void {
    const isExcluded = ({ kind, file }: ReturnType<typeof chooseDamage>): boolean =>
      // Truncating a mapped file kills the process with SIGBUS, which is the moment "killed".
      (moment === "running" && kind === "truncate" && file.endsWith("-shm")) ||
      // Acknowledged writes are in the log.
      (moment === "needed" && !file.startsWith("log") && this.#random.chance(0.9));
    const choose = moment === "needed" && this.#random.chance(0.5) ? chooseTailDamage : chooseDamage;
    let damage = choose(victim.dataDir, this.#random);
    while (isExcluded(damage)) damage = chooseDamage(victim.dataDir, this.#random);
    this.description += `: ${JSON.stringify(damage)}`;
    this.#options.trace?.(`-- ${this.description}`);
    inflictDamage(victim.dataDir, damage);
  }

  #loseKeysUnnoticed(victim: FileMachine): void {
    const key = this.#random.pick([...this.#cluster.values.keys()])!;
    using database = new DatabaseSync(join(victim.dataDir, "state.db"));
    database.prepare("DELETE FROM current WHERE key = ?").run(key);
    database.prepare("DELETE FROM history WHERE key = ?").run(key);
    database.exec("UPDATE meta SET value = rtrim(value, char(10)) WHERE name = 'position'");
  }

  /** Transfers the leadership as soon as the member is a voter, before the others can have compared their state. */
  async #tryToLead(victim: FileMachine, healthy: FileMachine): Promise<void> {
    const cluster = this.#cluster;
    for (let attempt = 0; attempt < 5 && cluster.leader !== victim; attempt++) {
      await cluster.attempt(healthy.replica?.node.admin("transferLeadership", victim.replica?.memberId));
      await cluster.runFor(20);
    }
  }

  async #requireHealed(victim: FileMachine): Promise<void> {
    const cluster = this.#cluster;
    const isScrubbed = (): boolean => (victim.replica?.node.replica.scrubber.progress.passes ?? 0) > 0;
    for (let attempt = 0; ; attempt++) {
      await cluster.until(isScrubbed, "a scrub");
      await cluster.untilHealthy();
      const served = [];
      for (const machine of cluster.machines) served.push(await cluster.read(machine));
      if (served.every(Boolean)) break;
      if (attempt === 3) throw new Violation("a member fails reads although it reports no problem");
    }
    await cluster.write(victim);
    if (victim.exits.length > 2) throw new Violation(`${victim.name} exited ${victim.exits.length} times`);
  }
}
