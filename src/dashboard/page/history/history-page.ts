/**
 * The dashboard's History page and tab. A slider selects a point in the undo history, Trivet's record of earlier object
 * versions, which the "past" endpoint serves. Each object that has changed since is shown with its diff, the author,
 * and a button to restore it.
 */
import { h } from "preact";
import { useRef, useState } from "preact/hooks";
import { formatDuration } from "#kube/kinds/time.ts";
import type { ChangeHistory, HistoryChange, HistoryObject } from "../../protocol.ts";
import { dashboardApi, withQuery } from "../api/connection.ts";
import { kinds } from "../api/kinds.ts";
import { useCanI } from "../api/permissions.ts";
import { formatTime } from "../format.ts";
import type { View } from "../html.ts";
import { tags } from "../html.ts";
import { checkbox, filterBox } from "../list/controls.ts";
import type { Subject } from "../object/subject.ts";
import { namespace, objectHref } from "../route.ts";
import { useLoaded, useNow, useStore, useTask } from "../state.ts";
import { texts } from "../texts.ts";
import { actionButton, showToast, emptyState, errorAlert, Heading, notice, pill } from "../widgets.ts";
import { renderDiff } from "./diff.ts";

const { a, details, div, i, input, li, ol, p, section, span, strong, summary, time, ul } = tags;
const strings = texts.history;
const taskTimeoutMs = 100_000;
const maxObjects = 100;
const initialChangeCount = 10;
const tones = { created: "good", changed: "busy", deleted: "bad" } as const;
/** The field managers of the cluster's own components. */
const systemManagers = /^(kube-apiserver|kube-controller-manager|kube-scheduler|trivet-addons|trivet|)$/;

export function HistoryPage(): View {
  const scope = useStore(namespace);
  return div(
    ".page",
    h(Heading, { title: strings.title }),
    h(HistoryView, { key: scope, scope: { namespace: scope } }),
  );
}

export function ObjectHistory({
  subject: { kind, namespace: objectNamespace, name },
}: {
  subject: Subject;
}): View {
  const type = kind.group === "" ? kind.kind : `${kind.kind}.${kind.group}`;
  return h(HistoryView, { scope: { type, namespace: objectNamespace, name } });
}

function HistoryView({ scope }: { scope: Partial<HistoryObject> }): View {
  const [refreshCount, setRefreshCount] = useState(0);
  const loaded = useLoaded(
    (signal) => dashboardApi<ChangeHistory>(withQuery("past", scope), { signal, timeoutMs: taskTimeoutMs }),
    [refreshCount],
  );
  const last = useRef<ChangeHistory | undefined>(undefined);
  const changeHistory = (last.current = loaded.value ?? last.current);
  const [fromRevision, setFromRevision] = useState<number | undefined>(undefined);
  const [filter, setFilter] = useState("");
  const [showsSystem, setShowsSystem] = useState(scope.name !== undefined);
  const nowMs = useNow(10_000);
  if (changeHistory === undefined) return errorAlert(loaded.error) ?? emptyState(texts.loading);
  if (changeHistory.startMs === undefined) return notice(strings.off);

  const idOf = (change: HistoryChange) => `${change.type}/${change.namespace}/${change.name}`;
  // Filter by object, not by change: an object's first change after the selected time has its earlier state.
  const idsOf = (predicate: (change: HistoryChange) => boolean) =>
    new Set(changeHistory.changes.filter(predicate).map(idOf));
  const term = filter.toLowerCase();
  const matchingIds = idsOf(
    ({ manager, action: changeType }) =>
      showsSystem || changeType === "deleted" || !systemManagers.test(manager),
  ).intersection(
    idsOf((each) => `${idOf(each)} ${each.user ?? ""} ${each.manager}`.toLowerCase().includes(term)),
  );
  const changes = changeHistory.changes.filter((each) => matchingIds.has(idOf(each)));
  const step =
    fromRevision === undefined
      ? Math.max(0, changes.length - initialChangeCount)
      : changes.filter(({ revision }) => revision < fromRevision).length;
  const first = changes[step];
  const timeLabel =
    first === undefined
      ? strings.now
      : strings.before(formatTime(first.timeMs), formatDuration(Math.max(0, nowMs - first.timeMs)));
  const objects = [...Map.groupBy(changes.slice(step), idOf)].toSorted(
    ([, older], [, newer]) => newer.at(-1)!.revision - older.at(-1)!.revision,
  );
  const refresh = () => setRefreshCount((count) => count + 1);
  return div(
    ".stack",
    section(
      ".card.slider",
      div(
        ".spread",
        strong({}, timeLabel),
        span(".hint", strings.since(changes.length - step, objects.length)),
      ),
      div(
        { class: "marks", "aria-hidden": "true" },
        changes.map((each, index) =>
          i({ key: each.revision, class: index < step ? "" : tones[each.action] }),
        ),
      ),
      input({
        type: "range",
        min: 0,
        max: changes.length,
        value: step,
        "aria-label": strings.slider,
        "aria-valuetext": timeLabel,
        onInput: (event) => setFromRevision(changes[event.currentTarget.valueAsNumber]?.revision ?? Infinity),
      }),
      div(".spread.hint", span({}, strings.start(formatTime(changeHistory.startMs))), span({}, strings.now)),
    ),
    div(
      ".tools",
      scope.name === undefined && [
        filterBox(strings.filter, filter, setFilter),
        checkbox(strings.system, showsSystem, setShowsSystem),
      ],
      actionButton(strings.refresh, refresh),
    ),
    errorAlert(loaded.error),
    changeHistory.notes.map((note) => notice(note)),
    objects.length === 0 && emptyState(strings.nothing),
    ul(
      ".stack",
      objects
        .slice(0, maxObjects)
        .map(([key, objectChanges]) => h(ChangedObject, { key, changes: objectChanges, onWritten: refresh })),
    ),
    objects.length > maxObjects && p(".hint", texts.andMore(objects.length - maxObjects)),
  );
}

/** `changes` are all changes to one object since the selected time. */
function ChangedObject({ changes, onWritten }: { changes: HistoryChange[]; onWritten: () => void }): View {
  const [first, last] = [changes[0]!, changes.at(-1)!];
  const { type, namespace: objectNamespace, name } = first;
  const [kindName, ...group] = type.split(".");
  const kind = useStore(kinds)?.find((each) => each.kind === kindName && each.group === group.join("."));
  const canI = useCanI();
  const task = useTask();
  const isDeleted = last.action === "deleted";
  const outcome = isDeleted ? "deleted" : first.action === "created" ? "created" : "changed";
  const differs = isDeleted || (first.action !== "created" && first.linesUntilNow.length > 0);
  // An object that was created after the selected time is restored to its last state.
  const { revision } = first.action === "created" ? last : first;
  // If the kind is unknown because its CRD was deleted, restoring the object also restores the CRD.
  const canWrite = kind
    ? canI(isDeleted ? "create" : "update", kind.id, objectNamespace, isDeleted ? "" : name)
    : canI("create", "customresourcedefinitions.apiextensions.k8s.io");
  const restore = () =>
    task.run(async () => {
      const body = { type, namespace: objectNamespace, name, revision: revision - 1 };
      showToast(
        (await dashboardApi<string[]>("past", { body, timeoutMs: taskTimeoutMs }).finally(onWritten)).join(
          "\n",
        ),
      );
    });
  const title = objectNamespace === "" ? name : `${objectNamespace}/${name}`;
  const authorOf = ({ user, manager }: HistoryChange) => strings.by(user, manager);
  return li(
    ".card.changed",
    div(
      ".spread",
      p(
        {},
        pill(tones[outcome], strings.actions[outcome]),
        " ",
        strong(
          {},
          `${kindName} `,
          kind && !isDeleted ? a({ href: objectHref(kind.id, first) }, title) : title,
        ),
        " ",
        span(".hint", `${formatTime(last.timeMs)} ${authorOf(last)}`),
      ),
      differs &&
        canWrite &&
        actionButton(task.isBusy ? texts.working : isDeleted ? strings.undelete : strings.rollBack, restore),
    ),
    errorAlert(task.error),
    first.linesUntilNow.length > 0
      ? renderDiff(first.linesUntilNow)
      : outcome === "changed" && p(".hint", strings.same),
    changes.length > 1 &&
      details(
        {},
        summary({}, strings.steps(changes.length)),
        ol(
          ".timeline",
          changes
            .toReversed()
            .map((each) =>
              li(
                {},
                time({}, formatTime(each.timeMs)),
                div(
                  {},
                  `${strings.actions[each.action]} ${authorOf(each)}`,
                  each.lines.length > 0 && renderDiff(each.lines),
                ),
              ),
            ),
        ),
      ),
  );
}
