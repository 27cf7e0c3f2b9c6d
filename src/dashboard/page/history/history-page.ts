/**
 * The dashboard's History page and tab. A slider selects a point in the undo history, Trivet's record of earlier object
 * versions, which the "past" endpoint serves. Each object that has changed since is shown with its diff, the author,
 * and buttons that open the server's plan for restoring it.
 */
import { h } from "preact";
import { useRef, useState } from "preact/hooks";
import { formatDuration } from "#kube/kinds/time.ts";
import type { ChangeHistory, HistoryChange, HistoryObject, UndoRequest } from "../../protocol.ts";
import { dashboardApi, withQuery } from "../api/connection.ts";
import { kinds, typeOf } from "../api/kinds.ts";
import { useCanI } from "../api/permissions.ts";
import { formatTime } from "../format.ts";
import type { View } from "../html.ts";
import { tags } from "../html.ts";
import { checkbox, filterBox } from "../list/controls.ts";
import type { Subject } from "../object/subject.ts";
import { namespace, objectHref } from "../route.ts";
import { useLoaded, useNow, useStore } from "../state.ts";
import { texts } from "../texts.ts";
import { actionButton, emptyState, errorAlert, Heading, notice, pill } from "../widgets.ts";
import { renderDiff } from "./diff.ts";
import { taskTimeoutMs, UndoDialog } from "./undo-dialog.ts";

const { a, button, details, div, i, input, li, ol, p, section, span, strong, summary, time, ul } = tags;
const strings = texts.history;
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
  return h(HistoryView, { scope: { type: typeOf(kind), namespace: objectNamespace, name } });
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
  const [undoRequest, setUndoRequest] = useState<UndoRequest | undefined>(undefined);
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
  function onUndo(request: UndoRequest): void {
    // Otherwise, the writes of the undo would push the other objects out of the initial range.
    setFromRevision(first?.revision);
    setUndoRequest(request);
  }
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
        .map(([key, objectChanges]) =>
          h(ChangedObject, { key, changes: objectChanges, isAlone: scope.name !== undefined, onUndo }),
        ),
    ),
    objects.length > maxObjects && p(".hint", texts.andMore(objects.length - maxObjects)),
    undoRequest &&
      h(UndoDialog, { request: undoRequest, onWritten: refresh, onClose: () => setUndoRequest(undefined) }),
  );
}

interface ChangedObjectProps {
  /** All changes to one object since the selected time. */
  changes: HistoryChange[];
  /** True on the object's own page. */
  isAlone: boolean;
  onUndo: (request: UndoRequest) => void;
}

function ChangedObject({ changes, isAlone, onUndo }: ChangedObjectProps): View {
  const [first, last] = [changes[0]!, changes.at(-1)!];
  const { type, namespace: objectNamespace, name } = first;
  const kind = useStore(kinds)?.find((each) => typeOf(each) === type);
  const canI = useCanI();
  const isDeleted = last.action === "deleted";
  const outcome = isDeleted ? "deleted" : first.action === "created" ? "created" : "changed";
  const headline = outcome === "created" ? first : last;
  // If the kind is unknown because its CRD was deleted, restoring the object also restores the CRD.
  const canWrite = kind
    ? canI(isDeleted ? "create" : "update", kind.id, objectNamespace, isDeleted ? "" : name)
    : canI("create", "customresourcedefinitions.apiextensions.k8s.io");
  const canRollBack = (change: HistoryChange) =>
    canWrite && (isDeleted ? change.action === "changed" : change.linesUntilNow.length > 0);
  const object = { type, namespace: objectNamespace, name };
  const rollBack = ({ revision }: HistoryChange) => onUndo({ ...object, revision: revision - 1 });
  const title = objectNamespace === "" ? name : `${objectNamespace}/${name}`;
  const authorOf = ({ user, manager }: HistoryChange) => strings.by(user, manager);
  const entry = (change: HistoryChange): View =>
    li(
      { key: change.revision },
      time({}, formatTime(change.timeMs)),
      div(
        {},
        div(
          ".spread",
          `${strings.actions[change.action]} ${authorOf(change)}`,
          canRollBack(change) &&
            button(
              {
                type: "button",
                title: strings.rollBackChange(formatTime(change.timeMs)),
                onClick: () => rollBack(change),
              },
              strings.rollBack,
            ),
        ),
        change.lines.length > 0 && renderDiff(change.lines),
      ),
    );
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
          `${type.split(".")[0]} `,
          kind && !isDeleted ? a({ href: objectHref(kind.id, first) }, title) : title,
        ),
        " ",
        span(".hint", `${formatTime(headline.timeMs)} ${authorOf(headline)}`),
      ),
      isDeleted
        ? canWrite && actionButton(strings.undelete, () => onUndo(object))
        : canRollBack(first) && actionButton(strings.rollBackToPoint, () => rollBack(first)),
    ),
    first.linesUntilNow.length > 0
      ? renderDiff(first.linesUntilNow)
      : outcome === "changed" && p(".hint", strings.same),
    changes.length > 1 &&
      details(
        // A new object has no diff from the selected time, so only this list shows what happened to it.
        { open: isAlone || outcome === "created" },
        summary({}, strings.steps(changes.length)),
        ol(".timeline", changes.toReversed().map(entry)),
      ),
  );
}
