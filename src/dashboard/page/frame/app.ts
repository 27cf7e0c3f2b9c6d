/** The dashboard's root component. It shows the sign-in form, or the navigation and the page that the URL selects. */
import { Fragment, h } from "preact";
import { useEffect, useErrorBoundary, useRef, useState } from "preact/hooks";
import { importWithRetry, server } from "../api/connection.ts";
import { runHeartbeat } from "../api/heartbeat.ts";
import { discover, kinds } from "../api/kinds.ts";
import { resumeSession, user } from "../api/session.ts";
import type { View } from "../html.ts";
import { tags } from "../html.ts";
import type * as laterViews from "../later.ts";
import { Overview } from "../overview/overview.ts";
import { route } from "../route.ts";
import { useLoaded, useStore, useAbortableEffect } from "../state.ts";
import { texts } from "../texts.ts";
import { Toast, emptyState, errorAlert, Heading } from "../widgets.ts";
import { Navigation, shortcutHrefs, TopBar } from "./navigation.ts";
import { Notices } from "./notices.ts";
import { Welcome } from "./sign-in.ts";

const { div, main } = tags;
const discoveryIntervalMs = 120_000;

export function App(): View | null {
  const name = useStore(user);
  const resumed = useLoaded(() => resumeSession().then(() => true), []);
  if (name !== undefined) return h(Frame, {});
  if (resumed.value === undefined && resumed.error === undefined) return null;
  return h(Welcome, { error: resumed.error });
}

function Frame(): View {
  const parts = useStore(route);
  const [isSearching, setSearching] = useState(false);
  const [isMenuOpen, setMenuOpen] = useState(false);
  const [isOverviewShown, setOverviewShown] = useState(false);
  const content = useRef<HTMLElement>(null);
  // The other views are in a second bundle. Delay it until the overview is shown, so that the two do not compete for
  // bandwidth.
  const needsDeferredViews = isOverviewShown || isSearching || parts[0] !== "";
  const deferredViews = useLoaded(
    async () => (needsDeferredViews ? importWithRetry(importDeferredViews) : undefined),
    [needsDeferredViews],
  );
  const discovery = useLoaded(discover, [useStore(server)], discoveryIntervalMs);
  const knownKinds = useStore(kinds);
  const pageKey = parts.slice(0, 4).join("/");
  useAbortableEffect(runHeartbeat, []);
  useEffect(() => {
    const onKey = (event: KeyboardEvent) => onShortcut(event, () => setSearching(true));
    addEventListener("keydown", onKey);
    return () => removeEventListener("keydown", onKey);
  }, []);
  const shownPageKey = useRef(pageKey);
  useEffect(() => {
    if (shownPageKey.current === pageKey) return;
    shownPageKey.current = pageKey;
    setMenuOpen(false);
    setSearching(false);
    content.current?.focus();
    content.current?.scrollTo(0, 0);
  }, [pageKey]);

  const placeholder = errorAlert(deferredViews.error ?? discovery.error) ?? emptyState(texts.loading);
  const page =
    parts[0] === ""
      ? h(Overview, { onShown: () => setOverviewShown(true) })
      : deferredViews.value && knownKinds
        ? pageOf(deferredViews.value, parts)
        : placeholder;
  return div(
    isMenuOpen ? ".frame.menu-open" : ".frame",
    h(TopBar, {
      isMenuOpen,
      onMenu: () => setMenuOpen(!isMenuOpen),
      onSearch: () => setSearching(true),
      onSkip: () => content.current?.focus(),
    }),
    h(Navigation, {}),
    main({ ref: content, tabIndex: 0 }, h(Notices, {}), h(ErrorBoundary, { key: pageKey }, page)),
    h(Toast, {}),
    isSearching &&
      deferredViews.value &&
      h(deferredViews.value.Search, { onClose: () => setSearching(false) }),
  );
}

function importDeferredViews(suffix: string): Promise<typeof laterViews> {
  return suffix === "" ? import("../later.ts") : import(`./later.js?${suffix}`);
}

function pageOf(views: typeof laterViews, [name, id = "", namespace = "", object = "", tab = ""]: string[]) {
  if (name === "list") return h(views.ListPage, { id });
  if (name === "object")
    return h(views.ObjectPage, { id, namespace: namespace === "-" ? "" : namespace, name: object, tab });
  if (name === "kinds") return h(views.KindsPage, {});
  if (name === "metrics") return h(views.ClusterMetrics, {});
  if (name === "history") return h(views.HistoryPage, {});
  if (name === "create") return h(views.CreatePage, {});
  return h(Heading, { title: texts.frame.noSuchPage });
}

/** Keeps the navigation working if a page throws, for example on a custom resource with unexpected fields. */
function ErrorBoundary({ children }: { children?: View }): View {
  const [error] = useErrorBoundary((caught) => console.error(caught)) as [Error | undefined, unknown];
  return h(
    Fragment,
    {},
    error === undefined ? children : errorAlert(new Error(texts.frame.broken(error.message))),
  );
}

function onShortcut(event: KeyboardEvent, search: () => void): void {
  const target = event.target as HTMLElement;
  if (target.closest("dialog, .terminal") !== null) return;
  const hasNoModifier = !event.ctrlKey && !event.metaKey && !event.altKey;
  const isTyping = target.isContentEditable || target.matches("input, textarea, select");
  const filter = document.querySelector<HTMLElement>("main input[type=search]");
  if ((event.ctrlKey || event.metaKey) && event.key === "k") search();
  else if (!hasNoModifier || isTyping) return;
  else if (event.key === "/") (filter === null ? search : () => filter.focus())();
  else if (Object.hasOwn(shortcutHrefs, event.key)) location.hash = shortcutHrefs[event.key]!;
  else return;
  event.preventDefault();
}
