/** Small components that all pages share. */
import type { ComponentChildren } from "preact";
import { useEffect, useId, useLayoutEffect, useRef } from "preact/hooks";
import type { Tone } from "./format.ts";
import type { View } from "./html.ts";
import { icon, tags } from "./html.ts";
import { Store, useStore } from "./state.ts";
import { texts } from "./texts.ts";

const { button, dialog, div, h1, h2, header, p, section, span } = tags;
const toastDurationMs = 8_000;
const toast = new Store<{ text: string } | undefined>(undefined);

export function pill(tone: Tone | undefined, text: string): View {
  return span(`.pill.${tone ?? "idle"}`, text);
}

/** Renders an error inline. Renders nothing if there is no error. */
export function errorAlert(error: Error | undefined): View | undefined {
  return error && p({ class: "notice bad", role: "alert" }, error.message);
}

export function notice(text: string, ...actions: ComponentChildren[]): View {
  return div({ class: "notice busy", role: "status" }, span({}, text), ...actions);
}

export function emptyState(text: string): View {
  return p(".empty", text);
}

export function card(title: string, aside: ComponentChildren, ...children: ComponentChildren[]): View {
  return section(".card", header({}, h2({}, title), aside), ...children);
}

export function actionButton(text: string, onClick: () => void, className = ""): View {
  return button({ type: "button", class: className, onClick }, text);
}

/** Renders the page heading and sets the title of the browser tab. */
export function Heading({ title, children }: { title: string; children?: ComponentChildren }): View {
  useEffect(() => void (document.title = texts.frame.tabTitle(title)), [title]);
  return header(".heading", h1(title.length > 63 ? ".long" : {}, title), children);
}

/** A modal dialog that is open while it is mounted. */
export function Dialog(props: {
  title: string;
  onClose: () => void;
  className?: string;
  children?: ComponentChildren;
}): View {
  const { title, onClose, className, children } = props;
  const element = useRef<HTMLDialogElement>(null);
  const id = useId();
  useLayoutEffect(() => {
    const [shown, previousFocus] = [element.current!, document.activeElement as HTMLElement | null];
    shown.showModal();
    return () => {
      shown.close();
      previousFocus?.focus();
    };
  }, []);
  const onClosed = (): void => {
    if (element.current?.isConnected === true) onClose();
  };
  return dialog(
    { ref: element, class: className, "aria-labelledby": id, onClose: onClosed },
    h2({ id }, title),
    children,
    button(
      { type: "button", class: "quiet close", "aria-label": texts.close, onClick: onClose },
      icon("close"),
    ),
  );
}

/** Shows a success message as a toast. Errors are shown inline instead. */
export function showToast(text: string): void {
  toast.set({ text });
}

export function Toast(): View {
  const shown = useStore(toast);
  useEffect(() => {
    // The timer may fire after the next toast was set, but before this effect's cleanup.
    const timer = setTimeout(() => toast.value === shown && toast.set(undefined), toastDurationMs);
    return () => clearTimeout(timer);
  }, [shown]);
  useLayoutEffect(() => () => toast.set(undefined), []);
  return div({ class: "announcement", role: "status" }, shown && p({}, icon("good"), shown.text));
}
