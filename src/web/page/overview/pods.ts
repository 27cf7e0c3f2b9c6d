/** The pods of the overview: all as the rows of a table, which is light, and whole only those that are not well. */
import type { Pod } from "kubernetes-types/core/v1.d.ts";
import { useMemo, useRef, useState } from "preact/hooks";
import type { ObjectMeta } from "#kinds/object.ts";
import { json } from "../api/connection.ts";
import { builtInPath } from "../api/kinds.ts";
import type { Column, Row } from "../api/live.ts";
import { useRows } from "../api/live.ts";
import type { Tone } from "../format.ts";
import { toneOf } from "../format.ts";
import { useWork } from "../state.ts";

export interface PodGlance {
  metadata: ObjectMeta;
  node: string;
  state: string;
  tone: Tone;
}

const troubledMax = 60;

export function usePods(namespace: string) {
  const { items: rows, columns, error } = useRows(builtInPath("v1", "pods", namespace));
  const items = useMemo(() => rows && glancesOf(rows, columns), [rows]);
  const unwell = useMemo(() => worstFirst(items ?? []), [items]);
  const wanted = unwell.slice(0, troubledMax).map(({ metadata }) => metadata);
  const [troubled, setTroubled] = useState<Pod[]>([]);
  const read = useRef(new Map<string, Promise<Pod | undefined>>());
  const keyOf = ({ uid, resourceVersion }: ObjectMeta): string => `${uid}/${resourceVersion}`;
  useWork(
    async (signal) => {
      // One that is gone meanwhile has no problem any more.
      const whole = ({ namespace: itsNamespace, name = "" }: ObjectMeta) =>
        json<Pod>(builtInPath("v1", "pods", itsNamespace, name)).catch(() => undefined);
      read.current = new Map(
        wanted.map((each) => [keyOf(each), read.current.get(keyOf(each)) ?? whole(each)]),
      );
      const pods = await Promise.all(read.current.values());
      if (!signal.aborted) setTroubled(pods.filter((each) => each !== undefined));
    },
    [wanted.map(keyOf).join()],
  );
  return { items, error, troubled, unread: unwell.length - wanted.length };
}

function glancesOf(rows: readonly Row[], columns: readonly Column[]): PodGlance[] {
  const [ready, status, node] = ["Ready", "Status", "Node"].map((name) =>
    columns.findIndex((each) => each.name === name),
  );
  return rows.map(({ metadata, cells }) => {
    const state = String(cells[status!]);
    const tone = toneOf(state) ?? "bad";
    const isWhole = /^(\d+)\/\1$/.test(String(cells[ready!]));
    return { metadata, state, node: String(cells[node!]), tone: tone === "good" && !isWhole ? "busy" : tone };
  });
}

/** Owners take turns, so that one with hundreds of broken pods does not hide the others. */
function worstFirst(pods: readonly PodGlance[]): PodGlance[] {
  const unwell = pods.filter(({ tone }) => tone === "bad" || tone === "busy");
  return [
    ...Map.groupBy(unwell, ({ metadata }) => metadata.ownerReferences?.[0]?.uid ?? metadata.uid).values(),
  ]
    .flatMap((alike) => alike.map((pod, turn) => ({ pod, rank: 2 * turn + Number(pod.tone !== "bad") })))
    .toSorted((first, second) => first.rank - second.rank)
    .map(({ pod }) => pod);
}
