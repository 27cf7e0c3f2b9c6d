/** The top bar and the side menu. The menu shows the common and custom kinds that the user can list. */
import { h } from "preact";
import { useEffect } from "preact/hooks";
import { server, token } from "../api/connection.ts";
import { drafts, newObjectsDraft } from "../api/drafts.ts";
import { clusterStatus, isDisconnected } from "../api/heartbeat.ts";
import { isCustom, kindById, kinds, titleOf } from "../api/kinds.ts";
import { useRows } from "../api/live.ts";
import { canIIfKnown, useCanI } from "../api/permissions.ts";
import { selectDefaultNamespace, signOut, user } from "../api/session.ts";
import type { IconName, View } from "../html.ts";
import { icon, tags } from "../html.ts";
import { href, namespace, objectHref, route } from "../route.ts";
import { useStore } from "../state.ts";
import { texts } from "../texts.ts";
import { actionButton } from "../widgets.ts";

const { a, button, div, header, input, kbd, nav, option, p, select, span } = tags;

export const commonKinds = {
  workloads: [
    "pods",
    "deployments.apps",
    "statefulsets.apps",
    "daemonsets.apps",
    "jobs.batch",
    "cronjobs.batch",
  ],
  networkAndData: [
    "services",
    "ingresses.networking.k8s.io",
    "configmaps",
    "secrets",
    "persistentvolumeclaims",
  ],
  cluster: ["nodes", "namespaces", "events"],
};

const maxLinksPerGroup = 12;

export const shortcutHrefs: Readonly<Record<string, string>> = {
  1: href(""),
  2: href("list", "deployments.apps"),
  3: href("list", "pods"),
  4: href("list", "events"),
  5: href("kinds"),
};

const savedTheme = localStorage.getItem("theme");
if (savedTheme !== null) document.documentElement.style.colorScheme = savedTheme;

export function TopBar(props: {
  isMenuOpen: boolean;
  onMenu: () => void;
  onSearch: () => void;
  onSkip: () => void;
}): View {
  const { frame } = texts;
  const canI = useCanI();
  const scope = useStore(namespace);
  const canCreate = [...commonKinds.workloads, ...commonKinds.networkAndData].some((id) =>
    canI("create", id, scope),
  );
  return header(
    ".top",
    actionButton(frame.skip, props.onSkip, "skip"),
    button(
      {
        class: "quiet menu",
        "aria-label": frame.menu,
        "aria-expanded": props.isMenuOpen,
        onClick: props.onMenu,
      },
      icon("menu"),
    ),
    a({ class: "brand", href: href("") }, icon("brand"), frame.brand),
    button(
      {
        class: "search-button",
        "aria-keyshortcuts": "Control+K",
        "aria-label": texts.search.title,
        onClick: props.onSearch,
      },
      icon("search"),
      span({}, texts.search.title),
      kbd({ title: frame.searchKeys }),
    ),
    h(NamespaceSelector, {}),
    canCreate &&
      a(
        { class: "button create", href: href("create"), "aria-label": texts.create.title },
        icon("create"),
        span({}, texts.create.title),
      ),
    button(
      { class: "quiet", "aria-label": frame.theme, title: frame.theme, onClick: toggleTheme },
      icon("theme"),
    ),
  );
}

function NamespaceSelector(): View {
  const selected = useStore(namespace);
  const canI = useCanI();
  const canListAllPods = canIIfKnown("list", "pods");
  const { items } = useRows(canI("list", "namespaces") ? "api/v1/namespaces" : undefined);
  useEffect(() => void (canListAllPods === false && selectDefaultNamespace()), [canListAllPods]);
  const shared = { class: "namespace", "aria-label": texts.namespace, value: selected };
  const onChange = (event: Event) => namespace.set((event.target as HTMLInputElement).value.trim());
  if (canIIfKnown("list", "namespaces") === false)
    return input({ ...shared, onChange, placeholder: texts.frame.allNamespaces });
  const names = new Set([...(items ?? []).map(({ metadata }) => metadata.name ?? ""), selected, ""]);
  return select(
    { ...shared, onChange },
    [...names].toSorted().map((value) => option({ key: value, value }, value || texts.frame.allNamespaces)),
  );
}

export function Navigation(): View {
  const [page = "", shownKind] = useStore(route);
  const scope = useStore(namespace);
  const canI = useCanI();
  const custom = (useStore(kinds) ?? []).filter(isCustom).map(({ id }) => id);
  const link = (name: string, iconName: IconName, text: string) =>
    a({ href: href(name), "aria-current": page === name ? "page" : undefined }, icon(iconName), text);
  const groups = Object.entries({ ...commonKinds, custom }).map(([group, ids]) => {
    const links = ids
      .flatMap((id) => kindById(id) ?? [])
      .filter(({ id, namespaced }) => canI("list", id, namespaced ? scope : ""))
      .slice(0, maxLinksPerGroup)
      .map((kind) =>
        a(
          { href: href("list", kind.id), "aria-current": shownKind === kind.id ? "page" : undefined },
          titleOf(kind),
        ),
      );
    return (
      links.length > 0 &&
      div(
        { key: group, class: "group" },
        p({}, texts.frame.groups[group as keyof typeof texts.frame.groups]),
        links,
      )
    );
  });
  return nav(
    { class: "side", "aria-label": texts.frame.menu },
    link("", "overview", texts.overview.title),
    canI("list", "nodes") && link("metrics", "metrics", texts.metrics.title),
    link("history", "history", texts.history.title),
    link("kinds", "kinds", texts.kinds.title),
    groups,
    h(Account, {}),
  );
}

function Account(): View {
  const name = useStore(user) ?? "";
  const root = useStore(server);
  const node = useStore(clusterStatus)?.node ?? new URL(root).host;
  return div(
    ".account",
    [...useStore(drafts).keys()].map(draftLink),
    useStore(isDisconnected)
      ? span(".pill.bad", texts.connection.none)
      : span(".pill.good", texts.connection.through(node)),
    span({ class: "user", title: name }, name.replace(/^system:serviceaccount:/, "")),
    useStore(token) !== undefined && actionButton(texts.signIn.signOut, signOut),
  );
}

function draftLink(draftName: string): View {
  if (draftName === newObjectsDraft)
    return a({ class: "draft", href: href("create") }, texts.frame.unsaved(texts.frame.newObjects));
  const [id = "", objectNamespace, name = ""] = draftName.split("/");
  const link = objectHref(id, { namespace: objectNamespace, name }, "yaml");
  return a({ class: "draft", href: link }, texts.frame.unsaved(name));
}

/**
 * Toggles between the system's colour scheme and its opposite. After toggling back, the page follows the system again.
 */
function toggleTheme(): void {
  const { style } = document.documentElement;
  const other = matchMedia("(prefers-color-scheme: dark)").matches ? "light" : "dark";
  style.colorScheme = style.colorScheme === other ? "" : other;
  localStorage.setItem("theme", style.colorScheme);
  dispatchEvent(new Event("themechange"));
}
