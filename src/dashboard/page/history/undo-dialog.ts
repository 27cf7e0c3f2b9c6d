/** The dialog that shows the server's plan for an undelete or a rollback, and applies it once the user confirms. */
import { h } from "preact";
import { useState } from "preact/hooks";
import type { UndoPlan, UndoRequest, UndoResponse } from "../../protocol.ts";
import { addWarnings, dashboardApi } from "../api/connection.ts";
import type { View } from "../html.ts";
import { tags } from "../html.ts";
import { Confirmation } from "../object/confirmation.ts";
import { useLoaded } from "../state.ts";
import { texts } from "../texts.ts";
import { emptyState, errorAlert, notice, pill, showToast } from "../widgets.ts";
import { renderDiff } from "./diff.ts";

const { code, div, li, p, strong, ul } = tags;
const strings = texts.history;
export const taskTimeoutMs = 100_000;

interface UndoDialogProps {
  request: UndoRequest;
  /** Called after each attempt, because a failed one may have restored some objects. */
  onWritten?: () => void;
  onClose: () => void;
}

export function UndoDialog({ request, onWritten, onClose }: UndoDialogProps): View {
  const options = { timeoutMs: taskTimeoutMs };
  const loaded = useLoaded(
    (signal) => dashboardApi<UndoResponse>("undo", { ...options, body: request, signal, isIdempotent: true }),
    [],
  );
  const [plan = loaded.value?.plan, setPlan] = useState<UndoPlan | undefined>(undefined);
  async function apply(): Promise<void> {
    const body = { ...request, planId: plan!.id };
    const response = await dashboardApi<UndoResponse>("undo", { ...options, body }).finally(onWritten);
    setPlan(response.plan);
    if (response.result === undefined) throw new Error(strings.planChanged);
    addWarnings(response.result.notes);
    showToast(response.result.summary);
  }
  const verb = request.revision === undefined ? strings.undelete : strings.rollBack;
  const hasWork = plan?.steps.some(({ action }) => action !== "leave") === true;
  return h(
    Confirmation,
    { subject: request, verb, onConfirm: hasWork ? apply : undefined, onClose },
    plan === undefined ? (errorAlert(loaded.error) ?? emptyState(texts.loading)) : renderPlan(plan, hasWork),
  );
}

function renderPlan({ steps, hints, summary, command }: UndoPlan, hasWork: boolean): View {
  return div(
    ".stack.plan",
    p({}, hasWork ? `${summary}.` : strings.nothingToDo),
    steps.length > 0 &&
      ul(
        { class: "stack", tabIndex: 0 },
        steps.map(({ action, object, changes, notes }) =>
          li(
            {},
            p(
              {},
              pill(action === "leave" ? "busy" : "good", strings.stepActions[action]),
              " ",
              strong({}, object),
            ),
            changes.length > 0 && renderDiff(changes),
            notes.map((note) => notice(note)),
          ),
        ),
      ),
    p(".hint", hints.join(" ")),
    p(".hint", strings.command, code({}, command)),
  );
}
