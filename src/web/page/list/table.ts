/** A live table with kubectl's columns, of any length. Arrow keys go from row to row. */
import { useMemo, useState } from "preact/hooks";
import { formatDuration } from "#kinds/time.ts";
import type { Kind } from "../api/kinds.ts";
import { titleOf } from "../api/kinds.ts";
import type { Column, Row } from "../api/live.ts";
import { keyOf } from "../api/live.ts";
import { toneOf } from "../format.ts";
import type { View } from "../html.ts";
import { tags } from "../html.ts";
import { objectHref } from "../route.ts";
import { useNow } from "../state.ts";
import { texts } from "../texts.ts";
import { pill } from "../widgets.ts";
import { cellText, durationMs, sortedBy } from "./rows.ts";
import { useWindow } from "./window.ts";

const { a, button, div, span, table, tbody, td, th, thead, tr } = tags;
/** Widths follow so many rows, so that columns stand still while the rest scrolls by. */
const measuredRows = 300;

interface Shown {
  name: string;
  description: string;
  /** A number in a column of ages is the moment since which it counts, negated. */
  valueOf: (row: Row) => string | number;
  isAge: boolean;
}

export interface TableProps {
  kind: Kind;
  rows: readonly Row[];
  columns: readonly Column[];
  showsNamespace: boolean;
  isWide: boolean;
}

export function Table({ kind, rows, columns, showsNamespace, isWide }: TableProps): View {
  const shown = useMemo(
    () => shownColumns(columns, showsNamespace, isWide),
    [columns, showsNamespace, isWide],
  );
  const [order, setOrder] = useState({ name: shown[0]?.name, isDescending: false });
  const sorted = useMemo(() => {
    const column = shown.find(({ name }) => name === order.name) ?? shown[0];
    return sortedBy(rows, (row) => column?.valueOf(row) ?? "", order.isDescending);
  }, [rows, shown, order]);
  const nowMs = useNow(1_000);
  const { scroller, measure, start, end, abovePx, belowPx } = useWindow(sorted.length);
  const widths = useMemo(() => shown.map((column) => widthOf(column, rows)), [rows, shown]);
  const linked = shown.find(({ name }) => name === "Name" || name === "Object") ?? shown[0];

  const head = shown.map(({ name, description }, at) => {
    const isSorted = name === order.name;
    const onClick = () => setOrder({ name, isDescending: isSorted && !order.isDescending });
    return th(
      {
        scope: "col",
        style: { width: `${widths[at]}ch` },
        "aria-sort": isSorted ? (order.isDescending ? "descending" : "ascending") : undefined,
      },
      button({ title: description, onClick }, name),
    );
  });
  const body = sorted.slice(start, end).map((row, at) =>
    tr(
      { key: keyOf(row), "aria-rowindex": start + at + 2 },
      shown.map((column) => {
        const value = column.valueOf(row);
        const text =
          column.isAge && typeof value === "number"
            ? formatDuration(Math.max(0, nowMs + value))
            : String(value);
        const content =
          column === linked
            ? a({ href: objectHref(kind.id, row.metadata) }, text || row.metadata.name)
            : cell(column, text);
        return td({ title: text.length > 30 ? text : undefined }, content);
      }),
    ),
  );
  const spacer = (key: string, heightPx: number) =>
    heightPx > 0 && tr({ key, "aria-hidden": "true", style: { height: `${heightPx}px` } });
  return div(
    { class: "table", ref: scroller, onScroll: measure, onKeyDown: stepThroughRows },
    table(
      { "aria-label": titleOf(kind), "aria-rowcount": sorted.length + 1 },
      thead({}, tr({ "aria-rowindex": 1 }, head)),
      tbody({}, [spacer("above", abovePx), ...body, spacer("below", belowPx)]),
    ),
  );
}

function shownColumns(columns: readonly Column[], showsNamespace: boolean, isWide: boolean): Shown[] {
  const shown = columns.flatMap(({ name, description, type, priority }, at): Shown[] => {
    if (priority > 0 && !isWide && name !== "Node") return [];
    const isAge = type === "date" || /^(Age|(Last|First) Seen|Last Schedule)$/.test(name);
    const valueOf = ({ cells, metadata, receivedMs }: Row): string | number => {
      if (name === "Age" && metadata.creationTimestamp) return -Date.parse(metadata.creationTimestamp);
      const value = cells[at];
      const ageMs = isAge ? durationMs(cellText(value)) : undefined;
      return ageMs !== undefined
        ? ageMs - receivedMs
        : typeof value === "number" && !isAge
          ? value
          : cellText(value);
    };
    return [{ name, description, isAge, valueOf }];
  });
  const namespace = {
    name: texts.namespace,
    description: "",
    isAge: false,
    valueOf: (row: Row) => row.metadata.namespace ?? "",
  };
  return showsNamespace ? shown.toSpliced(1, 0, namespace) : shown;
}

function widthOf({ name, isAge, valueOf }: Shown, rows: readonly Row[]): number {
  const lengths = isAge ? [6] : rows.slice(0, measuredRows).map((row) => String(valueOf(row)).length);
  return Math.min(name === "Message" ? 90 : 48, Math.max(name.length + 1, ...lengths)) + 6;
}

function cell({ name }: Shown, text: string): View | string {
  if (text === "<none>") return span(".hint", "–");
  if (name === "Ready" && /^(\d+)\/(?!\1$)\d+$/.test(text)) return span(".short", text);
  const tone = /^(Status|Type|Phase|State)$/.test(name) ? toneOf(text) : undefined;
  return tone === undefined ? text : pill(tone, text);
}

function stepThroughRows(event: KeyboardEvent): void {
  const row = (event.target as HTMLElement).closest("tr");
  const next =
    event.key === "ArrowDown"
      ? row?.nextElementSibling
      : event.key === "ArrowUp"
        ? row?.previousElementSibling
        : undefined;
  const link = next?.querySelector("a");
  if (!link) return;
  event.preventDefault();
  link.focus();
}
