/**
 * The Shell tab: a terminal in one of a pod's containers, or in an ephemeral debug container. The session survives a
 * reload.
 */
import type { Pod } from "#kube/kinds/types/core-v1.d.ts";
import { h } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import type { ShellTarget } from "../../protocol.ts";
import { useCanI } from "../api/permissions.ts";
import type { View } from "../html.ts";
import { tags } from "../html.ts";
import { dropdown } from "../list/controls.ts";
import { Confirmation } from "../object/confirmation.ts";
import { patch } from "../object/operations.ts";
import type { Subject } from "../object/subject.ts";
import { nonce, useLazyModule } from "../parts/load.ts";
import type { Screen } from "../parts/terminal.ts";
import { useTask, useAbortableEffect } from "../state.ts";
import { texts } from "../texts.ts";
import { actionButton, errorAlert, notice } from "../widgets.ts";
import type { ShellSession } from "./shell-session.ts";
import {
  closeShell,
  loadShellSession,
  saveShellSession,
  resizeShell,
  streamOutput,
  startShell,
  createInputSender,
} from "./shell-session.ts";

const { div, input, label, p, span } = tags;
const strings = texts.shell;

export function ShellTab({ subject }: { subject: Subject }): View {
  const { namespace, name: pod, object } = subject;
  const { ephemeralContainerStatuses } = (object as Pod).status ?? {};
  const running = runningContainers(object as Pod);
  const toolbar = useRef<HTMLDivElement>(null);
  const session = useShellSession(subject, () => toolbar.current?.querySelector("button")?.focus());
  const [container = running[0], setContainer] = useState(session.container);
  const [isDebugDialogOpen, setDebugDialogOpen] = useState(false);
  /** A debug container to attach to as soon as it runs. */
  const [pendingContainer, setPendingContainer] = useState<string>();
  const canI = useCanI();
  useEffect(() => {
    if (pendingContainer === undefined || !running.includes(pendingContainer)) return;
    setPendingContainer(undefined);
    setContainer(pendingContainer);
    session.start(pendingContainer, "attach");
  }, [pendingContainer, running.join()]);

  const { waiting, terminated } =
    ephemeralContainerStatuses?.find(({ name }) => name === pendingContainer)?.state ?? {};
  const progress = waiting ?? terminated;
  return div(
    ".stack.filling",
    div(
      { class: "tools", ref: toolbar },
      session.container !== undefined
        ? [
            actionButton(strings.end, session.close),
            actionButton(strings.reset, session.reset),
            span(".hint", strings.keys(session.container)),
          ]
        : [
            running.length > 1 &&
              dropdown(
                texts.logs.container,
                container!,
                running.map((name) => [name, name] as const),
                setContainer,
              ),
            container === undefined
              ? span(".hint", strings.nothingRuns)
              : actionButton(strings.start, () => session.start(container, "exec"), "primary"),
            canI("patch", "pods/ephemeralcontainers", namespace, pod) &&
              canI("create", "pods/attach", namespace, pod) &&
              actionButton(strings.debug, () => setDebugDialogOpen(true)),
          ],
    ),
    errorAlert(session.error),
    pendingContainer && notice(strings.awaiting(pendingContainer, progress?.message ?? progress?.reason)),
    session.endReason !== undefined && notice(strings.ended(session.endReason)),
    div(".terminal", div({ ref: session.element })),
    isDebugDialogOpen &&
      h(DebugDialog, {
        subject,
        targetName: container,
        onAdded: setPendingContainer,
        onClose: () => setDebugDialogOpen(false),
      }),
  );
}

/** Returns the names in the order of the spec, so that the first is the one that kubectl would choose, if that runs. */
function runningContainers({ metadata, spec, status }: Pod): string[] {
  const running = [
    status?.containerStatuses,
    status?.initContainerStatuses,
    status?.ephemeralContainerStatuses,
  ]
    .flatMap((statuses) => statuses ?? [])
    .filter(({ state }) => state?.running)
    .map(({ name }) => name);
  const declared = [spec?.containers, spec?.initContainers, spec?.ephemeralContainers].flatMap((containers) =>
    (containers ?? []).map(({ name }) => name),
  );
  const annotated = metadata.annotations?.["kubectl.kubernetes.io/default-container"] ?? "";
  return [...new Set([annotated, ...declared])].filter((name) => running.includes(name));
}

/** Connects the pod's shell session to a terminal in `element`. `onLeave` moves the focus out of the terminal. */
function useShellSession({ namespace, name: pod, object }: Subject, onLeave: () => void) {
  const { uid = "" } = object.metadata;
  const [resumed] = useState(() => loadShellSession(uid));
  const [shell, setShell] = useState(resumed);
  const [endReason, setEndReason] = useState<string>();
  const [inputError, setInputError] = useState<Error>();
  const { value: terminal, error: loadError } = useLazyModule("terminal");
  const element = useRef<HTMLDivElement>(null);
  const screen = useRef<Screen>(null);
  const task = useTask();

  function replaceShell(next: ShellSession | undefined): void {
    saveShellSession(uid, next);
    if (next) setEndReason(undefined);
    setShell(next);
  }
  async function runSession(signal: AbortSignal): Promise<void> {
    if (!terminal || !shell) return;
    const onSize = (columns: number, rows: number) => resizeShell(shell, columns, rows);
    const options = {
      nonce,
      label: strings.label,
      onInput: createInputSender(shell, setInputError, signal),
      onSize,
      onLeave,
    };
    const newScreen = (screen.current = terminal.createScreen(element.current!, options));
    signal.addEventListener("abort", () => newScreen.close());
    const reason = await streamOutput(shell, newScreen, shell === resumed, signal);
    if (signal.aborted) return;
    saveShellSession(uid, undefined);
    setEndReason(reason);
    setInputError(undefined);
    // The request fails if the node is gone, and then the shell is gone too.
    await closeShell(shell).catch(() => undefined);
  }
  useAbortableEffect(runSession, [terminal, shell]);

  return {
    element,
    endReason,
    /** Undefined unless a shell is open. */
    container: endReason === undefined ? shell?.container : undefined,
    error: loadError ?? task.error ?? inputError,
    start: (container: string, way: ShellTarget["way"]) =>
      task.run(() => startShell({ namespace, pod, way }, container).then(replaceShell)),
    close: () => task.run(() => closeShell(shell!).then(() => replaceShell(undefined))),
    reset: () => screen.current?.reset(),
  };
}

function DebugDialog({
  subject,
  targetName,
  onAdded,
  onClose,
}: {
  subject: Subject;
  /** The running container whose process namespace the debug container shares. */
  targetName: string | undefined;
  onAdded: (name: string) => void;
  onClose: () => void;
}): View {
  const [image, setImage] = useState("busybox");
  async function addDebugContainer(): Promise<void> {
    const name = `debugger-${Math.random().toString(36).slice(2, 7)}`;
    const { containers = [], initContainers = [] } = (subject.object as Pod).spec ?? {};
    const target = [...containers, ...initContainers].find((each) => each.name === targetName);
    // Copy the security context, so that the debug container passes the same Pod Security level as the pod.
    const securityContext = (target ?? containers[0])?.securityContext;
    const added = {
      name,
      image: image.trim(),
      command: ["sh"],
      stdin: true,
      tty: true,
      targetContainerName: target?.name,
      securityContext,
      imagePullPolicy: "IfNotPresent",
    };
    await patch(
      subject,
      "strategic-merge",
      { spec: { ephemeralContainers: [added] } },
      "ephemeralcontainers",
    );
    onAdded(name);
  }
  return h(
    Confirmation,
    { subject, verb: strings.debugVerb, onConfirm: addDebugContainer, onClose },
    p({}, strings.debugLead),
    label(
      ".field",
      strings.image,
      input({
        type: "text",
        required: true,
        value: image,
        onInput: (event) => setImage(event.currentTarget.value),
      }),
    ),
  );
}
