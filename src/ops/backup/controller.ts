/**
 * The backup controller. It runs on each control-plane node of a cluster that has a backup policy, takes due backups
 * one at a time, and records the outcomes in a Secret that the nodes share. A policy is identified by `sinceMs`, the
 * time when it was set. A slot is a time at which its schedule fires.
 */
import { formatExposition } from "#lib/base/exposition.ts";
import type { Timer } from "#lib/base/ports.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { withTimeout } from "#lib/async/wait.ts";
import type { EventRecorder } from "#kube/client/event-recorder.ts";
import { createEventRecorder } from "#kube/client/event-recorder.ts";
import { generationOf } from "#cluster/pki/authorities.ts";
import { stateSecret } from "./addresses.ts";
import { describeDiversion, effectivePolicy, isDiverted, keepsHold } from "./hold.ts";
import { nextStep } from "./next-step.ts";
import { clusterTag, floorToSecond } from "./names.ts";
import type { Policy } from "./policy.ts";
import { defaultPolicy, destinationLocation, timeoutHours } from "./policy.ts";
import type { CachedDestination } from "./destination-cache.ts";
import { clockSkewMs } from "./schedule.ts";
import type { SharedStateOptions } from "./shared-state.ts";
import { SharedState } from "./shared-state.ts";
import type { BackupStatus, Outcome, ActivePolicy } from "./state.ts";
import { backupMetricFamilies, backupStatus } from "./state.ts";
import type { BackupJob, BackupSpec, BackupResult } from "./take.ts";

export interface Membership {
  clusterId: string;
  isLeader: boolean;
  members: readonly string[];
}

export interface BackupControllerOptions extends SharedStateOptions {
  node: string;
  dataDir: string;
  /** Whether the node's key for encryption at rest is stored outside the data directory. */
  hasExternalKey: boolean;
  run(job: BackupJob, signal: AbortSignal, report: (progress: string) => void): Promise<BackupResult>;
  cacheDestination(entry: CachedDestination | undefined): void;
}

const pollTimeoutMs = 1_000;
const maxPolledBackups = 64;
const noPolicy: ActivePolicy = { ...defaultPolicy, sinceMs: 0 };
const forgedSecretMessage = `the Secret ${stateSecret.namespace}/${stateSecret.name} was not written by this cluster: set the schedule again with "trivet backups schedule"`;

export class BackupController {
  readonly #options: BackupControllerOptions;
  readonly #shared: SharedState;
  readonly #events: EventRecorder;
  /** The latest manual backups, by request ID. */
  readonly #polled = new Map<string, Promise<BackupResult>>();
  #progress = "";
  #membership: Membership;
  #policy = noPolicy;
  /** This node's latest outcome. It is also kept in memory, because backups tend to fail when writes fail too. */
  #localOutcome: Outcome | undefined;
  #isOutcomePublished = true;
  #failed = { count: 0, atMs: 0 };
  #failuresTotal = 0;
  #queue: Promise<unknown> = Promise.resolve();
  #isReconcileQueued = false;
  #running: AbortController | undefined;
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(options: BackupControllerOptions, membership: Membership) {
    this.#options = options;
    this.#membership = membership;
    this.#shared = new SharedState(options, () => this.#onChange());
    this.#events = createEventRecorder({ ...options, component: "trivet-backup", host: options.node });
  }

  get isScheduled(): boolean {
    return this.#policy.schedule !== "off";
  }

  setMembership(membership: Membership): void {
    const previous = this.#membership;
    this.#membership = membership;
    if (!this.#shared.exists) return;
    if (previous.isLeader !== membership.isLeader || previous.clusterId !== membership.clusterId)
      this.#onChange();
  }

  /** Must be called as soon as `trust` has changed. */
  onKeysChanged(): void {
    if (this.#shared.exists) this.#onChange();
  }

  /** Seals the policy with the current key. As after every change of the policy, a scheduled backup is then due. */
  async reseal(): Promise<void> {
    const policy = await this.readPolicy();
    if (policy !== noPolicy) await this.setPolicy({ ...policy, isRotated: true });
  }

  async readPolicy(): Promise<ActivePolicy> {
    await this.#shared.refresh();
    return this.#policy;
  }

  async setPolicy(policy: Policy & Pick<ActivePolicy, "isRotated">): Promise<void> {
    const previous = await this.readPolicy();
    const nowMs = floorToSecond(this.#options.clock.nowMs());
    const collidesWithPrevious = previous.sinceMs >= nowMs && previous.sinceMs < nowMs + clockSkewMs;
    await this.#shared.setPolicy({
      ...policy,
      ...(keepsHold(previous, policy) ? { isHeld: true } : previous.isHeld && { isRotated: true }),
      sinceMs: collidesWithPrevious ? previous.sinceMs + 1000 : nowMs,
    });
  }

  /** `copyOfMs` is the time of a backup that another node has just taken. This node's backup gets the same name. */
  async takeNow(label: string, copyOfMs?: number, volumes?: boolean): Promise<BackupResult> {
    await this.#shared.refresh();
    return this.#enqueue(() =>
      this.#attempt(
        copyOfMs === undefined
          ? { label, volumes, timeMs: this.#options.clock.nowMs() }
          : { label, volumes, timeMs: copyOfMs, unlessBetweenMs: [copyOfMs, copyOfMs] },
      ),
    );
  }

  /** Calls `take` once for each ID. Resolves with its result, or after a second with the running backup's progress. */
  async poll(id: string, take: () => Promise<BackupResult>): Promise<BackupResult | { progress: string }> {
    const result = this.#polled.getOrInsertComputed(id, take);
    for (const old of [...this.#polled.keys()].slice(0, -maxPolledBackups)) this.#polled.delete(old);
    return (await withTimeout(result, pollTimeoutMs, this.#options.clock)) ?? { progress: this.#progress };
  }

  /** Returns the status from memory, or undefined if no policy is set. */
  status(): BackupStatus | undefined {
    if (!this.#shared.exists) return undefined;
    const { dataDir, clock } = this.#options;
    const status = backupStatus(effectivePolicy(this.#policy), this.#outcomes(), {
      ...this.#membership,
      dataDir,
      nowMs: clock.nowMs(),
    });
    if (status.next !== undefined) status.problems.push(...describeDiversion(this.#policy, dataDir));
    return this.#policy === noPolicy ? { ...status, problems: [forgedSecretMessage] } : status;
  }

  metrics(): string {
    const status = this.status();
    return status === undefined ? "" : formatExposition(backupMetricFamilies(status, this.#failuresTotal));
  }

  close(): void {
    this.#isClosed = true;
    this.#shared.close();
    this.#timer?.cancel();
    this.#running?.abort(new Error("the node is stopping"));
  }

  #onChange(): void {
    const previous = this.#policy;
    this.#policy = this.#shared.policy ?? noPolicy;
    if (previous.sinceMs !== this.#policy.sinceMs || previous.isHeld !== this.#policy.isHeld) {
      this.#running?.abort(new Error("the backup settings changed during the backup"));
      this.#failed.count = 0;
    }
    try {
      const entry = {
        cluster: clusterTag(this.#membership.clusterId),
        destination: this.#policy.destination,
        isPaused: this.#policy.isPaused,
      };
      this.#options.cacheDestination(this.#policy === noPolicy ? undefined : entry);
    } catch (error) {
      this.#options.logger.warn("failed to cache the backup destination", { error: String(error) });
    }
    this.#queueReconcile();
  }

  #queueReconcile(): void {
    if (this.#isReconcileQueued) return;
    this.#isReconcileQueued = true;
    void this.#enqueue(() => this.#reconcile());
  }

  async #reconcile(): Promise<void> {
    const { node, clock } = this.#options;
    this.#isReconcileQueued = false;
    this.#timer?.cancel();
    await this.#publishOutcome();
    if (this.#isClosed) return;
    const step = nextStep(effectivePolicy(this.#policy), {
      node,
      isLeader: this.#membership.isLeader,
      outcomes: this.#outcomes(),
      failed: { count: this.#failed.count, agoMs: clock.monotonicMs() - this.#failed.atMs },
      nowMs: clock.nowMs(),
    });
    if (step === undefined) return;
    if ("waitMs" in step) this.#timer = clock.setTimer(step.waitMs, () => this.#queueReconcile());
    // The rejection is ignored, because #attempt records its own failure.
    else await Promise.allSettled([this.#attempt(step.order, step.slotMs)]);
  }

  async #attempt(spec: Omit<BackupSpec, "cluster">, slotMs?: number): Promise<BackupResult> {
    if (this.#isClosed) throw new Error("the node is stopping");
    const { node, dataDir, clock, logger } = this.#options;
    const policy = effectivePolicy(this.#policy);
    const { destination, passphrase, unencrypted, sinceMs, isHeld } = policy;
    const { settled, newest } = this.#options.trust();
    const previous = this.#outcomes().find((each) => each.node === node);
    const base = {
      node,
      sinceMs,
      last: previous?.last,
      slotMs: previous?.sinceMs === sinceMs ? previous.slotMs : undefined,
    };
    const running = (this.#running = new AbortController());
    const volumes = spec.volumes ?? policy.volumes;
    const hours = timeoutHours({ volumes });
    const deadline = clock.setTimer(hours * 3_600_000, () =>
      running.abort(new Error(`timed out after ${hours} hours`)),
    );
    try {
      if (volumes) await this.#publishStart(previous?.sinceMs === sinceMs ? previous : { ...base, atMs: 0 });
      const job = {
        ...spec,
        cluster: clusterTag(this.#membership.clusterId),
        dataDir,
        destination,
        passphrase,
        unencrypted,
        localFallback: { keepsBeforeMs: sinceMs, omitsDataKeys: this.#options.hasExternalKey },
        volumes,
        generation: generationOf(settled),
        // A hold must not expire the local backups of an earlier policy or hold.
        keepsBeforeMs: isHeld ? newest.predecessors?.at(-1)?.replacedMs : undefined,
        omitsDataKeys: isDiverted(policy) && passphrase === undefined && this.#options.hasExternalKey,
      };
      const result = await this.#options.run(job, running.signal, (text) => (this.#progress = text));
      this.#failed.count = 0;
      logger.info("backup completed", {
        backup: result.backup.name,
        place: destinationLocation(destination, dataDir),
      });
      this.#recordOutcome({
        ...base,
        slotMs: slotMs ?? base.slotMs,
        last: result.backup,
        error: result.warning,
      });
      return result;
    } catch (error) {
      if (this.#isClosed || sinceMs !== this.#policy.sinceMs || isHeld !== this.#policy.isHeld) throw error;
      this.#failed = { count: this.#failed.count + 1, atMs: clock.monotonicMs() };
      this.#recordOutcome({ ...base, error: `the backup failed: ${errorMessage(error)}` });
      throw error;
    } finally {
      deadline.cancel();
      this.#running = undefined;
      this.#progress = "";
      this.#queueReconcile();
    }
  }

  #recordOutcome(outcome: Omit<Outcome, "atMs">): void {
    this.#localOutcome = { ...outcome, atMs: this.#options.clock.nowMs() };
    this.#isOutcomePublished = false;
    if (outcome.error === undefined) return;
    this.#failuresTotal++;
    this.#options.logger.warn("backup or retention failed", { error: outcome.error });
    // As in the kubelet's node events, the node name is used as the UID.
    const target = { apiVersion: "v1", kind: "Node", name: outcome.node, uid: outcome.node };
    this.#events.event(target, "Warning", "BackupFailed", outcome.error);
  }

  /** Tells the other nodes that a long backup is running, so that they do not report it as overdue. */
  #publishStart(previous: Outcome): Promise<void> {
    this.#localOutcome = { ...previous, runningSinceMs: this.#options.clock.nowMs() };
    this.#isOutcomePublished = false;
    return this.#publishOutcome();
  }

  async #publishOutcome(): Promise<void> {
    if (this.#localOutcome === undefined || this.#isOutcomePublished || !this.#shared.exists) return;
    try {
      await this.#shared.record(this.#localOutcome);
      this.#isOutcomePublished = true;
    } catch (error) {
      this.#options.logger.debug("failed to record the backup outcome; will retry", { error: String(error) });
    }
  }

  #outcomes(): Outcome[] {
    const local = this.#localOutcome;
    const { outcomes } = this.#shared;
    return local === undefined ? outcomes : [...outcomes.filter(({ node }) => node !== local.node), local];
  }

  #enqueue<T>(work: () => Promise<T>): Promise<T> {
    const done = this.#queue.then(work);
    this.#queue = Promise.allSettled([done]);
    return done;
  }
}
