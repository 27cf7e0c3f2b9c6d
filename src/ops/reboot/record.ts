/**
 * The record of the latest rolling reboot. It is stored outside the Kubernetes API, so that no RBAC role can reboot a
 * machine.
 */
import * as v from "valibot";

export const rebootKey = "/trivet/reboot";
/** The route under /trivet/v1/. */
export const rebootRoute = "reboot";

/** The node is done when its boot ID is no longer this one. */
const targetSchema = v.object({
  name: v.string(),
  role: v.picklist(["control-plane", "worker", "witness"]),
  bootId: v.string(),
});

export const rebootSchema = v.object({
  /** Each write increases it by one, or is refused. */
  revision: v.number(),
  /** An automatic reboot is "postponed" if it could not begin. */
  state: v.picklist(["running", "done", "cancelled", "failed", "postponed"]),
  isCancelRequested: v.exactOptional(v.boolean()),
  /** The maintenance window of an automatic reboot. */
  window: v.exactOptional(v.string()),
  /** How long a wait may last without progress. */
  timeoutMs: v.number(),
  remaining: v.array(targetSchema),
  current: v.optional(
    v.object({
      ...targetSchema.entries,
      stage: v.picklist(["draining", "rebooting"]),
      wasCordoned: v.boolean(),
    }),
  ),
  rebooted: v.array(v.string()),
  /** What was unhealthy at the start, and is not waited for: the number of pods by workload, and volumes. */
  tolerated: v.object({ pods: v.record(v.string(), v.number()), volumes: v.array(v.string()) }),
  /** What the reboot is waiting for, or why it has stopped. */
  reason: v.optional(v.string()),
});
export type Reboot = v.InferOutput<typeof rebootSchema>;

/** Returns a line for `trivet status`, unless there is nothing to say. */
export function describeReboot({ state, current, remaining, reason }: Reboot): string | undefined {
  if (state === "postponed") return `postponed, because ${reason}`;
  if (state === "failed")
    return `stopped, because ${reason}; run "trivet reboot --cluster" again, or dismiss this with "trivet reboot --cancel"`;
  if (state !== "running") return undefined;
  const activity = current === undefined ? "checking the cluster" : `${current.stage} ${current.name}`;
  const next = remaining.length === 0 ? "" : `, then ${remaining.map(({ name }) => name).join(", ")}`;
  return `${activity}${next}${reason === undefined ? "" : `: ${reason}`}`;
}
