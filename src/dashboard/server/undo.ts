/**
 * Runs `trivet undelete` or `trivet rollback` for the dashboard: the commands' planner and executor, with the user's
 * permissions and the part of the history that the user may see.
 */
import { createHash } from "node:crypto";
import { errorMessage, ignoreReasons, StatusError } from "#lib/base/errors.ts";
import type { Clock } from "#lib/base/ports.ts";
import type { Client } from "#kube/client/types.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { executePlan } from "#ops/undo/execute.ts";
import { creatableCopyOf } from "#ops/undo/plan/content.ts";
import type { GuardedStep } from "#ops/undo/plan/data-guard.ts";
import { idOf, titleOf, typeOf } from "#ops/undo/plan/identity.ts";
import type { Step } from "#ops/undo/plan/step.ts";
import type { Change } from "#ops/undo/plan/timeline.ts";
import { volumeNameOf } from "#ops/undo/plan/volumes.ts";
import { prepareUndo } from "#ops/undo/prepare.ts";
import { reportSteps, summarize } from "#ops/undo/report.ts";
import { localVolumeTrash } from "#storage/local/trash.ts";
import type { UndoPlan, UndoRequest, UndoResponse } from "../protocol.ts";
import type { Viewer } from "./history.ts";
import { readableChanges } from "./history.ts";
import { isAllowed } from "./http.ts";

export interface UndoEnvironment {
  clock: Clock;
  /** How long to wait for a pending deletion or a webhook. The node's other dashboard tasks wait meanwhile. */
  timeoutMs: number;
  /** Returns the changes since the viewer's journal was read. */
  readNewChanges(): Promise<Change[]>;
}

const maxFailures = 30;

/** Returns the plan, and applies it if the request confirms it. Rejects if a step fails. */
export async function undo(
  viewer: Viewer,
  request: UndoRequest,
  environment: UndoEnvironment,
): Promise<UndoResponse> {
  const { inputs, steps, plan } = await planFor(viewer, request, environment).catch(
    rejectAs("BadRequest", ""),
  );
  if (request.planId !== plan.id) return { plan };
  const notes: string[] = [];
  const note = (step: Step, text: string) => void notes.push(`${titleOf(step.object)}: ${text}`);
  const failures = await executePlan(
    { ...inputs, ...environment, note, onWait: () => undefined },
    steps,
  ).catch(rejectAs("Conflict", ": follow the notes above, then confirm again"));
  const summary = summarize(
    steps.filter((step) => !failures.has(step)),
    "done",
  );
  if (failures.size === 0) return { plan, result: { summary, notes } };
  const reasons = [...failures]
    .slice(0, maxFailures)
    .map(([step, reason]) => `${titleOf(step.object)}: ${reason}`);
  const counts = [summary, `${failures.size} failed`].filter(Boolean).join(", ");
  throw new StatusError(
    "Conflict",
    [`${counts}: fix the cause, then confirm again`, ...reasons, ...notes].join("\n"),
  );
}

async function planFor(viewer: Viewer, request: UndoRequest, environment: UndoEnvironment) {
  const { client, journal } = viewer;
  const { type, namespace, name, revision } = request;
  const history = {
    journal: { ...journal, changes: await readableChanges(viewer, journal.changes) },
    readNewChanges: async () => readableChanges(viewer, await environment.readNewChanges()),
  };
  const verb = revision === undefined ? "undelete" : "rollback";
  const flags = { ...(namespace && { namespace }), ...(revision !== undefined && { to: String(revision) }) };
  const { inputs, hints, ...prepared } = await prepareUndo(
    { client: withForbiddenListsEmpty(viewer, namespace), trash: localVolumeTrash(client), history },
    { verb, words: [`${type}/${name}`], flags },
    { revision: journal.end.revision, timeMs: environment.clock.nowMs() },
  );
  const canSeeVolumes = await isAllowed(client, { verb: "list", resource: "persistentvolumes" });
  const steps = canSeeVolumes ? prepared.steps : prepared.steps.map(skipBoundClaim);
  const words = [verb, safeWord(`${type.toLowerCase()}/${name}`), namespace && `-n ${namespace}`];
  const plan: UndoPlan = {
    id: planIdOf(steps),
    command: ["sudo trivet", ...words, flags.to && `--to ${flags.to}`].filter(Boolean).join(" "),
    summary: summarize(steps, "planned"),
    hints,
    steps: reportSteps(inputs.timeline, steps, () => false),
  };
  return { inputs, steps, plan };
}

/** Without access to the PVC's volume, the plan would create an empty PVC, in the place of one that can get its data. */
function skipBoundClaim(step: GuardedStep): GuardedStep {
  const { action, object, past = object } = step;
  if (action !== "create" || typeOf(past) !== "PersistentVolumeClaim" || !volumeNameOf(past)) return step;
  const { namespace, name } = past.metadata;
  const note = `restoring the PVC with its data needs access to PersistentVolumes: ask an administrator to run "trivet undelete pvc ${name} -n ${namespace}"`;
  return { action: "leave", object, notes: [note], retain: [] };
}

/** Covers what each step writes and overwrites. It omits what changes without a user: the status, and ages in notes. */
function planIdOf(steps: readonly Step[]): string {
  const contentOf = (object: KubeObject) => ({ ...creatableCopyOf(object), status: undefined });
  const writes = steps
    .filter(({ action }) => action !== "leave")
    .map(({ action, object, live }) =>
      JSON.stringify([
        idOf(object),
        action,
        contentOf(object),
        action !== "create" && live && contentOf(live),
      ]),
    );
  return createHash("sha256").update(writes.toSorted().join()).digest("hex");
}

/**
 * Wraps the client for planning, which lists every kind. Kinds that the user cannot list appear empty, as they do in the
 * filtered journal.
 */
function withForbiddenListsEmpty({ client, definitions }: Viewer, namespace: string): Client {
  const list: Client["list"] = async (resource, options) =>
    resource.plural === "customresourcedefinitions"
      ? { items: definitions as never[], resourceVersion: "" }
      : ((await client.list(resource, options).catch(ignoreReasons("Forbidden"))) ??
        (await client
          .list(resource, { ...options, namespace })
          .catch(ignoreReasons("Forbidden", "NotFound"))) ?? {
          items: [],
          resourceVersion: "",
        });
  return { ...client, list };
}

/** The commands report expected failures as plain errors. */
function rejectAs(reason: "BadRequest" | "Conflict", advice: string): (cause: unknown) => never {
  return (cause) => {
    throw cause instanceof StatusError
      ? cause
      : new StatusError(reason, errorMessage(cause) + advice, { cause });
  };
}

/** RBAC object names may contain shell metacharacters, and users paste the command into a shell. */
function safeWord(word: string): string {
  return /^[\w./:-]+$/.test(word) ? word : "KIND/NAME";
}
