/** Defines the DNS server's metrics, with the same names as in CoreDNS. */
import { exponentialBounds } from "#lib/base/exposition.ts";
import type { Metrics } from "#lib/base/metrics.ts";
import { rcodes } from "./message.ts";
import type { Query } from "./message.ts";

export interface DnsMeter {
  answered(
    query: Query,
    from: { proto: string; client: string },
    requestBytes: number,
    response: Buffer,
    seconds: number,
  ): void;
  /** Handling a query threw an exception. */
  panicked(): void;
  /** Autopath found a name on a pod's search path. */
  autopathSucceeded(): void;
  /** Records a cache lookup for an external name. `rcode` is that of the cached response, or undefined on a miss. */
  cacheLookedUp(rcode: number | undefined): void;
  forwarded(to: string, rcode: number, seconds: number): void;
  failed(to: string): void;
  /** No upstream server responded. */
  allFailed(): void;
  /** A query was rejected because too many are waiting for upstream servers. */
  rejected(): void;
  registerHostsGauges(count: number, loadedAtMs: number): void;
  /** `read` returns the rcodes of the cached responses. */
  registerCacheGauge(read: () => number[]): void;
}

const server = "dns://:53";
const zone = ".";
const secondsBounds = exponentialBounds(0.00025, 2, 16);
const bytesBounds = [0, 100, 200, 300, 400, 511, 1023, 2047, 4095, 8291, 16e3, 32e3, 48e3, 64e3];
/** All other query types are counted as "other", because any client can invent new ones. */
const types = new Set("A AAAA ANY CNAME MX NS PTR SOA SRV TXT".split(" "));

export function dnsMeter(metrics: Metrics): DnsMeter {
  const count = (name: string, help: string) => metrics.counter(`coredns_${name}_total`, help);
  const measure = (name: string, help: string, bounds: number[]) =>
    metrics.histogram(`coredns_${name}`, help, bounds);
  const requests = count("dns_requests", "DNS requests received.");
  const dnssecRequests = count(
    "dns_do_requests",
    "DNS requests with the DNSSEC OK bit set.",
  )({ server, zone });
  const responses = count("dns_responses", "DNS responses, by response code.");
  const hits = count("cache_hits", "Cache hits for forwarded requests.");
  const misses = count("cache_misses", "Cache misses for forwarded requests.")({ server });
  const durations = measure("dns_request_duration_seconds", "Duration of DNS requests.", secondsBounds);
  const requestSizes = measure("dns_request_size_bytes", "Size of DNS requests.", bytesBounds);
  const responseSizes = measure("dns_response_size_bytes", "Size of DNS responses.", bytesBounds);
  const upstreams = measure("proxy_request_duration_seconds", "Latency of upstream servers.", secondsBounds);
  const failures = count("proxy_healthcheck_failures", "Failed requests to an upstream server.");
  const lookups = count("cache_requests", "Cache lookups for forwarded requests.")({ server });
  // Series are memoized, because finding one by its labels costs more than updating it.
  const overall = durations({ server, zone });
  const byRcode = memoized((rcode: number) => responses({ rcode: rcodeName(rcode), server, zone }));
  const byProtocol = memoized((proto: string) => ({
    requestSize: requestSizes({ proto, server, zone }),
    responseSize: responseSizes({ proto, server, zone }),
    byFamily: memoized((family: string) =>
      memoized((type: string) => requests({ family, proto, server, type, zone })),
    ),
  }));
  const incrementer = (name: string, help: string, labels = {}) => {
    const counter = count(name, help)(labels);
    return () => {
      counter.value++;
    };
  };
  return {
    panicked: incrementer("panics", "Requests that failed with an internal error."),
    autopathSucceeded: incrementer("autopath_success", "Names found by walking a pod's search path.", {
      server,
    }),
    allFailed: incrementer("forward_healthcheck_broken", "Requests for which all upstream servers failed."),
    rejected: incrementer("forward_max_concurrent_rejects", "Requests rejected at the concurrency limit."),
    failed: (to) => {
      failures({ proxy_name: "forward", to }).value++;
    },
    registerHostsGauges(entries, loadedAtMs) {
      metrics.gauge("coredns_hosts_entries", "Number of names and addresses in hosts.", () => entries);
      metrics.gauge(
        "coredns_hosts_reload_timestamp_seconds",
        "Time at which the hosts entries were last loaded.",
        () => loadedAtMs / 1000,
      );
    },
    answered({ question: { type }, dnssec }, { proto, client }, requestBytes, response, seconds) {
      const { requestSize, responseSize, byFamily } = byProtocol(proto);
      byFamily(client.includes(":") ? "2" : "1")(types.has(type) ? type : "other").value++;
      if (dnssec) dnssecRequests.value++;
      byRcode(response.readUInt8(3) & 0xf).value++;
      overall.observe(seconds);
      requestSize.observe(requestBytes);
      responseSize.observe(response.length);
    },
    cacheLookedUp(rcode) {
      lookups.value++;
      (rcode === undefined ? misses : hits({ server, type: cacheType(rcode) })).value++;
    },
    forwarded: (to, rcode, seconds) =>
      upstreams({ proxy_name: "forward", rcode: rcodeName(rcode), to }).observe(seconds),
    registerCacheGauge: (read) =>
      metrics.gauge("coredns_cache_entries", "Responses in the cache.", () => {
        const cached = read().map(cacheType);
        return ["success", "denial"].map((type) => ({
          labels: { server, type },
          value: cached.filter((each) => each === type).length,
        }));
      }),
  };
}

function memoized<Key, Value>(create: (key: Key) => Value): (key: Key) => Value {
  const cache = new Map<Key, Value>();
  return (key) => cache.getOrInsertComputed(key, create);
}

function cacheType(rcode: number): string {
  return rcode === rcodes.NOERROR ? "success" : "denial";
}

const rcodeNames = new Map(Object.entries(rcodes).map(([name, code]) => [code, name]));

function rcodeName(rcode: number): string {
  return rcodeNames.get(rcode) ?? String(rcode);
}
