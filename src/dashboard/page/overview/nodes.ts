/**
 * The Nodes card of the dashboard's overview. It shows each node's role (its Raft role, if it is a datastore member),
 * health and usage, and one square per pod.
 */
import type { Node } from "#kube/kinds/types/core-v1.d.ts";
import { isReady } from "#kube/kinds/readiness.ts";
import { quantityMilliValue } from "#kube/kinds/quantity.ts";
import type { ClusterStatus } from "#ops/diagnostics/datastore.ts";
import type { TimeSeries, NodePodSummary } from "../../protocol.ts";
import { dashboardApi } from "../api/connection.ts";
import type { View } from "../html.ts";
import { tags } from "../html.ts";
import { href, objectHref } from "../route.ts";
import { useLoaded } from "../state.ts";
import { texts } from "../texts.ts";
import { card, pill } from "../widgets.ts";
import { roleOf } from "./members.ts";

const { a, circle, div, li, path, span, strong, svg, title: tooltip, ul } = tags;
const maxNodes = 12;
const maxSquares = 144;
const usageIntervalMs = 15_000;

/** Polls the recent usage of all nodes, keyed by "node/NAME". */
export function useNodeUsage(): Record<string, TimeSeries> | undefined {
  return useLoaded(
    (signal) => dashboardApi<Record<string, TimeSeries>>("load", { signal }),
    [],
    usageIntervalMs,
  ).value;
}

export function Nodes(props: {
  nodes: readonly Node[];
  pods: readonly NodePodSummary[];
  status: ClusterStatus | undefined;
  load: Record<string, TimeSeries> | undefined;
}): View {
  const { nodes, pods, status, load } = props;
  const { members = [], leader = "" } = status?.highAvailability ?? {};
  const rank = (node: Node) =>
    (isReady(node) ? 2 : 0) - Number(members.some(({ name }) => name === node.metadata?.name));
  const shown =
    nodes.length > maxNodes
      ? nodes.toSorted((first, second) => rank(first) - rank(second)).slice(0, maxNodes)
      : nodes;
  const strings = texts.nodes;
  const rows = shown.map((node) => {
    const { name = "", labels = {} } = node.metadata ?? {};
    const member = members.find((each) => each.name === name);
    const role = member
      ? roleOf(member, leader)
      : "node-role.kubernetes.io/control-plane" in labels
        ? strings.controlPlane
        : strings.worker;
    const series = isReady(node) ? load?.[`node/${name}`]?.series : undefined;
    return li(
      { key: name },
      div(".who", a({ href: objectHref("nodes", { name }), title: name }, name), span(".hint", role)),
      !isReady(node)
        ? pill("bad", strings.notReady)
        : member?.online === false
          ? pill("bad", strings.offline)
          : node.spec?.unschedulable
            ? pill("busy", strings.cordoned)
            : pill("good", strings.ready),
      gauge(texts.metrics.cpu, series?.cpu, node.status?.capacity?.["cpu"]),
      gauge(texts.metrics.memory, series?.memory, node.status?.capacity?.["memory"]),
      podGrid(
        pods.find((each) => each.node === name),
        isReady(node),
      ),
    );
  });
  return card(
    strings.title,
    nodes.length > maxNodes && a({ href: href("list", "nodes") }, strings.all(nodes.length)),
    ul(".nodes", rows),
  );
}

/** Draws a sparkline of the last 15 minutes, as a fraction of the node's capacity. */
function gauge(title: string, values: (number | null)[] = [], capacity: string = "0"): View {
  const total = quantityMilliValue(capacity) / 1000;
  const fractions =
    total === 0 ? [] : values.filter((value) => value !== null).map((value) => Math.min(1, value / total));
  const last = fractions.at(-1);
  const points = (fractions.length === 1 ? [last!, last!] : fractions).map(
    (fraction, index, all) =>
      `${((100 * index) / (all.length - 1)).toFixed(1)} ${(23 - 22 * fraction).toFixed(1)}`,
  );
  return div(
    (last ?? 0) > 0.9 ? ".gauge.high" : ".gauge",
    span(".hint", title),
    strong({}, last === undefined ? "–" : `${Math.round(100 * last)} %`),
    svg(
      { viewBox: "0 0 100 24", preserveAspectRatio: "none", "aria-hidden": "true" },
      last !== undefined && [
        path({ class: "area", d: `M0 24L${points.join("L")}V24z` }),
        path({ d: `M${points.join("L")}` }),
      ],
    ),
  );
}

/**
 * Pods without a tooltip share an SVG path, which renders quickly. All pods on a NotReady node count as unready,
 * because their status is stale.
 */
function podGrid(pods: NodePodSummary | undefined, isNodeReady: boolean): View {
  const { count = 0, unwell: unhealthy = [] } = pods ?? {};
  const unready = isNodeReady ? count - (pods?.ready ?? 0) : count;
  const perRow = count > 36 ? 24 : 12;
  const positions = Array.from({ length: Math.min(count, maxSquares) }, (_, index) => ({
    x: 5 * (index % perRow),
    y: 5 * Math.floor(index / perRow),
  }));
  const shape = (tone: string, cells: typeof positions) =>
    path({ class: tone, d: cells.map(({ x, y }) => `M${x} ${y}h4v4h-4z`).join("") });
  return div(
    ".pods",
    span(".hint", texts.nodes.pods(count, unready)),
    svg(
      {
        viewBox: `0 0 ${5 * perRow} ${(5 * perRow) / 4}`,
        preserveAspectRatio: "xMinYMin",
        "aria-hidden": "true",
      },
      unhealthy.map(({ name, state, tone }, index) =>
        circle(
          { class: tone, cx: positions[index]!.x + 2, cy: positions[index]!.y + 2, r: 2 },
          tooltip({}, `${name}: ${state}`),
        ),
      ),
      shape(isNodeReady ? "busy" : "bad", positions.slice(unhealthy.length, unready)),
      shape("good", positions.slice(unready)),
    ),
  );
}
