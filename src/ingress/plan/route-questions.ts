/** All that the translation of a route may know of other objects (see `inquiry.ts`). */
import type { Backends, BackendWish } from "./backends.ts";
import type { Draft } from "./draft.ts";
import type { Reference, RouteKind } from "./gateway-api.ts";
import type { JudgedGateway } from "./gateways.ts";
import type { Ask } from "./inquiry.ts";
import { followReference } from "./references.ts";

export type AskForRoute = Ask<ReturnType<typeof routeQuestions>>;

type WishAtGateway = Omit<BackendWish, "gateway"> & { gatewayKey: string };

export function routeQuestions(
  draft: Draft,
  backends: Backends,
  gateways: ReadonlyMap<string, JudgedGateway>,
) {
  const { view } = draft;
  return {
    /** Undefined for a Gateway that is not ours. */
    listeners: (gatewayKey: string) =>
      gateways.get(gatewayKey)?.listeners.map(({ spec, hostname, kinds, conflict }, index) => ({
        index,
        spec,
        hostname,
        kinds: conflict ? [] : kinds,
      })),
    labels: (namespace: string) => view.get("Namespace", namespace)?.metadata.labels,
    service: ({ kind, namespace, to }: { kind: RouteKind; namespace: string; to: Reference }) =>
      followReference(view, { kind, metadata: { namespace } }, to, "Service", "InvalidKind"),
    backend: ({ gatewayKey, ...wish }: WishAtGateway) =>
      backends.resolve({ ...wish, gateway: gateways.get(gatewayKey)! }),
    stream: ({ serviceKey, port }: BackendWish) => backends.forStream(serviceKey, port),
    streamTls: ({ gatewayKey, ...wish }: WishAtGateway) =>
      backends.tlsForStream({ ...wish, gateway: gateways.get(gatewayKey)! }),
    target: (parts: Parameters<Draft["target"]>) => draft.target(...parts),
  };
}
