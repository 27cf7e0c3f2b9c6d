/**
 * The Summary tab on the detail page of an object (`subject`): its problems, related objects, details, conditions and
 * events.
 */
import type { Event, Pod } from "#kube/kinds/types/core-v1.d.ts";
import type { ComponentChildren } from "preact";
import { escapeFieldValue } from "#kube/kinds/field-selector.ts";
import { h } from "preact";
import { formatAge } from "#kube/kinds/time.ts";
import { objectProblems } from "#ops/diagnostics/objects.ts";
import { hasCode, withQuery } from "../api/connection.ts";
import { builtInPath, kindById, pathOf } from "../api/kinds.ts";
import { useObjects, useRows } from "../api/live.ts";
import { formatTime, toneOf } from "../format.ts";
import type { View } from "../html.ts";
import { tags } from "../html.ts";
import { cellText } from "../list/rows.ts";
import { Table } from "../list/table.ts";
import { problemItems } from "../overview/problem-list.ts";
import { objectHref } from "../route.ts";
import { useNow } from "../state.ts";
import { texts } from "../texts.ts";
import { card, emptyState, errorAlert, pill } from "../widgets.ts";
import { Containers, Data, Ports } from "./contents.ts";
import { Graph } from "./graph.ts";
import type { Subject } from "./subject.ts";
import { podsPathOf, usePodsOf } from "./subject.ts";

const { a, dd, details, div, dl, dt, li, ol, span, strong, summary, time, ul } = tags;
const maxEvents = 30;
const lastApplied = "kubectl.kubernetes.io/last-applied-configuration";

interface Condition {
  type?: string;
  status?: string;
  message?: string;
  lastTransitionTime?: string;
}

export function Summary({ subject }: { subject: Subject }): View {
  const { kind, object } = subject;
  const nowMs = useNow(5_000);
  const objectIfKind = (id: string): never[] => (kind.id === id ? [object as never] : []);
  const pods: Pod[] = usePodsOf(subject).items ?? [];
  const problems = objectProblems(
    {
      nodes: objectIfKind("nodes"),
      pods,
      deployments: objectIfKind("deployments.apps"),
      claims: objectIfKind("persistentvolumeclaims"),
      storageClasses: undefined,
    },
    nowMs,
  );
  return div(
    ".stack",
    problems.length > 0 && problemItems(problems.slice(0, 4)),
    kind.id === "nodes" ? h(NodePods, { subject }) : h(Graph, { subject }),
    div(
      ".columns",
      div(
        ".stack",
        h(DetailsCard, { subject }),
        h(Containers, { subject }),
        h(Ports, { subject }),
        h(Data, { subject }),
      ),
      div(".stack", conditionsCard(subject, nowMs), h(Events, { subject, nowMs })),
    ),
  );
}

/** Shows the columns of `kubectl get -o wide`, which cover the important fields of any kind. */
function DetailsCard({ subject: { kind, namespace, name, object } }: { subject: Subject }): View {
  const { items, columns } = useRows(
    withQuery(pathOf(kind, namespace), { fieldSelector: `metadata.name=${escapeFieldValue(name)}` }),
  );
  const { labels = {}, annotations = {}, creationTimestamp } = object.metadata;
  const strings = texts.object;
  const detail = (term: string, value: ComponentChildren) => div({}, dt({}, term), dd({}, value));
  const chips = (entries: [string, string][]) =>
    ul(
      ".chips",
      entries.map(([key, value]) => li({}, `${key}=${value.slice(0, 300)}`)),
    );
  // The last-applied annotation is a copy of the object. A Secret's other annotations may be as sensitive as its data.
  const visibleAnnotations = Object.entries(annotations).filter(
    ([key]) => key !== lastApplied && kind.id !== "secrets",
  );
  const cells = columns.flatMap(({ name: term }, index) => {
    const text = cellText(items?.[0]?.cells[index]);
    if (/^(Name|Age|Created At)$/.test(term) || text === "" || text === "<none>") return [];
    if (term === "Node") return detail(term, a({ href: objectHref("nodes", { name: text }) }, text));
    return detail(term, term === "Status" ? pill(toneOf(text), text) : text);
  });
  return card(
    kind.kind,
    span(".hint", kind.apiVersion),
    dl(
      ".facts",
      cells,
      creationTimestamp && detail(strings.created, formatTime(Date.parse(creationTimestamp))),
      Object.keys(labels).length > 0 && detail(strings.labels, chips(Object.entries(labels))),
      visibleAnnotations.length > 0 &&
        detail(
          strings.annotations,
          details(
            {},
            summary({}, strings.showAnnotations(visibleAnnotations.length)),
            chips(visibleAnnotations),
          ),
        ),
    ),
  );
}

function conditionsCard({ object }: Subject, nowMs: number): View | undefined {
  const all = (object["status"] as { conditions?: (Condition | null)[] } | undefined)?.conditions;
  if (!Array.isArray(all) || all.length === 0) return undefined;
  const items = all.map((each) => {
    const { type = "", status = "", message, lastTransitionTime: since } = each ?? {};
    const isHealthy =
      (status === "True") !==
      /Pressure|Unavailable|Fail|Degraded|Disruption|Eviction|Unused|ScaledToZero/.test(type);
    return li(
      {},
      time({}, since && texts.ago(formatAge(since, nowMs))),
      div(
        {},
        pill(isHealthy && status !== "Unknown" ? "good" : "busy", `${type}: ${status}`),
        message && div(".hint", message),
      ),
    );
  });
  return card(texts.object.conditions, undefined, ol(".timeline", items));
}

function Events({
  subject: { kind, namespace, name },
  nowMs,
}: {
  subject: Subject;
  nowMs: number;
}): View | undefined {
  const fieldSelector = `involvedObject.kind=${kind.kind},involvedObject.name=${escapeFieldValue(name)}`;
  const { items, error } = useObjects<Event>(
    withQuery(builtInPath("v1", "events", namespace), { fieldSelector }),
  );
  if (hasCode(error, 403)) return undefined;
  const timeOf = (event: Event) =>
    event.series?.lastObservedTime ?? event.lastTimestamp ?? event.eventTime ?? "";
  const shown = (items ?? [])
    .toReversed()
    .toSorted((first, second) => Date.parse(timeOf(second)) - Date.parse(timeOf(first)))
    .slice(0, maxEvents)
    .map((event) => {
      const count = event.series?.count ?? event.count ?? 1;
      return li(
        {},
        time({}, texts.ago(formatAge(timeOf(event), nowMs))),
        div(
          {},
          strong(event.type === "Warning" ? ".short" : ".plain", event.reason),
          count > 1 && ` ×${count}`,
          div(".hint", event.message),
        ),
      );
    });
  return card(
    texts.object.events,
    undefined,
    errorAlert(error),
    shown.length > 0 ? ol(".timeline", shown) : emptyState(texts.object.noEvents),
  );
}

function NodePods({ subject }: { subject: Subject }): View | undefined {
  const { items: rows = [], columns } = useRows(podsPathOf(subject));
  if (rows.length === 0) return undefined;
  return div(".bounded", h(Table, { kind: kindById("pods")!, namespace: "", rows, columns, isWide: false }));
}
