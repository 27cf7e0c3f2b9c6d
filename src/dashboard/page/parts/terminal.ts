/** A terminal, built on xterm.js. Output from a container can neither open a link nor access the clipboard. */
import { FitAddon } from "@xterm/addon-fit";
import { Terminal } from "@xterm/xterm";

export interface TerminalOptions {
  nonce: string;
  label: string;
  onInput(text: string): void;
  onSize(columns: number, rows: number): void;
  /** Called when the user presses Shift+Tab to move the focus out of the terminal. */
  onLeave(): void;
}

export interface Screen {
  /**
   * Resolves once the output is rendered. During a replay, terminal queries get no response, because they already
   * received one.
   */
  write(bytes: Uint8Array, isReplay: boolean): Promise<void>;
  reset(): void;
  close(): void;
}

export function createScreen(parent: HTMLElement, options: TerminalOptions): Screen {
  allowInlineStyles(options.nonce);
  const terminal = new Terminal({
    logLevel: "off",
    fontFamily: getComputedStyle(parent).fontFamily,
    fontSize: parseFloat(getComputedStyle(parent).fontSize),
    theme: { background: "#0b0f17", foreground: "#dbe3f0" },
    scrollback: 5_000,
    screenReaderMode: true,
    linkHandler: { activate() {} },
  });
  const fitAddon = new FitAddon();
  let isReplaying = false;
  terminal.loadAddon(fitAddon);
  terminal.open(parent);
  terminal.textarea?.setAttribute("aria-label", options.label);
  terminal.onData((text) => isReplaying || options.onInput(text));
  terminal.attachCustomKeyEventHandler((event) => {
    if (event.key !== "Tab" || !event.shiftKey) return true;
    event.preventDefault();
    options.onLeave();
    return false;
  });
  const observer = new ResizeObserver(() => {
    fitAddon.fit();
    options.onSize(terminal.cols, terminal.rows);
  });
  observer.observe(parent);
  fitAddon.fit();
  terminal.focus();
  return {
    async write(bytes, isReplay) {
      isReplaying = isReplay;
      await new Promise<void>((resolve) => terminal.write(bytes, resolve));
      isReplaying = false;
    },
    reset() {
      terminal.reset();
      terminal.focus();
    },
    close() {
      observer.disconnect();
      terminal.dispose();
    },
  };
}

/**
 * Makes xterm.js work under the content security policy. It does not support a nonce, and parts of it ignore
 * `documentOverride`. After this call, style elements that scripts create get the nonce, and a span's style attribute
 * is set through the CSSOM, which the policy allows.
 */
function allowInlineStyles(nonce: string): void {
  document.createElement = (name: string) => {
    const element = Document.prototype.createElement.call(document, name);
    if (name === "style") element.nonce = nonce;
    if (name === "span")
      element.setAttribute = (attribute, value) => {
        if (attribute === "style") element.style.cssText = value;
        else Element.prototype.setAttribute.call(element, attribute, value);
      };
    return element;
  };
}
