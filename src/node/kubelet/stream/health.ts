/** Serves the kubelet's health checks, on the kubelet API and without authentication on the healthz port. */
import { gauge } from "#lib/base/exposition.ts";
import type { MetricFamily } from "#lib/base/exposition.ts";
import { equalJson } from "#lib/base/json.ts";
import { serveWhenFree } from "#lib/http/health-server.ts";
import type { HealthResponse } from "#lib/http/health-server.ts";
import type { AgentContext } from "../context.ts";

type HealthSource = { cache: { readonly healthy: boolean } };

/** Follows changes of `healthzBindAddress` and `healthzPort`. A busy port is served once it is free. */
export function serveHealthPort(
  context: HealthSource & Pick<AgentContext, "settings" | "clock" | "logger">,
): { close(): Promise<void> } {
  const { settings, clock, logger } = context;
  const respond = (path: string, query: URLSearchParams) => healthResponse(context, path, query);
  let address: { host: string; port: number } | undefined;
  let server: { close(): Promise<void> } | undefined;
  let isClosed = false;
  const listen = (): void => {
    const desired = { host: settings.current.healthzBindAddress, port: settings.current.healthzPort };
    if (isClosed || equalJson(desired, address)) return;
    address = desired;
    void server?.close();
    server = address.port === 0 ? undefined : serveWhenFree(address, respond, clock, logger);
  };
  listen();
  settings.onChange(listen);
  return {
    async close() {
      isClosed = true;
      await server?.close();
    },
  };
}

export function healthResponse(source: HealthSource, path: string, query: URLSearchParams): HealthResponse {
  const text = (status: number, body: string) => ({ status, type: "text/plain; charset=utf-8", body });
  const [, first, only] = path.split("/");
  const checks = checksOf(source).filter(([name]) => !only || name === only);
  if (first !== "healthz" || checks.length === 0) return text(404, "404 page not found\n");
  const lines = checks
    .map(([name, passes]) => (passes ? `[+]${name} ok\n` : `[-]${name} failed: reason withheld\n`))
    .join("");
  if (checks.some(([, passes]) => !passes)) return text(500, `${lines}healthz check failed\n`);
  return text(200, !only && query.has("verbose") ? `${lines}healthz check passed\n` : "ok");
}

export function healthFamily(source: HealthSource): MetricFamily {
  const samples = checksOf(source).map(([name, passes]) => ({
    labels: { name, type: "healthz" },
    value: Number(passes),
  }));
  return gauge("kubernetes_healthcheck", "Whether a check passes.", samples);
}

/** Upstream's checks. Any response shows that the event loop and logging work, but no pod syncs without the runtime. */
function checksOf({ cache }: HealthSource): [name: string, passes: boolean][] {
  return Object.entries({ ping: true, log: true, syncloop: cache.healthy });
}
