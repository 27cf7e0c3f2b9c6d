/**
 * Keeps lists of objects up to date, like an informer. Components that show the same list share one list and watch,
 * which is restarted whenever it ends.
 */
import { parseExactJson } from "#lib/base/exact-json.ts";
import { useLayoutEffect, useMemo } from "preact/hooks";
import { errorMessage, toError } from "#lib/base/errors.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { isVisible, sleep, Store, useStore } from "../state.ts";
import { texts } from "../texts.ts";
import type { RequestOptions } from "./connection.ts";
import { ApiError, hasCode, requestJson, stream, withQuery } from "./connection.ts";
import { onSessionEnd } from "./session.ts";

export interface Column {
  name: string;
  type: string;
  description: string;
  priority: number;
}

/** An object's metadata, with the table cells that kubectl prints for it. */
export type Row = KubeObject & { cells: unknown[]; receivedMs: number };

export interface Live<T> {
  /** Undefined until the first response arrives. */
  items: T[] | undefined;
  columns: Column[];
  error?: Error | undefined;
}

interface Page extends KubeObject {
  metadata: { resourceVersion?: string; continue?: string };
  items?: KubeObject[];
  columnDefinitions?: Column[] | null;
  rows?: { cells: unknown[]; object: KubeObject }[] | null;
}

export const tableType = "application/json;as=Table;v=v1;g=meta.k8s.io";
const pageSize = 2_000;
/** Changes within this window are rendered together. */
const batchWindowMs = 30;
/**
 * The watch is delayed so that the list renders first. No event is missed, because the watch starts at the list's
 * resourceVersion.
 */
const watchDelayMs = 100;
const retryMs = 1_000;
/** A watch is authorized only when it starts, so this limits how long a user who has lost a permission sees the objects. */
const watchTimeoutSeconds = 60;
/** The polling interval for resources that cannot be watched, or that the user cannot list yet. */
const pollIntervalMs = 15_000;
const notLoaded: Live<never> = { items: undefined, columns: [] };
const emptyStore = new Store(notLoaded);
const lists = new Map<string, LiveList>();

onSessionEnd(() => lists.forEach((list) => list.close()));

/** Lists and watches `path`, which may include selectors. Sends no request if `path` is undefined. */
export function useObjects<T = object>(path: string | undefined): Live<KubeObject & T> {
  return useLive(path, false) as Live<KubeObject & T>;
}

export function useRows(path: string | undefined): Live<Row> {
  return useLive(path, true) as Live<Row>;
}

function useLive(path: string | undefined, asTable: boolean): Live<KubeObject> {
  const key = `${asTable} ${path}`;
  const list = useMemo(() => {
    if (path !== undefined && !lists.has(key))
      lists.set(key, new LiveList(path, asTable, () => lists.delete(key)));
    return lists.get(key);
  }, [key]);
  useLayoutEffect(() => list?.retain(), [list]);
  return useStore<Live<KubeObject>>(list?.store ?? emptyStore);
}

/** Extracts the objects from a response or a watch event. */
export function itemsOf(page: Page): KubeObject[] {
  const receivedMs = Date.now();
  const type = { apiVersion: page.apiVersion ?? "", kind: page.kind?.replace(/List$/, "") ?? "" };
  const items: KubeObject[] =
    "columnDefinitions" in page || page.kind === "Table"
      ? (page.rows ?? []).map(({ cells, object }) => ({ metadata: object.metadata, cells, receivedMs }))
      : page.metadata !== undefined && "uid" in page.metadata
        ? [page]
        : (page.items ?? []).map((item) => ({ ...type, ...item }));
  for (const { metadata } of items) delete metadata.managedFields;
  return items;
}

class LiveList {
  readonly store = new Store<Live<KubeObject>>(notLoaded);
  readonly #path: string;
  readonly #accept: { accept?: string };
  readonly #onEnd: () => void;
  readonly #ended = new AbortController();
  #items = new Map<string, KubeObject>();
  #columns: Column[] = [];
  /** The resourceVersion to watch from. Undefined if a relist is needed. */
  #resourceVersion: string | undefined;
  #refCount = 0;
  #timer: number | undefined;

  constructor(path: string, asTable: boolean, onEnd: () => void) {
    this.#path = path;
    this.#accept = asTable ? { accept: tableType } : {};
    this.#onEnd = onEnd;
    void this.#listAndWatch(this.#ended.signal);
  }

  /**
   * Keeps the watch open until the returned function is called. The release is delayed, because the next page may use
   * the same list.
   */
  retain(): () => void {
    this.#refCount += 1;
    return () =>
      setTimeout(() => {
        if (--this.#refCount === 0) this.close();
      }, 100);
  }

  close(): void {
    if (!this.#ended.signal.aborted) this.#onEnd();
    this.#ended.abort();
  }

  async #listAndWatch(signal: AbortSignal): Promise<void> {
    let couldWatch = false;
    while (!signal.aborted) {
      let waitMs = retryMs;
      try {
        if (this.#resourceVersion === undefined)
          await this.#list(signal).then(() => sleep(watchDelayMs, signal));
        const startMs = performance.now();
        // Clear the previous error if the new watch does not fail right away.
        const clearErrorTimer = this.store.value.error && setTimeout(() => this.#publish(), retryMs);
        await this.#watch(signal).finally(() => clearTimeout(clearErrorTimer));
        couldWatch = true;
        // Avoid a busy loop if the watch ends immediately.
        waitMs = startMs + retryMs - performance.now();
      } catch (error) {
        const isRejected = hasCode(error, 400, 403, 404, 405);
        // If a permission was withdrawn, the next list shows whether the user may still see the objects.
        if (isRejected) [waitMs, couldWatch] = [couldWatch ? 0 : pollIntervalMs, false];
        // Relist on a 504 too: after a failover, the new node may be behind the previous one.
        const wasWatch = this.#resourceVersion !== undefined;
        if (isRejected || hasCode(error, 410, 504)) this.#resourceVersion = undefined;
        if (!wasWatch && !hasCode(error, 401, 410))
          this.store.set({ ...(isRejected ? notLoaded : this.store.value), error: toError(error) });
        else if (hasCode(error, 429, 500, 502, 503))
          this.store.set({
            ...this.store.value,
            error: new Error(texts.list.stale(errorMessage(error))),
          });
      }
      await sleep(waitMs, signal);
    }
  }

  async #list(signal: AbortSignal): Promise<void> {
    const items = new Map<string, KubeObject>();
    const isFirst = this.store.value.items === undefined;
    for (let next: string | undefined = ""; next !== undefined;) {
      const path = withQuery(this.#path, { limit: pageSize, continue: next, managedFields: "false" });
      const page: Page = await requestJson<Page>(path, { ...this.#accept, signal });
      for (const item of itemsOf(page)) items.set(keyOf(item), item);
      this.#columns = page.columnDefinitions ?? this.#columns;
      next = page.metadata.continue || undefined;
      if (next === undefined) this.#resourceVersion = page.metadata.resourceVersion ?? "";
      if (!isFirst && next !== undefined) continue;
      this.#items = items;
      this.#publish();
    }
  }

  async #watch(signal: AbortSignal): Promise<void> {
    const query = {
      watch: true,
      allowWatchBookmarks: true,
      resourceVersion: this.#resourceVersion,
      timeoutSeconds: watchTimeoutSeconds,
    };
    let watchError: ApiError | undefined;
    await streamLinesWhileVisible(withQuery(this.#path, query), { ...this.#accept, signal }, (line) => {
      const { type, object } = parseExactJson(line) as { type: string; object: Page };
      if (type === "ERROR") watchError = new ApiError(Number(object["code"]), String(object["message"]));
      else this.#applyEvent(type, object);
    });
    if (watchError !== undefined) throw watchError;
  }

  #applyEvent(type: string, page: Page): void {
    this.#resourceVersion = page.metadata.resourceVersion ?? this.#resourceVersion;
    if (type === "BOOKMARK") return;
    for (const item of itemsOf(page))
      if (type === "DELETED") this.#items.delete(keyOf(item));
      else this.#items.set(keyOf(item), item);
    this.#timer ??= setTimeout(() => this.#publish(), batchWindowMs + this.#items.size / 200);
  }

  #publish(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.store.set({ items: [...this.#items.values()], columns: this.#columns });
  }
}

/**
 * Passes each line of a stream to `onLine`. The stream opens once the tab is visible, and closes when the tab is
 * hidden.
 */
export async function streamLinesWhileVisible(
  path: string,
  options: RequestOptions & { signal: AbortSignal },
  onLine: (line: string) => void,
): Promise<void> {
  await isVisible.until(Boolean, options.signal);
  const hidden = new AbortController();
  const unsubscribe = isVisible.subscribe(() => hidden.abort());
  let rest = "";
  await stream(path, { ...options, signal: AbortSignal.any([options.signal, hidden.signal]) }, (text) => {
    const lines = (rest + text).split("\n");
    rest = lines.pop()!;
    for (const line of lines) onLine(line);
  }).finally(unsubscribe);
}

export function keyOf({ metadata }: KubeObject): string {
  return `${metadata.namespace ?? ""}/${metadata.name}`;
}
