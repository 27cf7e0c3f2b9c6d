/**
 * The search dialog, which finds kinds, names, labels and IP addresses. When it opens, it loads the table of every kind
 * that the user can list.
 */
import { h } from "preact";
import { useEffect, useMemo, useState } from "preact/hooks";
import { requestJson, withQuery } from "../api/connection.ts";
import type { Kind } from "../api/kinds.ts";
import { discover, pathOf, titleOf } from "../api/kinds.ts";
import type { Row } from "../api/live.ts";
import { itemsOf, tableType } from "../api/live.ts";
import type { View } from "../html.ts";
import { tags } from "../html.ts";
import { matchesKind, useListableKinds } from "../list/kinds-page.ts";
import { cellText, createRowMatcher } from "../list/rows.ts";
import { href, namespace, objectHref } from "../route.ts";
import { useLoaded, useAbortableEffect } from "../state.ts";
import { texts } from "../texts.ts";
import { Dialog } from "../widgets.ts";
import { commonKinds } from "./navigation.ts";

const { input, li, p, span, ul } = tags;
const maxResults = 50;
const maxRowsPerKind = 20_000;
const maxConcurrentLists = 4;
/** These kinds are not searched, because they only repeat the names of other objects. */
const excludedKinds = /^events\b|\.metrics\.k8s\.io$|^(componentstatuses|ipaddresses)\b/;
const commonKindIds = Object.values(commonKinds).flat();

interface Result {
  href: string;
  kind: string;
  name: string;
  detail: string;
}

export function Search({ onClose }: { onClose: () => void }): View {
  const [query, setQuery] = useState("");
  const [active, setActive] = useState(0);
  const listable = useListableKinds();
  const { tables, isLoading, incomplete } = useTables(listable.filter(({ id }) => !excludedKinds.test(id)));
  useLoaded(discover, []);
  const results = useMemo(() => resultsOf(query.trim(), listable, tables), [query, tables, listable.length]);
  useEffect(
    () => document.getElementById(`result-${active}`)?.scrollIntoView({ block: "nearest" }),
    [active],
  );
  const openResult = (result: Result | undefined): void => {
    if (result === undefined) return;
    location.hash = result.href;
    onClose();
  };
  const onKeyDown = (event: KeyboardEvent): void => {
    const step = event.key === "ArrowDown" ? 1 : event.key === "ArrowUp" ? -1 : 0;
    if (event.key === "Enter") openResult(results[active]);
    else if (step !== 0) setActive((active + step + results.length) % (results.length || 1));
    else return;
    event.preventDefault();
  };
  const strings = texts.search;
  return h(
    Dialog,
    { title: strings.title, onClose, className: "search" },
    input({
      type: "text",
      role: "combobox",
      "aria-label": strings.title,
      "aria-controls": "results",
      "aria-expanded": results.length > 0,
      "aria-activedescendant": results[active] && `result-${active}`,
      placeholder: strings.placeholder,
      autocomplete: "off",
      value: query,
      onKeyDown,
      onInput(event) {
        setQuery(event.currentTarget.value);
        setActive(0);
      },
    }),
    ul(
      { id: "results", role: "listbox", "aria-label": strings.results, hidden: results.length === 0 },
      results.map((result, index) =>
        li(
          {
            id: `result-${index}`,
            role: "option",
            "aria-selected": index === active,
            onClick: () => openResult(result),
          },
          span(".kind", result.kind),
          span(".name", result.name),
          span(".hint", result.detail),
        ),
      ),
    ),
    p(
      { class: "hint", role: "status" },
      isLoading ? strings.reading : strings.found(results.length, maxResults, namespace.value, incomplete),
    ),
  );
}

function useTables(kinds: readonly Kind[]) {
  const [state, setState] = useState({
    tables: new Map<Kind, Row[]>(),
    isLoading: true,
    incomplete: [] as string[],
  });
  useAbortableEffect(
    async (signal) => {
      const rank = ({ id }: Kind) =>
        commonKindIds.includes(id) ? commonKindIds.indexOf(id) : commonKindIds.length;
      const queue = kinds.toSorted((first, second) => rank(first) - rank(second));
      const tables = new Map(queue.map((kind) => [kind, [] as Row[]]));
      const incomplete: string[] = [];
      const show = (isLoading: boolean) =>
        signal.aborted || setState({ tables: new Map(tables), isLoading, incomplete });
      const read = async (): Promise<void> => {
        for (let kind; (kind = queue.shift()) !== undefined && !signal.aborted; show(true)) {
          const path = withQuery(pathOf(kind, namespace.value), {
            limit: maxRowsPerKind,
            managedFields: "false",
          });
          const page = await requestJson<Parameters<typeof itemsOf>[0]>(path, {
            accept: tableType,
            signal,
          }).catch(() => undefined);
          if (page === undefined || page.metadata.continue) incomplete.push(titleOf(kind));
          tables.set(kind, page === undefined ? [] : (itemsOf(page) as Row[]));
        }
      };
      await Promise.all(Array.from({ length: maxConcurrentLists }, read));
      show(false);
    },
    [kinds.map(({ id }) => id).join()],
  );
  return state;
}

/** If the first word names a kind, as in "svc web", only that kind is searched. */
function resultsOf(query: string, kinds: readonly Kind[], tables: ReadonlyMap<Kind, Row[]>): Result[] {
  const kindResults = kinds
    .filter((kind) => (query === "" ? commonKindIds.includes(kind.id) : matchesKind(kind, query)))
    .map((kind) => ({
      href: href("list", kind.id),
      kind: texts.search.kind,
      name: titleOf(kind),
      detail: kind.group,
    }));
  if (query === "") return kindResults;
  const [first = "", ...rest] = query.split(/\s+/);
  const kindFilter =
    rest.length > 0
      ? kinds.find((kind) =>
          [kind.plural, kind.kind.toLowerCase(), ...kind.shortNames].includes(first.toLowerCase()),
        )
      : undefined;
  const term = kindFilter === undefined ? query : rest.join(" ");
  const matches = createRowMatcher(term);
  const matchRank = ({ metadata: { name = "" }, cells }: Row) =>
    name === term ? 0 : cells.includes(term) ? 1 : name.includes(term) ? 2 : 3;
  const objectResults = [...tables]
    .filter(([kind]) => kindFilter === undefined || kind.id === kindFilter.id)
    .flatMap(([kind, rows]) => rows.filter(matches).map((row) => ({ kind, row, rank: matchRank(row) })))
    .sort((a, b) => a.rank - b.rank)
    .slice(0, maxResults)
    .map(({ kind, row: { metadata, cells } }) => ({
      href: objectHref(kind.id, metadata),
      kind: kind.kind,
      name: metadata.name ?? "",
      detail: [
        cells.map(cellText).find((text) => text !== metadata.name && text.includes(term)),
        metadata.namespace,
      ]
        .filter(Boolean)
        .join(" · "),
    }));
  return [...kindResults.slice(0, 5), ...objectResults].slice(0, maxResults);
}
