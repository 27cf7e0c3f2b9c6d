/**
 * Builds status conditions for Gateway API objects, and merges the status that the ingress controller has computed (a
 * `Report`) into an object's current status.
 */
import type { Condition } from "#kube/kinds/conditions.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { equalJson } from "#lib/base/json.ts";
import { controllerName } from "../names.ts";
import type { ParentStatus } from "./gateway-api.ts";
import { Problem } from "./view.ts";
import type { Kind } from "./view.ts";

export interface Report {
  kind: Kind;
  /** The version of the object from which the status was computed. */
  object: KubeObject;
  /** The conditions have no timestamp or generation yet. Other fields replace their current values. */
  status: Status;
}

export interface Status {
  conditions?: Condition[];
  listeners?: {
    name: string;
    conditions: Condition[];
    attachedRoutes: number;
    supportedKinds: { kind: string }[];
  }[];
  parents?: ParentStatus[];
  ancestors?: ParentStatus[];
  [field: string]: unknown;
}

const positiveTypes = ["Accepted", "Programmed", "ResolvedRefs", "SupportedVersion"];
/** These are true when something is wrong. */
const negativeTypes = ["Conflicted", "PartiallyInvalid"];
/** All other condition types belong to other controllers. */
const ownTypes = [...positiveTypes, ...negativeTypes, "OverlappingTLSConfig"];

/** Nearly all conditions are healthy. Sharing these objects lets them be compared by identity. */
const healthyConditions = new Map(
  positiveTypes.map((type) => [type, { type, status: "True", reason: type, message: "" }]),
);

export function conditionTrueUnless(type: string, problem: Problem | undefined): Condition {
  return problem ? { ...conditionTrue(type, problem), status: "False" } : healthyConditions.get(type)!;
}

export function conditionTrue(type: string, { reason, message }: Problem): Condition {
  return { type, status: "True", reason, message };
}

/**
 * Returns the problems to report as events. Programmed=False is skipped: it is transient or follows from another
 * problem.
 */
export function problemsIn({
  conditions = [],
  listeners = [],
  parents = [],
  ancestors = [],
}: Status): Problem[] {
  const problems: Problem[] = [];
  for (const part of [{ conditions }, ...listeners, ...parents, ...ancestors])
    for (const { type, status, reason = "", message = "" } of part.conditions)
      if (type !== "Programmed" && negativeTypes.includes(type) === (status === "True"))
        problems.push(new Problem(reason, message));
  return problems;
}

/** Returns the complete new status, or undefined if `live` is up to date. `now` is an RFC 3339 timestamp. */
export function nextStatus({ object, status }: Report, live: KubeObject, now: string): Status | undefined {
  const old = (live["status"] ?? {}) as Status;
  const stampConditions = (conditions: Condition[], before: Condition[] = []): Condition[] =>
    mergeConditions(
      before,
      conditions.map((each) => ({
        ...each,
        observedGeneration: object.metadata.generation ?? 0,
        lastTransitionTime:
          before.find(({ type, status }) => type === each.type && status === each.status)
            ?.lastTransitionTime ?? now,
      })),
    );
  const next = { ...old, ...status };
  if (status.conditions) next.conditions = stampConditions(status.conditions, old.conditions);
  if (status.listeners)
    next.listeners = status.listeners.map((each) => ({
      ...each,
      conditions: stampConditions(
        each.conditions,
        old.listeners?.find(({ name }) => name === each.name)?.conditions,
      ),
    }));
  for (const field of ["parents", "ancestors"] as const) {
    if (status[field] === undefined) continue;
    const before = old[field] ?? [];
    const own = before.filter((each) => each.controllerName === controllerName);
    const entries = status[field].map((each) => ({
      ...each,
      conditions: stampConditions(
        each.conditions,
        own.find((other) => isSameParent(each, other))?.conditions,
      ),
    }));
    // Compare only our entries. Two controllers that each moved their entries to the end would update the status
    // forever.
    if (equalJson(entries, own)) return undefined;
    next[field] = [...before.filter((each) => !own.includes(each)), ...entries];
  }
  return equalJson(next, old) ? undefined : next;
}

/** Every condition keeps its position, and the conditions of other controllers are unchanged. */
function mergeConditions(before: Condition[], own: Condition[]): Condition[] {
  const byType = new Map([...before, ...own].map((each) => [each.type, each]));
  return [...byType.values()].filter((each) => own.includes(each) || !ownTypes.includes(each.type));
}

function isSameParent(a: ParentStatus, b: ParentStatus): boolean {
  return equalJson(a.parentRef ?? a.ancestorRef, b.parentRef ?? b.ancestorRef);
}
