/** What is said in objects' statuses, and how that joins what stands there. */
import type { Condition } from "#kinds/conditions.ts";
import type { KubeObject } from "#kinds/object.ts";
import { equalJson } from "#base/json.ts";
import { controllerName } from "../names.ts";
import type { ParentStatus } from "./gateway-api.ts";
import { Problem } from "./view.ts";
import type { Kind } from "./view.ts";

export interface Report {
  kind: Kind;
  /** As it was judged. */
  object: KubeObject;
  /** Conditions have neither time nor generation yet. Other fields replace those that stand there. */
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

/** The rest of an object's conditions are other controllers'. */
const ownTypes = ["Accepted", "Programmed", "ResolvedRefs", "SupportedVersion"];
/** These are true when something is wrong. */
const negativeTypes = ["Conflicted", "PartiallyInvalid"];

/** Nearly all conditions are one of these, and are then compared by identity. */
const holding = new Map(ownTypes.map((type) => [type, { type, status: "True", reason: type, message: "" }]));

export function holdsUnless(type: string, problem: Problem | undefined): Condition {
  return problem ? { ...holdsFor(type, problem), status: "False" } : holding.get(type)!;
}

export function holdsFor(type: string, { reason, message }: Problem): Condition {
  return { type, status: "True", reason, message };
}

/** What is worth an event. Being not programmed follows from these, or passes. */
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

/** The whole new status, or undefined if `live` says it already. `now` is in RFC 3339. */
export function nextStatus({ object, status }: Report, live: KubeObject, now: string): Status | undefined {
  const old = (live["status"] ?? {}) as Status;
  const stamped = (conditions: Condition[], before: Condition[] = []): Condition[] =>
    conditions.map((each) => ({
      ...each,
      observedGeneration: object.metadata.generation ?? 0,
      lastTransitionTime:
        before.find(({ type, status }) => type === each.type && status === each.status)?.lastTransitionTime ??
        now,
    }));
  const next = { ...old, ...status };
  if (status.conditions) {
    const foreign = (old.conditions ?? []).filter(({ type }) => !ownTypes.includes(type));
    next.conditions = [...stamped(status.conditions, old.conditions), ...foreign];
  }
  if (status.listeners)
    next.listeners = status.listeners.map((each) => ({
      ...each,
      conditions: stamped(each.conditions, old.listeners?.find(({ name }) => name === each.name)?.conditions),
    }));
  for (const field of ["parents", "ancestors"] as const) {
    if (status[field] === undefined) continue;
    const before = old[field] ?? [];
    const own = before.filter((each) => each.controllerName === controllerName);
    const entries = status[field].map((each) => ({
      ...each,
      conditions: stamped(each.conditions, own.find((other) => isSameParent(each, other))?.conditions),
    }));
    // Two controllers that each put their entries last would never come to rest.
    if (equalJson(entries, own)) return undefined;
    next[field] = [...before.filter((each) => !own.includes(each)), ...entries];
  }
  const isSame = equalJson(withoutOrder(next), withoutOrder(old));
  return isSame ? undefined : next;
}

function isSameParent(a: ParentStatus, b: ParentStatus): boolean {
  return equalJson(a.parentRef ?? a.ancestorRef, b.parentRef ?? b.ancestorRef);
}

function withoutOrder(status: Status): object {
  return {
    ...status,
    conditions: Object.fromEntries((status.conditions ?? []).map((each) => [each.type, each])),
  };
}
