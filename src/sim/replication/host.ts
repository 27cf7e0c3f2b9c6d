/** One simulated node: its copy, its DRBD device, its pod, and the process that runs the real protocol. */
import { reconcileCopy } from "#storage/replication/protocol/copy.ts";
import { containmentOf, mayHaveMissedWrites } from "#storage/replication/protocol/disk-error.ts";
import { executeStep } from "#storage/replication/protocol/steps.ts";
import type { SavedState, Step, StepExecutor, Steps } from "#storage/replication/protocol/steps.ts";
import type { Device } from "./device.ts";
import { Image } from "./image.ts";
import { StepFailure } from "./step-failure.ts";

export class Host {
  readonly name: string;
  copy: { image: Image; saved: SavedState } | undefined;
  device: Device | undefined;
  boots = 0;
  /** Whether the volume asks for write-through, and this host supports it. */
  wantsWriteThrough = false;
  /** A killed pod stays until the controller deletes it. */
  pod: "running" | "killed" | undefined;
  /** The ticks at which faults end. While the process is stopped or stalled, DRBD keeps running. */
  until = { stopped: 0, withoutApi: 0, withoutPeers: 0 };
  /** The state that is lost with the process. */
  memory: {
    connectAttempts: number;
    stoppedSinceTick?: number | undefined;
    shutdownEndTick?: number;
    hasNewSectorSize?: boolean;
  } = {
    connectAttempts: 0,
  };
  /** Replaces the next run of the protocol. */
  nextRun: Steps | undefined;
  #run: { steps: Steps; executor: StepExecutor; next: Step } | undefined;

  constructor(name: string) {
    this.name = name;
  }

  /** Undefined between two runs. */
  get nextStep(): Step | undefined {
    return this.#run?.next;
  }

  startRun(executor: StepExecutor): void {
    const steps = this.nextRun ?? reconcileCopy(this.name);
    this.nextRun = undefined;
    const first = steps.next();
    this.#run = first.done ? undefined : { steps, executor, next: first.value };
  }

  /** Returns the failure that ended the run, if any. */
  executeNextStep(): StepFailure | undefined {
    const run = this.#run!;
    try {
      const next = run.steps.next(executeStep(run.executor, run.next));
      if (next.done) this.endRun();
      else run.next = next.value;
      return undefined;
    } catch (error) {
      if (!(error instanceof StepFailure)) throw error;
      this.endRun();
      return error;
    }
  }

  endRun(): void {
    this.#run = undefined;
  }

  crash(): void {
    this.endRun();
    this.memory = { connectAttempts: 0 };
  }

  createCopy(): NonNullable<Host["copy"]> {
    return (this.copy ??= { image: new Image(), saved: { sync: "none", isAbandoned: false } });
  }

  /** Removes the device as a power cut does: the metadata gets no new generation. */
  dropDevice(): void {
    this.device?.failDisk();
    this.device?.disconnect();
    this.device = undefined;
  }

  containDiskError(): void {
    const containment = containmentOf(this.device?.state);
    if (containment === "disconnect") this.device!.disconnect();
    else if (containment === "abandon") this.abandon();
    else if (containment === "record") this.#recordDiskError();
  }

  /** The first half of `abandon`. The process may crash after it. */
  prepareToAbandon(): void {
    this.pod &&= "killed";
    this.device!.pending.clear();
    if (!this.#recordDiskError()) this.copy!.saved.isAbandoned = true;
  }

  abandon(): void {
    this.prepareToAbandon();
    this.device!.disconnect();
    this.device!.failDisk();
    this.device!.resume();
  }

  /** Returns whether there is an error, even if the disk fails to record it. */
  #recordDiskError(): boolean {
    const { state, frozenBy, isDiskDead } = this.device!;
    const { saved } = this.copy!;
    const hasError = mayHaveMissedWrites({ ...saved, device: state, wasFrozenFirst: frozenBy === "fencing" });
    if (hasError && !isDiskDead) saved.hasMissedWrites = true;
    return hasError;
  }
}
