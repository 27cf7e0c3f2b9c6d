/** The curves of the nodes side by side, and of the API. */
import { h } from "preact";
import type { SeriesName } from "#web/protocol.ts";
import { clusterStatus } from "../api/heartbeat.ts";
import { useRows } from "../api/live.ts";
import type { View } from "../html.ts";
import { tags } from "../html.ts";
import { useLoaded, useStore } from "../state.ts";
import { texts } from "../texts.ts";
import { failure, Heading } from "../widgets.ts";
import { Chart, refreshMs, useSpan } from "./chart.ts";
import { loadCurves } from "./sources.ts";

const { div, p } = tags;
const words = texts.curves;
/** As many as there are colours. */
const nodesMax = 6;

export function ClusterCurves(): View {
  const [span, control] = useSpan();
  const server = useStore(clusterStatus)?.node;
  const all = useRows("api/v1/nodes").items ?? [];
  const names = all.slice(0, nodesMax).map(({ metadata }) => metadata.name ?? "");
  const nodes = useLoaded(
    (signal) => Promise.all(names.map((name) => loadCurves(`node/${name}`, span, signal))),
    [span.hours, names.join()],
    refreshMs,
  );
  const api = useLoaded(
    async (signal) => server && loadCurves("api", span, signal),
    [span.hours, server],
    refreshMs,
  );
  const times = nodes.value?.[0]?.times ?? [];
  const ofNodes = (title: string, unit: "cores" | "bytes" | "byteRate", name: SeriesName) =>
    h(Chart, {
      title,
      unit,
      times,
      lines: names.map((label, at) => ({ label, values: nodes.value?.[at]?.series[name] })),
    });
  const { times: apiTimes = [], series = {} } = api.value || {};
  const whose = span.hours === 1 ? server : undefined;
  return div(
    ".page",
    h(Heading, { title: words.title }, div(".tools", control)),
    failure(nodes.error ?? api.error),
    div(
      ".charts",
      ofNodes(words.cpu, "cores", "cpu"),
      ofNodes(words.memory, "bytes", "memory"),
      ofNodes(words.networkIn, "byteRate", "received"),
      ofNodes(words.networkOut, "byteRate", "sent"),
      server && [
        h(Chart, {
          title: words.requests(whose),
          unit: "rate",
          times: apiTimes,
          lines: [
            { label: words.answered, values: series.requests },
            { label: words.failed, values: series.failures },
          ],
        }),
        h(Chart, {
          title: words.latency(whose),
          unit: "seconds",
          times: apiTimes,
          lines: [{ label: words.mean, values: series.latency }],
        }),
      ],
    ),
    all.length > nodesMax && p(".hint", words.moreNodes(all.length - nodesMax)),
  );
}
