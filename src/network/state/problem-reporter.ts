/** Reports network rules that are not in effect: as a condition of the Node, and as events on the responsible objects. */
import type { Clock, Logger } from "#lib/base/ports.ts";
import { createEventRecorder } from "#kube/client/event-recorder.ts";
import type { EventRecorder, EventTarget } from "#kube/client/event-recorder.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import type { Client, Informer } from "#kube/client/types.ts";
import { objectsRejected, rulesetRefused } from "#kube/contracts/conditions.ts";
import { timestamp } from "#kube/kinds/time.ts";
import { summarizeNftError } from "#network/nftables/quarantine.ts";
import * as resources from "#kube/kinds/resources.ts";
import type { Node } from "./objects.ts";

export interface ReporterOptions {
  client: Client;
  clock: Clock;
  logger: Logger;
  node: { name: string };
  nodes: Informer<Node>;
}

/** The kind of API object from which the rules are compiled. */
interface Subjects extends Pick<EventTarget, "apiVersion" | "kind"> {
  informer: Pick<Informer, "get">;
}

const listedObjectsMax = 3;

export class ProblemReporter {
  readonly #type: string;
  readonly #subjects: Subjects;
  readonly #options: ReporterOptions;
  readonly #recorder: EventRecorder;
  readonly #writer: Reconciler;
  #rejected: ReadonlyMap<string, string> = new Map();
  #problem: { reason: string; message: string } | undefined;

  /** `type` is the type of the Node condition. */
  constructor(type: string, subjects: Subjects, options: ReporterOptions) {
    const { client, clock, logger, node } = options;
    this.#type = type;
    this.#subjects = subjects;
    this.#options = options;
    this.#recorder = createEventRecorder({ client, clock, logger, component: "kube-proxy", host: node.name });
    this.#writer = new Reconciler(
      { name: `reporting ${type}`, clock, logger, coalesceMs: 200, resyncMs: 3_600_000 },
      () => this.#write(),
    );
  }

  /**
   * Reports that the rules are in effect, except for the objects in `rejected`, which maps their keys to the reasons.
   */
  applied(rejected: ReadonlyMap<string, string>): void {
    const { informer, ...kind } = this.#subjects;
    for (const [key, reason] of rejected) {
      const metadata = informer.get(key)?.metadata;
      if (metadata === undefined || this.#rejected.get(key) === reason) continue;
      this.#options.logger.warn(`failed to apply a ${kind.kind}`, { object: key, reason });
      const { name = "", namespace, uid = "" } = metadata;
      this.#recorder.event(
        { ...kind, name, uid, ...(namespace && { namespace }) },
        "Warning",
        "RulesNotApplied",
        reason,
      );
    }
    this.#rejected = rejected;
    const listed = [...rejected.keys()]
      .sort()
      .slice(0, listedObjectsMax)
      .map((key) => `${key}: ${rejected.get(key)}`);
    if (rejected.size > listedObjectsMax) listed.push(`and ${rejected.size - listedObjectsMax} more`);
    this.report(listed.length === 0 ? undefined : { reason: objectsRejected, message: listed.join("; ") });
  }

  /** Reports that the whole table could not be applied, and rethrows the error. */
  failed(error: unknown): never {
    this.report({
      reason: rulesetRefused,
      message: `failed to apply nftables rules: ${summarizeNftError(error)}`,
    });
    throw error;
  }

  close(): Promise<void> {
    return this.#writer.close();
  }

  /** Sets the condition, or removes it if `problem` is undefined. */
  report(problem: { reason: string; message: string } | undefined): void {
    // The informer may not show the last write yet, so the Node alone does not tell whether another is needed.
    const isCurrent = [this.#problem, this.#condition()].every((each) => each?.message === problem?.message);
    this.#problem = problem;
    if (!isCurrent) this.#writer.trigger();
  }

  #condition() {
    const { nodes, node } = this.#options;
    return nodes.get(node.name)?.status?.conditions?.find(({ type }) => type === this.#type);
  }

  async #write(): Promise<void> {
    const { client, clock, node } = this.#options;
    const lastTransitionTime = this.#condition()?.lastTransitionTime ?? timestamp(clock.nowMs());
    const fields = this.#problem
      ? { status: "True", lastTransitionTime, ...this.#problem }
      : { $patch: "delete" };
    const patch = { status: { conditions: [{ type: this.#type, ...fields }] } };
    await client.patch(resources.nodes, undefined, node.name, "strategic", patch, { subresource: "status" });
  }
}
