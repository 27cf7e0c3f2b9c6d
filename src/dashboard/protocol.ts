/**
 * The JSON messages that the dashboard's browser page and its server exchange under /trivet/dashboard/api/. An error is
 * a Status, as in the Kubernetes API.
 */
import type { Problem } from "#ops/diagnostics/problem.ts";
import type { Step } from "#ops/undo/plan/step.ts";
import type { Tone } from "./page/format.ts";

/** The pod counts and problems for the overview page. Completed pods are excluded. */
export interface PodSummary {
  /** Unscheduled pods are counted under the node name "". */
  nodes: NodePodSummary[];
  problems: Problem[];
  /** The number of unhealthy pods that were not diagnosed. */
  unread: number;
}

export interface NodePodSummary {
  node: string;
  count: number;
  ready: number;
  /** The first few unhealthy pods. `tone` selects the status colour. */
  unwell: { name: string; state: string; tone: Tone }[];
}

export interface TimeSeries {
  /** Seconds since the epoch. */
  times: number[];
  /** Each series has one value per entry of `times`. A missing sample is null. */
  series: Partial<Record<SeriesName, (number | null)[]>>;
}

/**
 * Units: cores (cpu), bytes (memory), bytes per second (received, sent), requests per second (requests, failures) and
 * seconds (latency).
 */
export type SeriesName = "cpu" | "memory" | "received" | "sent" | "requests" | "failures" | "latency";

/** The latest resource usage of a pod or node. */
export interface Usage {
  cpu?: number | undefined;
  memory: number;
}

/**
 * Shell requests go to PREFIX/namespaces/N/pods/P/exec or /attach, outside the dashboard's own path. `kubectl proxy`
 * rejects paths of this form by default, and a dashboard shell must not bypass that filter.
 */
export const shellsPrefix = "/api/trivet/shells";

export interface ShellTarget {
  namespace: string;
  pod: string;
  /** The pod subresource. "attach" connects to the container's main process instead of starting a shell. */
  way: "exec" | "attach";
}

export function shellPath({ namespace, pod, way }: ShellTarget): string {
  return `${shellsPrefix}/namespaces/${namespace}/pods/${pod}/${way}`;
}

export interface ShellOutput {
  /** The output, base64-encoded. */
  data: string;
  /** The offset for the next read. */
  offset: number;
  /** The reason why the shell exited, or empty for a normal exit. Set only once all output has been read. */
  end?: string;
}

export interface Issuer {
  url: string;
  clientId: string;
  scope: string;
}

/**
 * Identifies an object in the undo history, Trivet's record of earlier object versions. `type` is the kind and group,
 * such as "Secret" or "Deployment.apps".
 */
export interface HistoryObject {
  type: string;
  namespace: string;
  name: string;
}

export interface HistoryChange extends HistoryObject {
  revision: number;
  timeMs: number;
  action: "created" | "changed" | "deleted";
  /** The field manager of the write. `user` is set if the audit log contains the write. */
  manager: string;
  user?: string | undefined;
  /**
   * `lines` is the diff of this change. `linesUntilNow` is the diff from the state before it to the current state. Both
   * omit the values of Secrets.
   */
  lines: string[];
  linesUntilNow: string[];
}

export interface ChangeHistory {
  /** The time from which `changes` is complete. Undefined if the undo history is disabled. */
  startMs?: number;
  /** Sorted oldest first. */
  changes: HistoryChange[];
  notes: string[];
}

/** Without `revision`, this is `trivet undelete`. With it, this is `trivet rollback --to REVISION`. */
export interface UndoRequest extends HistoryObject {
  revision?: number | undefined;
  /** The ID of the plan that the user has confirmed. Nothing is written unless the current plan has this ID. */
  planId?: string | undefined;
}

export interface UndoPlan {
  id: string;
  /** The equivalent command line, to whose flags the hints and notes may refer. */
  command: string;
  summary: string;
  hints: string[];
  steps: { action: Step["action"]; object: string; changes: string[]; notes: string[] }[];
}

export interface UndoResponse {
  plan: UndoPlan;
  /** Set if the plan was applied. `notes` are the deviations from it. */
  result?: { summary: string; notes: string[] };
}

/**
 * A task that runs in a child process, because it would leave the node's process with a large heap. "past" reads the
 * undo history, "undo" restores an earlier version, and "risks" finds workloads that would not survive a node failure.
 */
export type WorkerTask =
  | { task: "past"; scope: Partial<HistoryObject> }
  | { task: "undo"; request: UndoRequest }
  | { task: "risks" };
