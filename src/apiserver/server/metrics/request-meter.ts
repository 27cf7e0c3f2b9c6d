/**
 * Records request metrics under kube-apiserver's names and labels. Labels are taken from the request path only if the
 * resource exists, so that clients cannot create unlimited series. Watches and other streams are counted while they are
 * open, and have no duration.
 */
import { type MetricFamily, Histogram, type Sample } from "#lib/base/exposition.ts";
import type { RequestInfo } from "#apiserver/auth/request-info.ts";
import type { Resource } from "#apiserver/registry/registry.ts";

/** Histogram bucket bounds in seconds. */
const durationBounds = [
  0.005, 0.025, 0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1, 1.25, 1.5, 2, 3, 4, 5, 6, 8, 10, 15, 20, 30, 45, 60,
];

/** Histogram bucket bounds in bytes. */
const sizeBounds = [1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9];

/** Histogram bucket bounds in seconds, up to about a year. */
const certificateBounds = [0, 0.5, 1, 2, 6, 12, 24, 48, 96, 168, 720, 2160, 4320, 8640].map(
  (hours) => hours * 3600,
);

export interface MeteredRequest {
  /** The resource fields must be empty if the resource does not exist. */
  info: RequestInfo;
  isApply: boolean;
  dryRun: boolean;
  isDeprecated: boolean;
}

interface Series {
  labels: Record<string, string>;
  byCode: Map<number, number>;
  durations: Histogram;
  sizes: Histogram;
  running: number;
  isDeprecated: boolean;
}

export class RequestMeter {
  /** Totals of all non-streaming requests. Only 429 and 5xx responses count as failures. */
  readonly totals = { requests: 0, failures: 0, seconds: 0 };
  readonly #series = new Map<string, Series>();
  readonly #certificates = new Histogram(certificateBounds);
  /** Keyed by `resourceKey`, because each update of a CRD replaces its Resource. */
  readonly #watchEvents = new Map<string, Sample>();
  /** The same counters, found without building a key for each event. */
  readonly #watchEventsOf = new WeakMap<Resource, Sample>();

  /** Records a response. `seconds` is the request's duration, or undefined for a stream. */
  recordResponse(request: MeteredRequest, code: number, seconds?: number): void {
    const series = this.#seriesFor(request);
    series.byCode.set(code, (series.byCode.get(code) ?? 0) + 1);
    if (seconds === undefined) return;
    series.durations.observe(seconds);
    this.totals.requests += 1;
    this.totals.seconds += seconds;
    if (code === 429 || code >= 500) this.totals.failures += 1;
  }

  /** Records the response size of a get or list. */
  recordResponseSize(request: MeteredRequest, sizeBytes: number): void {
    this.#seriesFor(request).sizes.observe(sizeBytes);
  }

  /** Counts an open stream until the returned function is called. */
  trackStream(request: MeteredRequest): () => void {
    const series = this.#seriesFor(request);
    series.running += 1;
    return () => {
      series.running -= 1;
    };
  }

  /** Records the remaining lifetime of a request's client certificate. */
  recordCertificateLifetime(remainingSeconds: number): void {
    this.#certificates.observe(remainingSeconds);
  }

  recordWatchEvent(resource: Resource): void {
    let counter = this.#watchEventsOf.get(resource);
    if (counter === undefined) {
      const { group, kind, version } = resource.kind;
      counter = this.#watchEvents.getOrInsert(resourceKey(resource), {
        labels: { group, kind, version },
        value: 0,
      });
      this.#watchEventsOf.set(resource, counter);
    }
    counter.value += 1;
  }

  /** Drops the series of a resource that is no longer served, so that deleted CRDs do not accumulate. */
  forget(removed: Resource): void {
    const { group, version, plural } = removed.kind;
    this.#watchEvents.delete(resourceKey(removed));
    for (const [key, { labels }] of this.#series)
      if (labels["group"] === group && labels["version"] === version && labels["resource"] === plural)
        this.#series.delete(key);
  }

  families(): MetricFamily[] {
    const all = [...this.#series.values()];
    return [
      {
        name: "apiserver_request_total",
        help: "Number of requests, by verb, resource and status code.",
        type: "counter",
        samples: all.flatMap(({ labels, byCode }) =>
          [...byCode].map(([code, value]) => ({ labels: { code: String(code), ...labels }, value })),
        ),
      },
      {
        name: "apiserver_request_duration_seconds",
        help: "Request latency in seconds, excluding streams.",
        type: "histogram",
        samples: all.flatMap(({ labels, durations }) => durations.samples(labels)),
      },
      {
        name: "apiserver_request_sli_duration_seconds",
        help: "Latency of resource requests in seconds, excluding streams and dry runs.",
        type: "histogram",
        // Trivet's own routes have no scope. Some are slow by design, such as the long poll of the registry's standby.
        samples: all.flatMap(({ labels: { dry_run: dryRun, ...rest }, durations }) =>
          dryRun !== "" || rest["scope"] === "" || durations.isEmpty ? [] : durations.samples(rest),
        ),
      },
      {
        name: "apiserver_request_terminations_total",
        help: "Number of requests that were rejected because of overload or that timed out.",
        type: "counter",
        samples: all.flatMap(terminationSamples),
      },
      {
        name: "apiserver_client_certificate_expiration_seconds",
        help: "Remaining lifetime in seconds of the client certificates used in requests.",
        type: "histogram",
        samples: this.#certificates.samples(),
      },
      {
        name: "apiserver_response_sizes",
        help: "Size of get and list responses in bytes, before compression.",
        type: "histogram",
        samples: all.flatMap(({ labels, sizes }) => {
          const { dry_run: _, ...rest } = labels;
          return sizes.isEmpty ? [] : sizes.samples(rest);
        }),
      },
      {
        name: "apiserver_requested_deprecated_apis",
        help: "Deprecated resources that have been requested.",
        type: "gauge",
        samples: deprecationSamples(all),
      },
      {
        name: "apiserver_longrunning_requests",
        help: "Number of active long-running requests.",
        type: "gauge",
        samples: all.flatMap(({ labels, running }): Sample[] => {
          const { dry_run: _, ...rest } = labels;
          return running === 0 ? [] : [{ labels: rest, value: running }];
        }),
      },
      {
        name: "apiserver_watch_events_total",
        help: "Events sent to watchers.",
        type: "counter",
        samples: [...this.#watchEvents.values()],
      },
    ];
  }

  #seriesFor({ info, isApply, dryRun, isDeprecated }: MeteredRequest): Series {
    const verb = isApply ? "APPLY" : (verbLabels[info.verb] ?? "OTHER");
    const scope = scopeOf(info);
    const { group, version, resource, subresource } = info;
    const key = `${verb} ${group}/${version}/${resource}/${subresource} ${scope} ${dryRun ? 1 : 0}`;
    let series = this.#series.get(key);
    if (series === undefined) {
      series = {
        labels: {
          component: "apiserver",
          dry_run: dryRun ? "All" : "",
          group,
          resource,
          scope,
          subresource,
          verb,
          version,
        },
        // Prometheus computes an error rate only from a counter that existed before the first error.
        byCode: new Map([[500, 0]]),
        durations: new Histogram(durationBounds),
        sizes: new Histogram(sizeBounds),
        running: 0,
        isDeprecated,
      };
      this.#series.set(key, series);
    }
    return series;
  }
}

function resourceKey({ groupVersion, kind }: Resource): string {
  return `${groupVersion}/${kind.plural}`;
}

/** Counts 429 and 504 responses. A 429 for an eviction is excluded, because it comes from a PodDisruptionBudget. */
function terminationSamples({ labels: { dry_run: dryRun, ...rest }, byCode }: Series): Sample[] {
  if (dryRun !== "") return [];
  return (rest["subresource"] === "eviction" ? [504] : [429, 504]).flatMap((code) => {
    const value = byCode.get(code);
    return value === undefined ? [] : [{ labels: { code: String(code), ...rest }, value }];
  });
}

/** Returns one sample per deprecated resource. `removed_release` is empty, because no removal is scheduled. */
function deprecationSamples(all: readonly Series[]): Sample[] {
  const found = new Map<string, Sample>();
  for (const { labels, isDeprecated } of all) {
    const { group = "", version = "", resource = "", subresource = "" } = labels;
    if (isDeprecated)
      found.set(`${group}/${version}/${resource}/${subresource}`, {
        labels: { group, removed_release: "", resource, subresource, version },
        value: 1,
      });
  }
  return [...found.values()];
}

const verbLabels: Readonly<Record<string, string>> = {
  create: "POST",
  delete: "DELETE",
  deletecollection: "DELETECOLLECTION",
  get: "GET",
  head: "GET",
  list: "LIST",
  patch: "PATCH",
  post: "POST",
  put: "PUT",
  update: "PUT",
  watch: "WATCH",
};

function scopeOf({ isResource, name, verb, namespace }: RequestInfo): string {
  if (name !== "" || verb === "create") return "resource";
  if (namespace !== "") return "namespace";
  return isResource ? "cluster" : "";
}
