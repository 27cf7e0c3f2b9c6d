/**
 * Defines the only queries through which other objects may be read while a Gateway API route is translated into routing
 * table entries. `query-cache.ts` reuses a translation for as long as its queries return the same results.
 */
import type { Backends, BackendQuery } from "./backends.ts";
import { sizeOf } from "./budgets.ts";
import type { Draft } from "./draft.ts";
import type { Reference, RouteKind } from "./gateway-api.ts";
import type { EvaluatedGateway } from "./gateways.ts";
import type { RunQuery } from "./query-cache.ts";
import { resolveReference } from "./references.ts";
import { targetOf } from "./targets.ts";
import type { TargetParts } from "./targets.ts";

export type RouteQuery = RunQuery<ReturnType<typeof routeQueries>>;

type GatewayBackendQuery = Omit<BackendQuery, "gateway"> & { gatewayKey: string };

export function routeQueries(
  draft: Draft,
  backends: Backends,
  gateways: ReadonlyMap<string, EvaluatedGateway>,
) {
  const { view } = draft;
  return {
    /** Returns undefined if this controller does not manage the Gateway. */
    listeners: (gatewayKey: string) =>
      gateways.get(gatewayKey)?.listeners.map(({ spec, hostname, kinds, conflict, except }, index) => ({
        index,
        spec,
        hostname,
        exceptBytes: sizeOf(except),
        kinds: conflict ? [] : kinds,
      })),
    labels: (namespace: string) => view.get("Namespace", namespace)?.metadata.labels,
    service: ({ kind, namespace, to }: { kind: RouteKind; namespace: string; to: Reference }) =>
      resolveReference(view, { kind, metadata: { namespace } }, to, "Service", "InvalidKind"),
    backend: ({ gatewayKey, ...query }: GatewayBackendQuery) =>
      backends.resolve({ ...query, gateway: gateways.get(gatewayKey)! }),
    stream: ({ serviceKey, port }: BackendQuery) => backends.forStream(serviceKey, port),
    streamTls: ({ gatewayKey, ...query }: GatewayBackendQuery) =>
      backends.tlsForStream({ ...query, gateway: gateways.get(gatewayKey)! }),
    target: (parts: TargetParts) => targetOf(view, ...parts),
    /**
     * Counts the route against the routing table's size limits. Each query runs once per table, so no route counts
     * twice.
     */
    charge: ({ kind, key, bytes }: { kind: RouteKind; key: string; bytes: number }) =>
      draft.budgets.charge(view.get(kind, key)!, bytes),
  };
}
