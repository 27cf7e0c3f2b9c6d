/**
 * A live, virtualized table with kubectl's columns. Arrow keys move between rows, and letter keys open a tab of the
 * row's object.
 */
import { useMemo, useRef, useState } from "preact/hooks";
import { dashboardApi, withQuery } from "../api/connection.ts";
import type { Kind } from "../api/kinds.ts";
import { kinds, titleOf } from "../api/kinds.ts";
import type { Column, Row } from "../api/live.ts";
import { keyOf } from "../api/live.ts";
import { toneOf } from "../format.ts";
import type { View } from "../html.ts";
import { tags } from "../html.ts";
import { objectHref } from "../route.ts";
import { useLoaded, useNow } from "../state.ts";
import { pill } from "../widgets.ts";
import type { DisplayColumn, Usages } from "./columns.ts";
import { displayColumns, textOf } from "./columns.ts";
import { inPreviousOrder, sortedBy } from "./rows.ts";
import { useVirtualScroll } from "./virtual-scroll.ts";
import { fitWidths, hasPills, naturalWidth } from "./widths.ts";

const { a, button, div, span, table, tbody, td, th, thead, tr } = tags;
const usageIntervalMs = 15_000;
const noUsages: Usages = {};
const canvas = new OffscreenCanvas(0, 0).getContext("2d")!;
const tabKeys = new Map(Object.entries({ y: "yaml", l: "logs", s: "shell", c: "metrics" }));

export interface TableProps {
  kind: Kind;
  /** Empty if the rows come from all namespaces or are cluster-scoped. */
  namespace: string;
  rows: readonly Row[];
  columns: readonly Column[];
  isWide: boolean;
}

export function Table({ kind, namespace, rows, columns, isWide }: TableProps): View {
  const usages = useUsages(kind, namespace);
  const showsNamespace = kind.namespaced && namespace === "";
  const visibleColumns = useMemo(
    () => displayColumns(columns, { showsNamespace, isWide, usages }),
    [columns, showsNamespace, isWide, usages],
  );
  const [order, setOrder] = useState({ name: visibleColumns[0]?.name, isDescending: false });
  const last = useRef<Row[]>([]);
  const sorted = (last.current = useMemo(() => {
    const column = visibleColumns.find(({ name }) => name === order.name) ?? visibleColumns[0];
    return sortedBy(
      inPreviousOrder(last.current, rows),
      (row) => column?.valueOf(row) ?? "",
      keyOf,
      order.isDescending,
    );
  }, [rows, visibleColumns, order]));
  const nowMs = useNow(1_000);
  const { scroller, measure, start, end, widthRem, abovePx, belowPx } = useVirtualScroll(sorted.length);
  const naturalWidths = useMemo(
    () => visibleColumns.map((column) => naturalWidth(column, rows, measureText)),
    [rows, visibleColumns],
  );
  const widths = fitWidths(naturalWidths, widthRem);
  const linkColumn =
    visibleColumns.find(({ name }) => name === "Object") ??
    visibleColumns.find(({ name }) => name === "Name") ??
    visibleColumns[0];

  const head = visibleColumns.map(({ name, description, isLargestFirst = false }, offset) => {
    const isSorted = name === order.name;
    const isDescending = isSorted ? !order.isDescending : isLargestFirst;
    return th(
      {
        scope: "col",
        style: { width: `${widths[offset]}rem` },
        "aria-sort": isSorted ? (order.isDescending ? "descending" : "ascending") : undefined,
      },
      button({ title: description, onClick: () => setOrder({ name, isDescending }) }, name),
    );
  });
  // Preact skips a vnode that it receives again, so scrolling renders only the rows that come into view.
  const rowCache = useMemo(
    () => new Map<Row, { index: number; view: View }>(),
    [visibleColumns, Math.floor(nowMs / 1000)],
  );
  const body = sorted.slice(start, end).map((row, offset) => {
    const index = start + offset;
    if (rowCache.get(row)?.index !== index) {
      const cells = visibleColumns.map((column) => {
        const text = textOf(column, row, nowMs);
        const content =
          column === linkColumn
            ? a({ href: hrefOf(kind, row, text) }, text || row.metadata.name)
            : cell(column, text);
        return td({ title: text.length > 15 ? text : undefined }, content);
      });
      rowCache.set(row, { index, view: tr({ key: keyOf(row), "aria-rowindex": index + 2 }, cells) });
    }
    return rowCache.get(row)!.view;
  });
  const spacer = (key: string, heightPx: number) =>
    heightPx > 0 && tr({ key, "aria-hidden": "true", style: { height: `${heightPx}px` } });
  return div(
    { class: "table", ref: scroller, onScroll: measure, onKeyDown: onRowKey },
    table(
      { "aria-label": titleOf(kind), "aria-rowcount": sorted.length + 1 },
      thead({}, tr({ "aria-rowindex": 1 }, head)),
      tbody({}, [spacer("above", abovePx), ...body, spacer("below", belowPx)]),
    ),
  );
}

function measureText(text: string, sizeRem: number, weight: number): number {
  canvas.font = `${weight} ${16 * sizeRem}px system-ui, sans-serif`;
  return canvas.measureText(text).width / 16;
}

/** Polls CPU and memory usage. Returns undefined for kinds other than pods and nodes. */
function useUsages({ id }: Kind, namespace: string): Usages | undefined {
  const hasUsage = id === "pods" || id === "nodes";
  const { value = noUsages } = useLoaded(
    async (signal) =>
      hasUsage ? dashboardApi<Usages>(withQuery(`usage/${id}`, { namespace }), { signal }) : undefined,
    [id, namespace],
    hasUsage ? usageIntervalMs : undefined,
  );
  return hasUsage ? value : undefined;
}

/** An event's row links to the involved object, which its cell names as in "pod/web". */
function hrefOf(kind: Kind, { metadata }: Row, text: string): string {
  const [type, name] = kind.kind === "Event" ? text.split("/") : [];
  const involvedKind = name && kinds.value?.find((each) => each.kind.toLowerCase() === type);
  return involvedKind
    ? objectHref(involvedKind.id, { name, namespace: involvedKind.namespaced ? metadata.namespace : "" })
    : objectHref(kind.id, metadata);
}

function cell(column: DisplayColumn, text: string): View | string {
  if (text === "<none>") return span(".hint", "–");
  if (column.name === "Ready" && /^(\d+)\/(?!\1$)\d+$/.test(text)) return span(".short", text);
  const tone = hasPills(column) ? toneOf(text) : undefined;
  return tone === undefined ? text : pill(tone, text);
}

function onRowKey(event: KeyboardEvent): void {
  const { key, ctrlKey, metaKey, altKey } = event;
  const row = (event.target as HTMLElement).closest("tr");
  const [link, tab] = [row?.querySelector("a"), tabKeys.get(key)];
  const next =
    key === "ArrowDown" ? row?.nextElementSibling : key === "ArrowUp" && row?.previousElementSibling;
  if (ctrlKey || metaKey || altKey) return;
  if (next) next.querySelector("a")?.focus();
  else if (link && tab) location.hash = `${link.hash}/${tab}`;
  else return;
  event.preventDefault();
}
