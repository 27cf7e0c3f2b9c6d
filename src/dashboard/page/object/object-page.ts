/**
 * The live detail page of one object, with the tabs and actions that its kind supports and the user is allowed to use.
 */
import { h } from "preact";
import { useRef } from "preact/hooks";
import { escapeFieldValue } from "#kube/kinds/field-selector.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { hasCode, requestJson, withQuery } from "../api/connection.ts";
import type { Kind } from "../api/kinds.ts";
import { kindById, pathOf, titleOf } from "../api/kinds.ts";
import { itemsOf, useObjects } from "../api/live.ts";
import type { CanI } from "../api/permissions.ts";
import { useCanI } from "../api/permissions.ts";
import { MetricsTab } from "../metrics/metrics-tab.ts";
import { ObjectHistory } from "../history/history-page.ts";
import type { View } from "../html.ts";
import { tags } from "../html.ts";
import { UnknownKind } from "../list/list-page.ts";
import { Logs } from "../logs/logs.ts";
import { href, objectHref } from "../route.ts";
import { ShellTab } from "../shell/shell-tab.ts";
import { useLoaded } from "../state.ts";
import { texts } from "../texts.ts";
import { emptyState, errorAlert, Heading, notice } from "../widgets.ts";
import { Actions } from "./actions.ts";
import { EditTab } from "./edit-tab.ts";
import type { Subject } from "./subject.ts";
import { podsPathOf } from "./subject.ts";
import { Summary } from "./summary.ts";

const { a, div, nav, p } = tags;
/** The polling interval for users who can get an object but cannot watch it. */
const pollIntervalMs = 5_000;
const emptyObject: KubeObject = { metadata: {} };

interface Tab {
  view: (props: { subject: Subject }) => View | undefined;
  isAvailable(subject: Subject, canI: CanI): boolean;
}

/** The keys appear in URLs, which users bookmark. */
const tabs: Record<keyof typeof texts.object.tabs, Tab> = {
  summary: { view: Summary, isAvailable: () => true },
  yaml: { view: EditTab, isAvailable: () => true },
  logs: {
    view: Logs,
    isAvailable: (subject, canI) =>
      subject.kind.namespaced &&
      podsPathOf(subject) !== undefined &&
      canI("get", "pods/log", subject.namespace, subject.name),
  },
  shell: {
    view: ShellTab,
    isAvailable: ({ kind, namespace, name }, canI) =>
      kind.id === "pods" && canI("create", "pods/exec", namespace, name),
  },
  metrics: { view: MetricsTab, isAvailable: (subject) => podsPathOf(subject) !== undefined },
  history: {
    view: ObjectHistory,
    isAvailable: ({ kind, namespace, object }, canI) =>
      !/^(nodes|events)\b/.test(kind.id) &&
      !(kind.id === "pods" && object.metadata.ownerReferences) &&
      canI("list", kind.id, namespace),
  },
};

interface RouteParams {
  namespace: string;
  name: string;
  tab: string;
}

export function ObjectPage({ id, ...params }: RouteParams & { id: string }): View {
  const kind = kindById(id);
  return kind === undefined ? h(UnknownKind, { id }) : h(KnownObject, { kind, ...params });
}

function KnownObject({ kind, namespace, name, tab }: RouteParams & { kind: Kind }): View {
  const canI = useCanI();
  const { object, isDeleted, error } = useObject(kind, namespace, name);
  const subject = object && { kind, namespace, name, object, isDeleted };
  const availableTabs = subject
    ? Object.entries(tabs).filter(([, each]) => each.isAvailable(subject, canI))
    : [];
  const [activeTabName, activeTab] = availableTabs.find(([each]) => each === (tab || "summary")) ?? [];
  const isMissing = isDeleted && object === undefined;
  const strings = texts.object;
  return div(
    isMissing || /^(yaml|logs|shell)$/.test(tab) ? ".page.filling" : ".page",
    p(".crumbs", a({ href: href("list", kind.id) }, titleOf(kind)), namespace && ` / ${namespace}`),
    h(Heading, { title: name }, subject && !isDeleted && h(Actions, { subject })),
    errorAlert(error),
    isDeleted &&
      notice(object ? strings.deleted : strings.missing, a({ href: href("history") }, texts.history.title)),
    !isDeleted &&
      object?.metadata.deletionTimestamp &&
      notice(strings.terminating(object.metadata.finalizers ?? [])),
    subject &&
      nav(
        { class: "tabs", "aria-label": strings.views },
        availableTabs.map(([each]) =>
          a(
            {
              key: each,
              href: objectHref(kind.id, subject, each),
              "aria-current": each === activeTabName ? "page" : undefined,
            },
            strings.tabs[each as keyof typeof tabs],
          ),
        ),
      ),
    // An unsaved draft of the deleted object may still exist.
    isMissing && h(EditTab, { subject: { kind, namespace, name, object: emptyObject, isDeleted } }),
    subject && activeTab
      ? h(activeTab.view, { subject, key: activeTabName })
      : !isDeleted && !error && emptyState(subject ? strings.noSuchTab : texts.loading),
  );
}

function useObject(kind: Kind, namespace: string, name: string) {
  const fieldSelector = `metadata.name=${escapeFieldValue(name)}`;
  const watched = useObjects(withQuery(pathOf(kind, namespace), { fieldSelector }));
  const isWatchRejected = hasCode(watched.error, 400, 403);
  const read = (signal: AbortSignal): Promise<KubeObject[]> =>
    requestJson<KubeObject>(pathOf(kind, namespace, name), { signal }).then(itemsOf, (error: unknown) =>
      hasCode(error, 404) ? [] : Promise.reject(error),
    );
  const polled = useLoaded(
    async (signal) => (isWatchRejected ? read(signal) : undefined),
    [isWatchRejected],
    isWatchRejected ? pollIntervalMs : undefined,
  );
  const items = isWatchRejected ? polled.value : watched.items;
  const last = useRef<KubeObject | undefined>(undefined);
  const error = isWatchRejected ? polled.error : watched.error;
  if (hasCode(error, 403)) last.current = undefined;
  else if (polled.error === undefined) last.current = items?.[0] ?? last.current;
  return { object: last.current, isDeleted: items?.length === 0, error };
}
