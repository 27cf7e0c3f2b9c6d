/**
 * Lists the current problems, and the workloads that a node failure would put at risk. Each entry has a cause and a
 * next step.
 */
import { useState } from "preact/hooks";
import type { ResilienceReport } from "#kube/contracts/resilience-report.ts";
import type { Problem, Subject } from "#ops/diagnostics/problem.ts";
import { dashboardApi } from "../api/connection.ts";
import { kindOf, kinds } from "../api/kinds.ts";
import type { View } from "../html.ts";
import { icon, tags } from "../html.ts";
import { namespace as chosenNamespace, objectHref } from "../route.ts";
import { useStore, useTask } from "../state.ts";
import { texts } from "../texts.ts";
import { actionButton, card, emptyState, errorAlert, notice } from "../widgets.ts";

const { a, code, div, h2, li, p, section, span, strong, ul } = tags;
const collapsedCount = 4;
const maxCauseLength = 400;
const maxRisks = 20;

/**
 * `isPartial` is true if the user cannot read all sources. `undiagnosed` is the number of unhealthy pods that were not
 * examined.
 */
export function ProblemList(props: { problems: Problem[]; isPartial: boolean; undiagnosed: number }): View {
  const { problems, isPartial, undiagnosed } = props;
  const [showsAll, setShowsAll] = useState(false);
  const scope = useStore(chosenNamespace);
  useStore(kinds);
  const hidden = showsAll ? 0 : Math.max(0, problems.length - collapsedCount);
  const strings = texts.problems;
  return section(
    { class: problems.length === 0 ? "problems good" : "problems" },
    h2(
      { "aria-live": "polite" },
      problems.length === 0 && icon("good"),
      problems.length > 0
        ? strings.count(problems.length)
        : isPartial
          ? strings.noneSeen
          : strings.none(scope),
    ),
    problems.length > 0 && problemItems(problems.slice(0, problems.length - hidden)),
    hidden > 0 && actionButton(texts.showMore(hidden), () => setShowsAll(true)),
    undiagnosed > 0 && p(".hint", strings.undiagnosed(undiagnosed)),
  );
}

export function problemItems(problems: readonly Problem[]): View {
  return ul(
    ".problem-items",
    problems.map(({ severity, subject, title, alike, cause, nextStep, container }) =>
      li(
        severity === "failure" ? ".problem.bad" : ".problem.busy",
        span(
          { class: "badge", role: "img", "aria-label": texts.problems.severities[severity] },
          icon("alert"),
        ),
        div(
          {},
          p(
            {},
            strong({}, subject && [`${subject.kind} `, linkTo(subject), " "], title),
            alike && span(".hint", texts.problems.alike(alike)),
          ),
          p(".cause", shortened(cause)),
          p(".next", highlightCommands(nextStep)),
          subject &&
            container !== undefined &&
            a({ href: objectHref("pods", subject, "logs", container) }, texts.problems.showLogs),
        ),
      ),
    ),
  );
}

/** The check runs only on request, because it makes the scheduler simulate the failure of every node. */
export function Risks(): View {
  const [report, setReport] = useState<ResilienceReport | undefined>(undefined);
  const task = useTask();
  const knownKinds = useStore(kinds);
  const strings = texts.risks;
  const check = () =>
    task.run(async () => setReport(await dashboardApi<ResilienceReport>("risks", { timeoutMs: 100_000 })));
  const risks = (report?.risks ?? []).slice(0, maxRisks).map(({ kind, namespace, name, message, advice }) => {
    const apiVersion = knownKinds?.find((each) => each.kind === kind)?.apiVersion ?? "";
    return li(
      {},
      p({}, strong({}, `${kind} `, linkTo({ apiVersion, kind, namespace, name })), ` ${message}`),
      p(".next", highlightCommands(advice)),
    );
  });
  return card(
    strings.title,
    actionButton(task.isBusy ? strings.checking : strings.check, check),
    errorAlert(task.error),
    div(
      { "aria-live": "polite" },
      report?.incomplete !== undefined && notice(report.incomplete),
      risks.length > 0
        ? ul(".risks", risks)
        : report?.incomplete === undefined && emptyState(report ? strings.none : strings.lead),
      report && report.risks.length > maxRisks && p(".hint", texts.andMore(report.risks.length - maxRisks)),
    ),
  );
}

export function highlightCommands(text: string): (View | string)[] {
  // After a command that fills its line, a final period would stand alone.
  return text
    .split(/"((?:trivet|kubectl) [^"]+)"(?:\.$)?/)
    .map((part, index) => (index % 2 === 1 ? code({}, part) : part));
}

/** Keeps both ends, because a chain of errors ends with its root cause. */
function shortened(cause: string): string {
  const half = maxCauseLength / 2;
  return cause.length > maxCauseLength ? `${cause.slice(0, half)} … ${cause.slice(-half)}` : cause;
}

function linkTo(subject: Subject): View | string {
  const kind = kindOf(subject);
  const name = subject.namespace ? `${subject.namespace}/${subject.name}` : subject.name;
  return kind === undefined ? name : a({ href: objectHref(kind.id, subject) }, name);
}
