/**
 * Draws the owners, dependents and references of an object (`subject`) as a graph on its Summary tab. The boxes are
 * links, and their DOM order is the reading order.
 */
import { useMemo } from "preact/hooks";
import type { KubeObject } from "#kube/kinds/object.ts";
import { kindOf } from "../api/kinds.ts";
import type { Tone } from "../format.ts";
import { toneOf } from "../format.ts";
import type { View } from "../html.ts";
import { tags } from "../html.ts";
import { objectHref } from "../route.ts";
import { texts } from "../texts.ts";
import { card } from "../widgets.ts";
import { useRelationCandidates } from "./relation-candidates.ts";
import type { Vertex } from "./relations.ts";
import { relationsOf } from "./relations.ts";
import type { Subject } from "./subject.ts";

const { a, div, path, span, strong, svg } = tags;
const maxBoxesPerColumn = 5;
/** The size and spacing of the boxes, in rem. */
const box = { width: 11, height: 3, stepX: 13.25, stepY: 3.6 };

interface State {
  phase?: string;
  replicas?: number;
  readyReplicas?: number;
  conditions?: { type: string; status: string }[];
}

export function Graph({ subject }: { subject: Subject }): View | undefined {
  const { kind, namespace, name, object } = subject;
  const candidates = useRelationCandidates(subject);
  const { columns, edges } = useMemo(() => relationsOf(object, candidates), [object, candidates]);
  if (edges.length === 0) return undefined;

  const rootId = `${kind.kind}/${name}`;
  // EndpointSlices refer to all of their pods, including pods that were not loaded.
  const visibleColumns = columns
    .map((column) => column.filter((each) => each.kind !== "Pod" || each.object !== undefined))
    .filter((column) => column.length > 0);
  const rows = Math.min(maxBoxesPerColumn + 0.5, Math.max(...visibleColumns.map((column) => column.length)));
  const positions = new Map<string, { x: number; y: number }>();
  const boxes = visibleColumns.flatMap((column, index) => {
    const priority = (each: Vertex) =>
      each.id === rootId ? 0 : stateOf(each.object)?.[0] === "good" ? 2 : 1;
    const shown =
      column.length > maxBoxesPerColumn
        ? column.toSorted((first, second) => priority(first) - priority(second)).slice(0, maxBoxesPerColumn)
        : column;
    const top = column.length > shown.length ? 0 : (rows - shown.length) / 2;
    const styleAt = (row: number) => ({
      left: `${index * box.stepX}rem`,
      top: `${(top + row) * box.stepY}rem`,
    });
    for (const [row, { id }] of shown.entries())
      positions.set(id, { x: index * box.stepX, y: (top + row) * box.stepY + box.height / 2 });
    return [
      ...shown.map((each, row) => vertexBox(each, namespace, each.id === rootId, styleAt(row))),
      column.length > shown.length &&
        span(
          { key: index, class: "hint more", style: styleAt(shown.length) },
          texts.andMore(column.length - shown.length),
        ),
    ];
  });
  const edgePaths = edges.map(([from, to]) => {
    const [start, end] = [positions.get(from), positions.get(to)];
    const middle = (end?.x ?? 0) - (box.stepX - box.width) / 2;
    return (
      start &&
      end &&
      path({
        d: `M${start.x + box.width} ${start.y}C${middle} ${start.y} ${middle} ${end.y} ${end.x} ${end.y}`,
      })
    );
  });
  const [width, height] = [
    (visibleColumns.length - 1) * box.stepX + box.width,
    (rows - 1) * box.stepY + box.height,
  ];
  return card(
    texts.object.relations,
    undefined,
    div(
      ".graph",
      div(
        { style: { width: `${width}rem`, height: `${height}rem` } },
        svg({ viewBox: `0 0 ${width} ${height}`, "aria-hidden": "true" }, edgePaths),
        boxes,
      ),
    ),
  );
}

function vertexBox(vertex: Vertex, namespace: string, isRoot: boolean, style: Record<string, string>): View {
  const kind = kindOf(vertex);
  const [tone, state] = stateOf(vertex.object) ?? [];
  const href =
    kind &&
    objectHref(kind.id, {
      namespace: kind.namespaced ? (vertex.namespace ?? namespace) : "",
      name: vertex.name,
    });
  return a(
    {
      key: vertex.id,
      class: "vertex",
      ...(href && { href }),
      style,
      title: vertex.name,
      "aria-current": isRoot ? "true" : undefined,
    },
    span(".spread", span(".hint", vertex.kind), state && span(`.state.${tone}`, state)),
    strong({}, vertex.name),
  );
}

function stateOf(object: KubeObject | undefined): [Tone, string] | undefined {
  const { phase, readyReplicas = 0, conditions } = (object?.["status"] ?? {}) as State;
  const { replicas } = (object?.["spec"] ?? {}) as State;
  if (object?.metadata.deletionTimestamp) return ["busy", "Terminating"];
  if (object?.apiVersion === "apps/v1" && replicas !== undefined)
    return [readyReplicas >= replicas ? "good" : "busy", `${readyReplicas}/${replicas}`];
  if (object?.apiVersion !== "v1" || phase === undefined) return undefined;
  const isUnready =
    phase === "Running" && conditions?.some(({ type, status }) => type === "Ready" && status !== "True");
  return isUnready ? ["busy", texts.nodes.notReady] : [toneOf(phase) ?? "idle", phase];
}
