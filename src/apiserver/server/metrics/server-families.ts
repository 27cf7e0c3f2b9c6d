/**
 * Collects the API server's metric families for `/metrics`. A metric has upstream's name if it has the same meaning.
 */
import type { MetricFamily } from "#lib/base/exposition.ts";
import { connectionGuard } from "#lib/tls/connection-guard.ts";
import { versionInfo } from "../discovery/pages.ts";
import type { ResourceRegistry } from "#apiserver/registry/registry.ts";
import type { RequestMeter } from "./request-meter.ts";
import { processFamilies } from "./process.ts";

export interface ServerMetricSources {
  meter: RequestMeter;
  registry: ResourceRegistry;
  /** The number of executing requests. */
  inFlight: { reading: number; writing: number };
  /** The datastore revision that the watch caches have reached. */
  revision: number;
}

export function serverFamilies({ meter, registry, inFlight, revision }: ServerMetricSources): MetricFamily[] {
  return [
    ...meter.families(),
    {
      name: "apiserver_current_inflight_requests",
      help: "Number of requests in flight, excluding long-running requests.",
      type: "gauge",
      samples: [
        { labels: { request_kind: "mutating" }, value: inFlight.writing },
        { labels: { request_kind: "readOnly" }, value: inFlight.reading },
      ],
    },
    {
      name: "apiserver_storage_objects",
      help: "Number of stored objects, by resource.",
      type: "gauge",
      samples: storedObjects(registry),
    },
    {
      name: "apiserver_watch_cache_revision",
      help: "Datastore revision that the watch caches have reached.",
      type: "gauge",
      samples: [{ value: revision }],
    },
    {
      name: "kubernetes_build_info",
      help: "Build information, as reported by /version.",
      type: "gauge",
      samples: [{ labels: buildLabels(), value: 1 }],
    },
    {
      name: "apiserver_unauthenticated_connections",
      help: "Number of open TLS connections whose client has not authenticated.",
      type: "gauge",
      samples: [{ value: connectionGuard.size }],
    },
    {
      name: "apiserver_unauthenticated_connections_closed_total",
      help: "Number of unauthenticated connections that were closed, by reason: budget or timeout.",
      type: "counter",
      samples: Object.entries(connectionGuard.closed).map(([reason, value]) => ({
        labels: { reason },
        value,
      })),
    },
    ...processFamilies(),
  ];
}

function buildLabels(): Record<string, string> {
  const { major, minor, gitVersion, gitCommit, gitTreeState, buildDate, goVersion, compiler, platform } =
    versionInfo;
  return {
    build_date: buildDate,
    compiler,
    git_commit: gitCommit,
    git_tree_state: gitTreeState,
    git_version: gitVersion,
    go_version: goVersion,
    major,
    minor,
    platform,
  };
}

/** Returns one sample per resource, because its versions share one storage. */
function storedObjects(registry: ResourceRegistry): MetricFamily["samples"] {
  const counts = new Map<string, number>();
  for (const { stored, groupResource: id } of registry.all())
    if (stored !== undefined)
      counts.set(id.group === "" ? id.resource : `${id.resource}.${id.group}`, stored.cache.size);
  return [...counts].map(([resource, value]) => ({ labels: { resource }, value }));
}
