/**
 * Serves the service proxy's health and metrics endpoints in kube-proxy's format. /livez fails if an update has been
 * pending for too long. /healthz also fails if the node is about to be deleted, so that load balancers drain it first.
 */
import { formatExposition } from "#lib/base/exposition.ts";
import { Metrics } from "#lib/base/metrics.ts";
import type { Counter } from "#lib/base/metrics.ts";
import type { Clock } from "#lib/base/ports.ts";
import type { HealthResponse } from "#lib/http/health-server.ts";
import type { Node } from "#network/state/objects.ts";

type Check = "healthz" | "livez";

/** Twice kube-proxy's sync period. */
const updateTimeoutMs = 60_000;
const deletionTaint = "ToBeDeletedByClusterAutoscaler";

export class ProxyHealth {
  readonly #clock: Clock;
  readonly #node: () => Node | undefined;
  readonly #metrics: Metrics;
  #updatedAtMs = 0;
  #waitingSinceMs: number | undefined;

  constructor(clock: Clock, node: () => Node | undefined, metrics = new Metrics()) {
    this.#clock = clock;
    this.#node = node;
    this.#metrics = metrics;
    for (const check of ["healthz", "livez"] as const)
      for (const status of [200, 503]) this.#responseCounter(check, status);
  }

  get isAlive(): boolean {
    return this.#clock.monotonicMs() - (this.#waitingSinceMs ?? Infinity) < updateTimeoutMs;
  }

  beginUpdate(): void {
    this.#waitingSinceMs ??= this.#clock.monotonicMs();
  }

  endUpdate(): void {
    this.#waitingSinceMs = undefined;
    this.#updatedAtMs = this.#clock.nowMs();
  }

  handleHealthRequest(path: string): HealthResponse {
    if (path === "/healthz") return this.#check("healthz");
    return path === "/livez" ? this.#check("livez") : handleOtherPath(path);
  }

  handleMetricsRequest(path: string): HealthResponse {
    if (path === "/healthz") return plain(200, "ok");
    return path === "/metrics"
      ? plain(200, formatExposition(this.#metrics.families()))
      : handleOtherPath(path);
  }

  #check(check: Check): HealthResponse {
    const nodeEligible = check === "healthz" ? isEligible(this.#node()) : undefined;
    const status = this.isAlive && nodeEligible !== false ? 200 : 503;
    this.#responseCounter(check, status).value++;
    const nowMs = this.#clock.nowMs();
    const times = `"lastUpdated": "${goTime(status === 200 ? nowMs : this.#updatedAtMs)}","currentTime": "${goTime(nowMs)}"`;
    const body = nodeEligible === undefined ? `{${times}}` : `{${times}, "nodeEligible": ${nodeEligible}}`;
    return { status, type: "application/json", body };
  }

  #responseCounter(check: Check, status: number): Counter {
    const series = this.#metrics.counter(
      `kubeproxy_proxy_${check}_total`,
      `Responses from /${check}, by status code.`,
    );
    return series({ code: String(status) });
  }
}

function isEligible(node: Node | undefined): boolean {
  return (
    node?.metadata.deletionTimestamp === undefined &&
    !node?.spec?.taints?.some(({ key }) => key === deletionTaint)
  );
}

function handleOtherPath(path: string): HealthResponse {
  return path === "/proxyMode" ? plain(200, "nftables") : plain(404, "404 page not found\n");
}

function plain(status: number, body: string): HealthResponse {
  return { status, type: "text/plain; charset=utf-8", body };
}

function goTime(ms: number): string {
  return new Date(ms).toISOString().replace("T", " ").replace("Z", " +0000 UTC");
}
