/**
 * The dashboard's state management: observable values, and Preact hooks that tie asynchronous work to the lifetime of a
 * component.
 */
import { useEffect, useLayoutEffect, useReducer, useState } from "preact/hooks";

export class Store<T> {
  #value: T;
  readonly #listeners = new Set<() => void>();

  constructor(value: T) {
    this.#value = value;
  }

  get value(): T {
    return this.#value;
  }

  set(value: T): void {
    if (value === this.#value) return;
    this.#value = value;
    for (const listener of Array.from(this.#listeners)) listener();
  }

  subscribe(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Resolves once the value passes the test, or the signal aborts. */
  async until(test: (value: T) => boolean, signal: AbortSignal): Promise<void> {
    if (test(this.#value) || signal.aborted) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    const unsubscribe = this.subscribe(() => test(this.#value) && resolve());
    const stop = (): void => resolve();
    signal.addEventListener("abort", stop);
    await promise;
    signal.removeEventListener("abort", stop);
    unsubscribe();
  }
}

export function useStore<T>(store: Store<T>): T {
  const rerender = useRerender();
  const { value } = store;
  useLayoutEffect(() => {
    if (store.value !== value) rerender();
    return store.subscribe(rerender);
  }, [store]);
  return value;
}

/** Whether the browser tab is visible. A hidden tab sends almost no requests. */
export const isVisible = new Store(!document.hidden);
document.addEventListener("visibilitychange", () => isVisible.set(!document.hidden));

/** Resolves after the delay, or as soon as the signal aborts. */
export function sleep(delayMs: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      clearTimeout(timer);
      signal.removeEventListener("abort", end);
      resolve();
    };
    const timer = setTimeout(end, signal.aborted ? 0 : delayMs);
    signal.addEventListener("abort", end);
  });
}

/** Runs `effect` whenever `inputs` change. Its signal aborts on the next change, and when the component unmounts. */
export function useAbortableEffect(
  effect: (signal: AbortSignal) => unknown,
  inputs: readonly unknown[],
): void {
  useLayoutEffect(() => {
    const controller = new AbortController();
    void effect(controller.signal);
    return () => controller.abort();
  }, inputs);
}

export interface Loaded<T> {
  value?: T | undefined;
  error?: Error | undefined;
}

/** Loads a value. With `intervalMs` the value is polled, and a failed poll keeps the previous value. */
export function useLoaded<T>(
  load: (signal: AbortSignal) => Promise<T>,
  inputs: readonly unknown[],
  intervalMs?: number,
): Loaded<T> {
  const [loaded, setLoaded] = useState<Loaded<T>>({});
  useAbortableEffect(async (signal) => {
    let last: Loaded<T> = {};
    setLoaded(last);
    while (!signal.aborted) {
      last = await load(signal).then(
        (value) => ({ value }),
        (error: Error) => ({ value: last.value, error }),
      );
      if (!signal.aborted) setLoaded(last);
      if (intervalMs === undefined) return;
      await sleep(intervalMs, signal);
      await isVisible.until(Boolean, signal);
    }
  }, inputs);
  return loaded;
}

/**
 * Tracks an action that a button starts. `run` stores the error, so that the component can show it next to the button.
 */
export function useTask() {
  const [state, setState] = useState<{ isBusy: boolean; error?: Error }>({ isBusy: false });
  function run(task: () => Promise<unknown>): void {
    if (state.isBusy) return;
    setState({ isBusy: true });
    task().then(
      () => setState({ isBusy: false }),
      (error: Error) => setState({ isBusy: false, error }),
    );
  }
  return { ...state, run };
}

/** Returns the current time and re-renders periodically, for components that show ages. */
export function useNow(intervalMs: number): number {
  const rerender = useRerender();
  useEffect(() => {
    const timer = setInterval(() => isVisible.value && rerender(), intervalMs);
    return () => clearInterval(timer);
  }, [intervalMs]);
  return Date.now();
}

/** Returns true once the component has been mounted for `delayMs`. */
export function useElapsed(delayMs: number): boolean {
  const [hasElapsed, setElapsed] = useState(false);
  useAbortableEffect((signal) => sleep(delayMs, signal).then(() => signal.aborted || setElapsed(true)), []);
  return hasElapsed;
}

function useRerender(): () => void {
  return useReducer<number, void>((count) => count + 1, 0)[1];
}
