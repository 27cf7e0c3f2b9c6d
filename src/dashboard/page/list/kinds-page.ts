/** The page that shows every kind that the user can list, grouped by API group. */
import { h } from "preact";
import { useState } from "preact/hooks";
import type { Kind } from "../api/kinds.ts";
import { discover, kinds, titleOf } from "../api/kinds.ts";
import { useCanI } from "../api/permissions.ts";
import type { View } from "../html.ts";
import { tags } from "../html.ts";
import { href, namespace } from "../route.ts";
import { useLoaded, useStore } from "../state.ts";
import { texts } from "../texts.ts";
import { card, errorAlert, Heading } from "../widgets.ts";
import { filterBox } from "./controls.ts";

const { a, div, li, span, ul } = tags;

export function KindsPage(): View {
  const [filter, setFilter] = useState("");
  const { error } = useLoaded(discover, []);
  const groups = Map.groupBy(
    useListableKinds().filter((kind) => matchesKind(kind, filter)),
    ({ group }) => group,
  );
  const item = (kind: Kind) =>
    li({}, a({ href: href("list", kind.id) }, titleOf(kind)), span(".hint", kind.shortNames.join(", ")));
  return div(
    ".page",
    h(Heading, { title: texts.kinds.title }, div(".tools", filterBox(texts.kinds.filter, filter, setFilter))),
    errorAlert(error),
    div(
      ".kind-groups",
      [...groups].map(([group, groupKinds]) =>
        card(group || texts.kinds.core, undefined, ul({}, groupKinds.map(item))),
      ),
    ),
  );
}

/** Returns the kinds that the user can list in the selected namespace. */
export function useListableKinds(): Kind[] {
  const scope = useStore(namespace);
  const canI = useCanI();
  return (useStore(kinds) ?? []).filter(({ id, namespaced }) => canI("list", id, namespaced ? scope : ""));
}

export function matchesKind({ id, kind, shortNames }: Kind, filter: string): boolean {
  const word = filter.trim().toLowerCase();
  return id.includes(word) || kind.toLowerCase().includes(word) || shortNames.includes(word);
}
