/** The page that lists the objects of one kind. */
import { h } from "preact";
import { useMemo, useState } from "preact/hooks";
import type { Kind } from "../api/kinds.ts";
import { discover, kindById, pathOf, titleOf } from "../api/kinds.ts";
import { useRows } from "../api/live.ts";
import { onSessionEnd } from "../api/session.ts";
import type { View } from "../html.ts";
import { tags } from "../html.ts";
import { namespace } from "../route.ts";
import { useLoaded, useStore } from "../state.ts";
import { texts } from "../texts.ts";
import { emptyState, errorAlert, Heading } from "../widgets.ts";
import { checkbox, filterBox } from "./controls.ts";
import { createRowMatcher } from "./rows.ts";
import { Table } from "./table.ts";

const { div, p, span } = tags;
/** The last filter for each kind, which is restored when the user returns to the list. */
const filters = new Map<string, string>();

onSessionEnd(() => filters.clear());

export function ListPage({ id }: { id: string }): View {
  const kind = kindById(id);
  return kind === undefined ? h(UnknownKind, { id }) : h(List, { kind });
}

/** Repeats discovery, because the kind's CRD may have been created since the last run. */
export function UnknownKind({ id }: { id: string }): View {
  const { error } = useLoaded(discover, [id]);
  return div(".page", h(Heading, { title: id }), errorAlert(error) ?? emptyState(texts.list.unknownKind));
}

function List({ kind }: { kind: Kind }): View {
  const scope = useStore(namespace);
  const [filter, setFilter] = useState(filters.get(kind.id) ?? "");
  const [isWide, setWide] = useState(false);
  const { items, columns, error } = useRows(pathOf(kind, scope));
  const rows = useMemo(() => items?.filter(createRowMatcher(filter)), [items, filter]);
  filters.set(kind.id, filter);
  const strings = texts.list;
  return div(
    { class: "page filling", onKeyDown: focusFirstRow },
    h(
      Heading,
      { title: titleOf(kind) },
      span(".count", items && rows && strings.count(rows.length, items.length)),
      div(
        ".tools",
        filterBox(strings.filter, filter, setFilter),
        columns.some(({ priority }) => priority > 0) && checkbox(strings.wide, isWide, setWide),
      ),
    ),
    errorAlert(error),
    rows === undefined
      ? error === undefined && emptyState(texts.loading)
      : rows.length === 0
        ? emptyState(filter === "" ? strings.none : strings.noMatch)
        : [h(Table, { kind, namespace: scope, rows, columns, isWide }), p(".hint.keys", strings.keys)],
  );
}

/** Moves the focus from the filter to the first row, after the input has handled the key. */
function focusFirstRow({ key, target, currentTarget }: KeyboardEvent): void {
  if ((key === "ArrowDown" || key === "Enter") && (target as HTMLElement).matches("[type=search]"))
    requestAnimationFrame(() =>
      (currentTarget as HTMLElement).querySelector<HTMLElement>("tbody a")?.focus(),
    );
}
