/**
 * Serves the `healthCheckNodePort` of each LoadBalancer Service with `externalTrafficPolicy: Local`. An external load
 * balancer uses it to find the nodes with endpoints. The responses match those of kube-proxy.
 */
import type { Clock, Logger } from "#lib/base/ports.ts";
import { serveWhenFree } from "#lib/http/health-server.ts";
import type { HealthResponse } from "#lib/http/health-server.ts";
import type { EndpointSlice, Service } from "#network/state/objects.ts";

export interface HealthCheckOptions {
  nodeName: string;
  /** The listen address. */
  host: string;
  slicesOf(key: string): readonly EndpointSlice[];
  isProxyHealthy(): boolean;
  clock: Clock;
  logger: Logger;
}

export class HealthChecks {
  readonly #options: HealthCheckOptions;
  /** The servers, by the Service's "namespace/name". */
  readonly #servers = new Map<string, { port: number; close(): Promise<void> }>();

  constructor(options: HealthCheckOptions) {
    this.#options = options;
  }

  /** `service` is undefined if the Service was deleted. */
  update(key: string, service: Service | undefined): void {
    const { host, clock, logger } = this.#options;
    const usesOtherProxy =
      service?.metadata.labels?.["service.kubernetes.io/service-proxy-name"] !== undefined;
    const port = usesOtherProxy ? undefined : service?.spec?.healthCheckNodePort;
    if (port === this.#servers.get(key)?.port) return;
    void this.#servers.get(key)?.close();
    this.#servers.delete(key);
    if (port)
      this.#servers.set(key, {
        port,
        ...serveWhenFree({ host, port }, () => this.#respond(key), clock, logger),
      });
  }

  async close(): Promise<void> {
    await Promise.all([...this.#servers.values()].map((server) => server.close()));
  }

  #respond(key: string): HealthResponse {
    const [namespace, name] = key.split("/");
    const localEndpoints = countLocal(this.#options.slicesOf(key), this.#options.nodeName);
    const serviceProxyHealthy = this.#options.isProxyHealthy();
    return {
      status: localEndpoints > 0 && serviceProxyHealthy ? 200 : 503,
      type: "application/json",
      headers: { "X-Load-Balancing-Endpoint-Weight": String(localEndpoints) },
      body: JSON.stringify(
        { service: { namespace, name }, localEndpoints, serviceProxyHealthy },
        undefined,
        "\t",
      ),
    };
  }
}

/** Counts the ready endpoints on this node. A dual-stack pod counts once. */
function countLocal(slices: readonly EndpointSlice[], nodeName: string): number {
  const counts = [...Map.groupBy(slices, ({ addressType }) => addressType).values()].map((ofFamily) => {
    const local = ofFamily
      .flatMap(({ endpoints }) => endpoints ?? [])
      .filter((each) => each.nodeName === nodeName && each.conditions?.ready !== false);
    return new Set(local.map(({ addresses }) => addresses[0])).size;
  });
  return Math.max(0, ...counts);
}
