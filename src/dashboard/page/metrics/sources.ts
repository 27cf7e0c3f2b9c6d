/**
 * Loads the time series for the dashboard's charts: the last hour from the samples that the dashboard's server keeps in
 * memory (its "metrics" endpoint), and longer ranges from a Prometheus in the cluster.
 */
import type { Service } from "#kube/kinds/types/core-v1.d.ts";
import type { TimeSeries, SeriesName } from "../../protocol.ts";
import { requestJson, dashboardApi, withQuery } from "../api/connection.ts";

/** The labels that the Prometheus Helm chart and the Prometheus operator set on the Service. */
const prometheusLabels = ["app.kubernetes.io/name=prometheus", "operated-prometheus=true", "app=prometheus"];
const points = 240;

/**
 * Returns the path of the Prometheus API through the Service proxy, or undefined if the user can query no Prometheus.
 */
export async function findPrometheus(signal: AbortSignal): Promise<string | undefined> {
  for (const labelSelector of prometheusLabels) {
    const { items } = await requestJson<{ items: Service[] }>(
      withQuery("api/v1/services", { labelSelector }),
      {
        signal,
      },
    );
    for (const { metadata, spec } of items) {
      const path = `api/v1/namespaces/${metadata?.namespace}/services/${metadata?.name}:${spec?.ports?.[0]?.port}/proxy/api/v1`;
      if (await requestJson(`${path}/query?query=1`, { signal, timeoutMs: 5_000 }).catch(() => false))
        return path;
    }
  }
  return undefined;
}

export interface TimeRange {
  hours: number;
  prometheus: string | undefined;
}

/** `key` is "api", "node/NAME" or "pod/NAMESPACE/NAME". */
export async function loadTimeSeries(
  key: string,
  { hours, prometheus }: TimeRange,
  signal: AbortSignal,
): Promise<TimeSeries> {
  if (hours === 1 || prometheus === undefined)
    return dashboardApi(withQuery("metrics", { of: key }), { signal });
  const step = (hours * 3600) / points;
  const end = Math.floor(Date.now() / 1000);
  const times = Array.from({ length: points + 1 }, (_, index) => end - (points - index) * step);
  const series = Object.entries(queriesOf(key, `${Math.max(300, step)}s`)).map(async ([name, query]) => {
    const path = withQuery(`${prometheus}/query_range`, { query, start: times[0], end, step });
    const { data } = await requestJson<{ data: { result: { values: [number, string][] }[] } }>(path, {
      signal,
    });
    const values = new Map(data.result[0]?.values);
    return [
      name,
      times.map((time) => Number(values.get(time))).map((value) => (Number.isFinite(value) ? value : null)),
    ];
  });
  return { times, series: Object.fromEntries(await Promise.all(series)) as TimeSeries["series"] };
}

function queriesOf(key: string, window: string): Partial<Record<SeriesName, string>> {
  const [type, first, second] = key.split("/").map((each) => JSON.stringify(each));
  const rate = (series: string) => `rate(${series}[${window}])`;
  if (key === "api") {
    const durations = (part: string) =>
      `sum(${rate(`apiserver_request_duration_seconds_${part}{verb!~"WATCH|CONNECT"}`)})`;
    return {
      requests: `sum(${rate("apiserver_request_total")})`,
      failures: `sum(${rate('apiserver_request_total{code=~"429|5.."}')}) or vector(0)`,
      latency: `${durations("sum")} / ${durations("count")}`,
    };
  }
  // Depending on the scrape configuration, the node's name is in the label `node` or `instance`.
  const selectors =
    type === '"node"'
      ? [`id="/",node=${first}`, `id="/",instance=${first}`]
      : [`namespace=${first},pod=${second}`];
  const containerFilter = type === '"node"' ? "" : ',container!=""';
  const sum = (series: (selector: string) => string) =>
    selectors.map((each) => `sum(${series(each)})`).join(" or ");
  return {
    cpu: sum((each) => rate(`container_cpu_usage_seconds_total{${each}${containerFilter}}`)),
    memory: sum((each) => `container_memory_working_set_bytes{${each}${containerFilter}}`),
    received: sum((each) => rate(`container_network_receive_bytes_total{${each}}`)),
    sent: sum((each) => rate(`container_network_transmit_bytes_total{${each}}`)),
  };
}
