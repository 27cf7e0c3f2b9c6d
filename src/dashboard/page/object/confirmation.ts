/**
 * The dialog that confirms an action, such as Delete, on an API object (`subject`). If the action fails, the dialog
 * stays open and keeps its input.
 */
import type { ComponentChildren } from "preact";
import { h } from "preact";
import type { View } from "../html.ts";
import { tags } from "../html.ts";
import { useTask } from "../state.ts";
import { texts } from "../texts.ts";
import { actionButton, Dialog, errorAlert } from "../widgets.ts";
import type { Subject } from "./subject.ts";

const { button, div, form } = tags;

export interface DialogProps {
  subject: Subject;
  onClose: () => void;
}

interface ConfirmationProps {
  subject: Pick<Subject, "name">;
  onClose: () => void;
  verb: string;
  /** Performs the action. If undefined, the submit button is disabled. */
  onConfirm: (() => Promise<unknown>) | undefined;
  isDangerous?: boolean;
  children?: ComponentChildren;
}

export function Confirmation({
  subject,
  verb,
  onConfirm,
  onClose,
  isDangerous,
  children,
}: ConfirmationProps): View {
  const task = useTask();
  const onSubmit = (event: Event): void => {
    event.preventDefault();
    if (onConfirm !== undefined) task.run(() => onConfirm().then(onClose));
  };
  return h(
    Dialog,
    { title: `${verb} ${subject.name}`, onClose },
    form(
      { class: "stack", onSubmit },
      children,
      errorAlert(task.error),
      div(
        ".tools.end",
        actionButton(texts.cancel, onClose),
        button(
          {
            type: "submit",
            class: isDangerous ? "primary danger" : "primary",
            disabled: onConfirm === undefined,
            "aria-disabled": task.isBusy,
          },
          task.isBusy ? texts.working : verb,
        ),
      ),
    ),
  );
}
