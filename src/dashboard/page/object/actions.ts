/**
 * The action buttons, such as Scale and Delete, on the detail page of an object (`subject`). They are limited to those
 * that its kind supports and the user is allowed to use. Irreversible actions require confirmation.
 */
import { h } from "preact";
import { useState } from "preact/hooks";
import { useCanI } from "../api/permissions.ts";
import { formatTime } from "../format.ts";
import type { View } from "../html.ts";
import { tags } from "../html.ts";
import { href, objectHref } from "../route.ts";
import { useLoaded, useTask } from "../state.ts";
import { texts } from "../texts.ts";
import { actionButton, showToast, emptyState, errorAlert } from "../widgets.ts";
import type { DialogProps } from "./confirmation.ts";
import { Confirmation } from "./confirmation.ts";
import { Drain } from "./drain.ts";
import {
  cordon,
  remove,
  restart,
  resumeRollout,
  listRevisions,
  runJob,
  scale,
  suspend,
} from "./operations.ts";
import type { Subject } from "./subject.ts";

const { div, input, label, p, span, strong } = tags;
const strings = texts.actions;
/** The field is an int32. */
const maxReplicas = 2 ** 31 - 1;
const dialogs = { scale: Scale, restart: Restart, rollBack: RollBack, drain: Drain, delete: Delete };

export function Actions({ subject }: { subject: Subject }): View {
  const { kind, namespace, name, object } = subject;
  const [openDialog, setOpenDialog] = useState<keyof typeof dialogs | undefined>(undefined);
  const task = useTask();
  const canI = useCanI();
  const canPatch = canI("patch", kind.id, namespace, name);
  const canRollOut = canPatch && /^(deployments|statefulsets|daemonsets)\.apps$/.test(kind.id);
  const spec = object["spec"] as { unschedulable?: boolean; suspend?: boolean; paused?: boolean } | undefined;
  const [isCordoned, isSuspended] = [spec?.unschedulable === true, spec?.suspend === true];
  const dialogButton = (dialog: keyof typeof dialogs, className?: string) =>
    actionButton(strings[dialog], () => setOpenDialog(dialog), className);
  const toggleCordon = () =>
    task.run(() => cordon(subject, !isCordoned).then(() => showToast(strings.cordoned(name, !isCordoned))));
  const toggleSuspend = () =>
    task.run(() =>
      suspend(subject, !isSuspended).then(() => showToast(strings.suspended(name, !isSuspended))),
    );
  const resume = () =>
    task.run(() => resumeRollout(subject).then(() => showToast(strings.rolloutResumed(name))));
  const run = () =>
    task.run(async () => (location.hash = objectHref("jobs.batch", (await runJob(subject)).metadata)));
  return div(
    ".tools",
    kind.subresources.includes("scale") &&
      canI("patch", `${kind.id}/scale`, namespace, name) &&
      dialogButton("scale"),
    canRollOut &&
      (spec?.paused === true
        ? actionButton(strings.resumeRollout, resume)
        : [dialogButton("restart"), dialogButton("rollBack")]),
    kind.id === "cronjobs.batch" &&
      canI("create", "jobs.batch", namespace) &&
      actionButton(strings.runNow, run),
    kind.id === "cronjobs.batch" &&
      canPatch &&
      actionButton(isSuspended ? strings.resume : strings.suspend, toggleSuspend),
    kind.id === "nodes" &&
      canPatch &&
      actionButton(isCordoned ? strings.uncordon : strings.cordon, toggleCordon),
    kind.id === "nodes" && canPatch && canI("create", "pods/eviction") && dialogButton("drain"),
    kind.verbs.includes("delete") &&
      canI("delete", kind.id, namespace, name) &&
      dialogButton("delete", "danger"),
    errorAlert(task.error),
    openDialog && h(dialogs[openDialog], { subject, onClose: () => setOpenDialog(undefined) }),
  );
}

function Scale({ subject, onClose }: DialogProps): View {
  const [replicas, setReplicas] = useState(
    String((subject.object["spec"] as { replicas?: number } | undefined)?.replicas ?? ""),
  );
  const onConfirm = () =>
    scale(subject, Number(replicas)).then(() => showToast(strings.scaled(subject.name, Number(replicas))));
  return h(
    Confirmation,
    { subject, verb: strings.scale, onConfirm, onClose },
    label(
      ".field",
      strings.replicas,
      input({
        type: "number",
        min: 0,
        max: maxReplicas,
        required: true,
        value: replicas,
        onInput: (event) => setReplicas(event.currentTarget.value),
      }),
    ),
  );
}

function Restart({ subject, onClose }: DialogProps): View {
  const onConfirm = () => restart(subject).then(() => showToast(strings.restarted(subject.name)));
  return h(Confirmation, { subject, verb: strings.restart, onConfirm, onClose }, p({}, strings.restartLead));
}

function RollBack({ subject, onClose }: DialogProps): View {
  const { value, error } = useLoaded(() => listRevisions(subject), []);
  const earlier = value?.slice(1) ?? [];
  const [selected = earlier[0], setSelected] = useState<(typeof earlier)[number] | undefined>(undefined);
  const onConfirm =
    selected &&
    (() => selected.restore().then(() => showToast(strings.rolledBack(subject.name, selected.number))));
  return h(
    Confirmation,
    { subject, verb: strings.rollBack, onConfirm, onClose },
    errorAlert(error),
    value && earlier.length === 0 && emptyState(strings.noRevision),
    earlier.map((each) =>
      label(
        ".check",
        input({
          type: "radio",
          name: "revision",
          checked: each === selected,
          onChange: () => setSelected(each),
        }),
        span(
          {},
          strong({}, strings.revision(each.number)),
          ` ${each.images.join(", ")} `,
          span(".hint", formatTime(each.timeMs)),
        ),
      ),
    ),
  );
}

function Delete({ subject: current, onClose }: DialogProps): View {
  // Pin the object, in case another with the same name is created while the dialog is open.
  const [subject] = useState(current);
  async function onConfirm(): Promise<void> {
    await remove(subject);
    showToast(strings.deleted(subject.name));
    location.hash = href("list", subject.kind.id);
  }
  return h(
    Confirmation,
    { subject, verb: strings.delete, onConfirm, onClose, isDangerous: true },
    p({}, strings.deleteLead(subject.kind.kind)),
  );
}
