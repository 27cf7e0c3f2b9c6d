/**
 * Resolves the Service port of an Ingress or route to its endpoints and their protocol, for the routing table that is
 * being built (`Draft`). As in nginx, a stream is a connection that is proxied at the TCP level.
 */
import type { ServicePort } from "#kube/kinds/types/core-v1.d.ts";
import { formatIp, parseIp } from "#kube/kinds/ip.ts";
import type { BackendPolicies } from "./backend-tls.ts";
import type { Draft } from "./draft.ts";
import { followExternalName } from "./external-names.ts";
import type { Gateway } from "./gateway-api.ts";
import type { Endpoint, Transport } from "./model.ts";
import { applyNetworkPolicies } from "./network-policies.ts";
import type { Backend } from "./targets.ts";
import { isProblem, Problem } from "./view.ts";
import type { Objects, View } from "./view.ts";

export interface BackendQuery {
  serviceKey: string;
  /** The number or name of the Service port. */
  port: number | string;
  /** Overrides the Service's `appProtocol`. */
  transport?: Transport | undefined;
  /** The Gateway that calls the backend, and the file with that Gateway's client certificate. */
  gateway?: { object: Gateway; certificate: string | Problem | undefined };
}

interface SliceEndpoint {
  endpoint: Endpoint;
  family: string;
  isReady: boolean;
  isServing: boolean;
}

/** Parsed endpoints, by EndpointSlice and port name. */
const endpointCache = new WeakMap<object, Map<string, SliceEndpoint[]>>();

const appProtocols: Record<string, Transport> = {
  "kubernetes.io/h2c": { isHttp2: true },
  "kubernetes.io/wss": { isHttp2: false, tls: {} },
  h2c: { isHttp2: true },
  grpc: { isHttp2: true },
  https: { isHttp2: false, tls: {} },
};

export class Backends {
  readonly #draft: Draft;
  readonly #policies: BackendPolicies;
  readonly #clusterDomain: string;

  constructor(draft: Draft, policies: BackendPolicies, clusterDomain: string) {
    this.#draft = draft;
    this.#policies = policies;
    this.#clusterDomain = clusterDomain;
  }

  /** Resolves the backend, and adds its endpoints to the routing table. */
  resolve(query: BackendQuery): Backend | Problem {
    const { view } = this.#draft;
    const servicePort = portOf(view, query.serviceKey, query.port);
    if (isProblem(servicePort)) return servicePort;
    const transport = this.#transportTo(servicePort, query);
    if (isProblem(transport)) return transport;
    const key = `backend ${query.serviceKey}:${servicePort.port}`;
    this.#draft.put(key, () => endpointsOf(view, query.serviceKey, servicePort));
    return { key, transport };
  }

  /**
   * Like `resolve`, but follows an ExternalName. An Ingress has no ReferenceGrants, so NetworkPolicies decide whether
   * it may reach a Service outside its `namespace`.
   */
  resolveForIngress(query: BackendQuery, namespace: string): Backend | Problem {
    const target = this.#withoutExternalName(query);
    if (isProblem(target)) return target;
    const backend = this.resolve(target);
    return isProblem(backend) || target.serviceKey.startsWith(`${namespace}/`)
      ? backend
      : applyNetworkPolicies(this.#draft, target.serviceKey, backend, namespace);
  }

  /** Like `forStream`, but follows an ExternalName as `resolveForIngress` does. */
  forIngressStream({ serviceKey, port }: BackendQuery, namespace: string): Endpoint[] | Problem {
    if (this.#draft.view.get("Service", serviceKey)?.spec?.type !== "ExternalName")
      return this.forStream(serviceKey, this.resolveTargetPort(serviceKey, port));
    const backend = this.resolveForIngress({ serviceKey, port }, namespace);
    return isProblem(backend) ? backend : this.#draft.endpointsOf(backend);
  }

  /** Returns the backend TLS settings for a stream whose TLS the proxy terminates. `appProtocol` is ignored. */
  tlsForStream(query: BackendQuery): Pick<Transport, "tls"> | Problem {
    const servicePort = portOf(this.#draft.view, query.serviceKey, query.port);
    return isProblem(servicePort)
      ? servicePort
      : this.#transportTo(servicePort, { ...query, transport: { isHttp2: false } });
  }

  /** Maps a `targetPort` to its Service port. ingress-nginx accepts either, and some Helm charts rely on that. */
  resolveTargetPort(serviceKey: string, port: number | string): number | string {
    const { view } = this.#draft;
    if (!isProblem(portOf(view, serviceKey, port))) return port;
    return (
      view.get("Service", serviceKey)?.spec?.ports?.find((each) => each.targetPort === port)?.port ?? port
    );
  }

  /** Prefers the cluster IP, which changes less often than endpoints, because streams are listed in nginx.conf. */
  forStream(serviceKey: string, port: number | string): Endpoint[] | Problem {
    const { view } = this.#draft;
    const servicePort = portOf(view, serviceKey, port);
    if (isProblem(servicePort)) return servicePort;
    const ip = view.get("Service", serviceKey)?.spec?.clusterIP ?? "";
    return parseIp(ip) === undefined
      ? endpointsOf(view, serviceKey, servicePort)
      : [{ ip, port: servicePort.port }];
  }

  #withoutExternalName(query: BackendQuery): BackendQuery | Problem {
    const { view } = this.#draft;
    const alias = view.get("Service", query.serviceKey);
    if (alias?.spec?.type !== "ExternalName") return query;
    const target = followExternalName(view, alias, query.port, this.#clusterDomain);
    if (isProblem(target)) return target;
    const { serviceKey, port, listedPort = {} } = target;
    // The ExternalName Service can have its own `appProtocol` or BackendTLSPolicy.
    const own = this.#transportTo(listedPort, query);
    if (isProblem(own)) return own;
    const transport = own.isHttp2 || own.tls ? own : query.transport;
    return { serviceKey, port: this.resolveTargetPort(serviceKey, port), transport };
  }

  #transportTo(
    servicePort: Pick<ServicePort, "name" | "appProtocol">,
    { serviceKey, transport: requested, gateway }: BackendQuery,
  ): Transport | Problem {
    const protocol = servicePort.appProtocol ?? "";
    const fromAppProtocol = Object.hasOwn(appProtocols, protocol) ? appProtocols[protocol] : undefined;
    let transport = requested ?? fromAppProtocol ?? { isHttp2: false };
    const verify = this.#policies.verificationFor(serviceKey, servicePort.name ?? "", gateway?.object);
    if (isProblem(verify)) return verify;
    if (verify !== undefined) transport = { ...transport, tls: { verify } };
    if (transport.tls !== undefined && gateway?.certificate !== undefined) {
      if (isProblem(gateway.certificate)) return new Problem("InvalidTLS", gateway.certificate.message);
      transport = { ...transport, tls: { ...transport.tls, certificate: gateway.certificate } };
    }
    return transport;
  }
}

function portOf(view: View, serviceKey: string, nameOrNumber: number | string): ServicePort | Problem {
  const spec = view.get("Service", serviceKey)?.spec;
  const missing = (reason: string): Problem =>
    new Problem("BackendNotFound", `Service ${serviceKey} ${reason}`);
  if (spec === undefined) return missing("does not exist");
  // A route could otherwise reach another namespace without a ReferenceGrant.
  if (spec.type === "ExternalName")
    return missing("has the type ExternalName, which is supported only directly behind an Ingress");
  const servicePort = spec.ports?.find(
    ({ name, port, protocol = "TCP" }) =>
      protocol === "TCP" && (port === nameOrNumber || name === nameOrNumber),
  );
  return servicePort ?? missing(`has no TCP port ${nameOrNumber}`);
}

/**
 * Returns the ready endpoints or, if there are none, the terminating endpoints that still serve. For dual-stack pods,
 * it uses the Service's primary IP family.
 */
function endpointsOf(view: View, serviceKey: string, { name = "" }: ServicePort): Endpoint[] {
  const all = view
    .slicesOf(serviceKey)
    .flatMap((slice) =>
      endpointCache.getOrInsert(slice, new Map()).getOrInsertComputed(name, () => parseSlice(slice, name)),
    );
  const [primaryFamily = "IPv4"] = view.get("Service", serviceKey)?.spec?.ipFamilies ?? [];
  const usable = orElse(
    all.filter((each) => each.isReady),
    all.filter((each) => each.isServing),
  );
  const chosen = orElse(
    usable.filter((each) => each.family === primaryFamily),
    usable,
  );
  const distinct = new Map(chosen.map(({ endpoint }) => [`${endpoint.ip} ${endpoint.port}`, endpoint]));
  return [...distinct].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, endpoint]) => endpoint);
}

function parseSlice(
  { addressType, endpoints, ports }: Objects["EndpointSlice"],
  portName: string,
): SliceEndpoint[] {
  const port = ports?.find((each) => (each.name ?? "") === portName)?.port;
  // The API accepts any number as an EndpointSlice port, and an invalid port makes nginx reject its configuration.
  if (!port || port < 0 || port > 65_535 || addressType === "FQDN") return [];
  return (endpoints ?? []).flatMap(({ addresses: [address = ""], conditions: { ready, serving } = {} }) => {
    const ip = parseIp(address);
    if (ip === undefined) return [];
    const [isReady, isServing] = [ready ?? true, serving ?? ready ?? true];
    return { endpoint: { ip: formatIp(ip), port }, family: addressType, isReady, isServing };
  });
}

function orElse<T>(preferred: T[], others: T[]): T[] {
  return preferred.length > 0 ? preferred : others;
}
