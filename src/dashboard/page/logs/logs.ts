/** The Logs tab, which follows, searches and downloads the logs of all containers of a pod, workload or Service. */
import { h } from "preact";
import type { Pod } from "#kube/kinds/types/core-v1.d.ts";
import type { ComponentChildren } from "preact";
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { request } from "../api/connection.ts";
import type { View } from "../html.ts";
import { tags } from "../html.ts";
import { checkbox, dropdown, filterBox } from "../list/controls.ts";
import { useVirtualScroll } from "../list/virtual-scroll.ts";
import type { Subject } from "../object/subject.ts";
import { usePodsOf } from "../object/subject.ts";
import { route } from "../route.ts";
import { useTask } from "../state.ts";
import { texts } from "../texts.ts";
import { actionButton, errorAlert, notice } from "../widgets.ts";
import type { LogSource } from "./follow.ts";
import { logPath, tailLines, useLogLines } from "./follow.ts";
import type { LogLine } from "./log-buffer.ts";
import { maxLogLines } from "./log-buffer.ts";

const { div, mark, p, span, time } = tags;
const maxSources = 20;
const strings = texts.logs;

export function Logs({ subject }: { subject: Subject }): View {
  const [filter, setFilter] = useState("");
  // A link can name a container after the tab.
  const [selection, setSelection] = useState(`${subject.name}/${route.value[5] ?? ""}`);
  const [previous, setPrevious] = useState(false);
  const [isFollowing, setFollowing] = useState(true);
  const pods = usePodsOf(subject);
  const all = (pods.items ?? []).flatMap((pod) => sourcesOf(pod, previous));
  const selectedName = all.some(({ name }) => name === selection) ? selection : "";
  const selectedSources = all.filter(({ name }) => selectedName === "" || name === selectedName);
  const live = useLogLines(selectedSources.slice(0, maxSources), previous);
  // Freeze the lines while the user is not following, even if the buffer drops them.
  const displayed = useRef(live.lines);
  if (isFollowing) displayed.current = live.lines;
  const term = filter.toLowerCase();
  const lines = useMemo(
    () =>
      displayed.current.filter(
        ({ source, text }) =>
          (selectedName === "" || source === selectedName) &&
          (term === "" || text.toLowerCase().includes(term)),
      ),
    [displayed.current, term, selectedName],
  );
  const andFollow =
    <T>(set: (value: T) => void) =>
    (value: T) => {
      set(value);
      setFollowing(true);
    };
  const task = useTask();
  const names = all.map(({ name }) => name);
  const labelOf = (source: string) =>
    subject.kind.id === "pods" ? source.split("/")[1]! : source.replace(`${subject.name}-`, "");
  const row = ({ id, source, time: stamp, text }: LogLine) =>
    div(
      { key: id },
      time({}, stamp && new Date(stamp).toLocaleTimeString("en-GB")),
      names.length > 1 && span(`.source.series-${Math.max(0, names.indexOf(source)) % 6}`, labelOf(source)),
      highlighted(text, term),
    );
  const noLinesText = previous && all.length === 0 ? strings.noEarlierRun : strings.nothingYet;
  return div(
    ".stack.filling",
    div(
      ".tools",
      filterBox(strings.search, filter, setFilter),
      names.length > 1 &&
        dropdown(
          strings.container,
          selectedName,
          [["", strings.all], ...names.map((name) => [name, labelOf(name)] as const)],
          andFollow(setSelection),
        ),
      checkbox(strings.follow, isFollowing, setFollowing),
      checkbox(strings.previous, previous, andFollow(setPrevious)),
      selectedSources.length > 0 &&
        actionButton(task.isBusy ? texts.working : strings.download, () =>
          task.run(() => download(subject.name, selectedSources, previous)),
        ),
    ),
    errorAlert(pods.error ?? task.error),
    live.failures.length > 0 && notice(live.failures.slice(0, 3).join("\n")),
    selectedSources.length > maxSources && notice(strings.tooMany(maxSources, selectedSources.length)),
    h(LogPane, {
      lines,
      row,
      emptyText: filter === "" ? noLinesText : texts.list.noMatch,
      isFollowing,
      setFollowing,
    }),
    p(".hint", strings.extent(lines.length, live.hasDropped ? maxLogLines : undefined, tailLines)),
  );
}

interface LogPaneProps {
  lines: readonly LogLine[];
  row: (line: LogLine) => View;
  emptyText: string;
  isFollowing: boolean;
  setFollowing: (isFollowing: boolean) => void;
}

/** Renders only the visible lines. Scrolling away from the end stops following the log, and scrolling back resumes it. */
function LogPane({ lines, row, emptyText, isFollowing, setFollowing }: LogPaneProps): View {
  const { scroller, measure, start, end, abovePx, belowPx } = useVirtualScroll(lines.length);
  useLayoutEffect(() => {
    if (isFollowing) scroller.current!.scrollTop = scroller.current!.scrollHeight;
    measure();
  }, [lines, isFollowing]);
  const wasScrolledUp = useRef(false);
  const onScroll = (): void => {
    const { scrollTop, scrollHeight, clientHeight } = scroller.current!;
    const isScrolledUp = scrollHeight - scrollTop - clientHeight > 60;
    if (isScrolledUp !== wasScrolledUp.current) setFollowing(!isScrolledUp);
    wasScrolledUp.current = isScrolledUp;
    measure();
  };
  return div(
    {
      class: "log",
      ref: scroller,
      onScroll,
      tabIndex: 0,
      role: "log",
      "aria-live": "off",
      "aria-label": strings.label,
    },
    div(
      { style: { paddingTop: `${abovePx}px`, paddingBottom: `${belowPx}px` } },
      lines.slice(start, end).map(row),
    ),
    lines.length === 0 && p({}, emptyText),
  );
}

/** Returns the containers that have a log. With `previous`, returns those that have the log of a previous instance. */
function sourcesOf({ metadata, status }: Pod, previous: boolean): LogSource[] {
  const { name: pod = "", namespace = "" } = metadata;
  return [status?.initContainerStatuses, status?.containerStatuses, status?.ephemeralContainerStatuses]
    .flatMap((statuses) => statuses ?? [])
    .filter(
      ({ state, lastState }) => lastState?.terminated ?? (!previous && (state?.running ?? state?.terminated)),
    )
    .map(({ name: container, state, restartCount }) => {
      const isRunning = state?.running !== undefined;
      return {
        name: `${pod}/${container}`,
        namespace,
        pod,
        container,
        isRunning,
        run: `${restartCount} ${isRunning}`,
      };
    });
}

function highlighted(text: string, term: string): ComponentChildren {
  if (term === "") return text;
  return text
    .split(new RegExp(`(${RegExp.escape(term)})`, "i"))
    .map((part, index) => (index % 2 === 1 ? mark({}, part) : part));
}

/** Downloads the complete logs from the nodes. The browser keeps large blobs on disk. */
async function download(name: string, sources: readonly LogSource[], previous: boolean): Promise<void> {
  const parts: BlobPart[] = [];
  for (const source of sources) {
    if (sources.length > 1) parts.push(`==> ${source.name} <==\n`);
    parts.push(await (await request(logPath(source, previous), { timeoutMs: 600_000 })).blob());
  }
  const href = URL.createObjectURL(new Blob(parts, { type: "application/octet-stream" }));
  Object.assign(document.createElement("a"), { href, download: `${name}.log` }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}
