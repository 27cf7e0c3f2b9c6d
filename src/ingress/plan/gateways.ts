/**
 * Selects this controller's GatewayClasses and Gateways, decides whether they can be served, and computes their
 * statuses. A Gateway either shares the nodes' IP addresses, or gets a dedicated address through its own Service.
 * Results are added to `draft`, which collects the routing table and the statuses (together, the plan).
 */
import type { Condition } from "#kube/kinds/conditions.ts";
import { formatIp, parseIp } from "#kube/kinds/ip.ts";
import { controllerName } from "../names.ts";
import type { ProxyAddresses } from "./addresses.ts";
import type { Draft } from "./draft.ts";
import { supportedFeatures } from "./features.ts";
import { gatewayGroup } from "./gateway-api.ts";
import type { Gateway, GatewayClass, Reference } from "./gateway-api.ts";
import { chargeGateways, claimListeners, grantPorts } from "./gateway-order.ts";
import { addKeyPairFile, resolveCertificate, Listeners } from "./listeners.ts";
import type { EvaluatedListener } from "./listeners.ts";
import { DedicatedAddresses, dedicatedServiceOf } from "./dedicated-address.ts";
import type { DedicatedAddress } from "./dedicated-address.ts";
import { exposureOf } from "./internal-gateways.ts";
import { intersection } from "./patterns.ts";
import { conditionTrue, conditionTrueUnless } from "./status.ts";
import { isProblem, keyOf, Problem } from "./view.ts";

export interface EvaluatedGateway {
  object: Gateway;
  listeners: EvaluatedListener[];
  rejection: Problem | undefined;
  /** Undefined if the Gateway shares the node addresses. */
  dedicated: DedicatedAddress | undefined;
  /** The node addresses that `spec.addresses` requests, if any. */
  addresses: string[] | Problem;
  /**
   * The local addresses to which the Gateway's routes are restricted. Empty if any requested address is not a node's
   * internal IP, because the proxy cannot recognize connections to such an address.
   */
  boundTo: string[];
  /** The file with the client certificate that the Gateway presents to backends. */
  certificate: string | Problem | undefined;
}

const addressesMax = 16;

/** Returns the evaluated Gateways by key, and adds the statuses of the GatewayClasses to the plan. */
export function evaluateGateways(
  draft: Draft,
  addresses: ProxyAddresses,
  hasExternalProxy: boolean,
): Map<string, EvaluatedGateway> {
  const classes = new Map<string, Problem | undefined>();
  for (const object of draft.view.list("GatewayClass")) {
    if (object.spec.controllerName !== controllerName) continue;
    const rejection = defectOf(object) ?? parametersProblem(object.spec.parametersRef);
    classes.set(keyOf(object), rejection);
    const conditions = [
      conditionTrueUnless("Accepted", rejection),
      conditionTrueUnless("SupportedVersion", undefined),
    ];
    draft.reports.push({ kind: "GatewayClass", object, status: { conditions, supportedFeatures } });
  }
  const listeners = new Listeners(draft);
  const dedicatedAddresses = new DedicatedAddresses(draft);
  const managed = draft.view.list("Gateway").filter(({ spec }) => classes.has(spec.gatewayClassName));
  const oversized = chargeGateways(draft, managed);
  const admitted = claimListeners(
    draft,
    managed.filter((each) => !oversized.has(each)),
  );
  draft.grantedPorts = grantPorts(draft.view, admitted);
  return new Map(
    [...admitted, ...oversized.keys()].map((object) => {
      const { spec } = object;
      const wrongType = spec.addresses?.find(({ type }) => type !== "IPAddress")?.type;
      const specProblem = defectOf(object) ?? oversized.get(object);
      const rejection =
        specProblem ??
        classes.get(spec.gatewayClassName) ??
        parametersProblem(spec.infrastructure?.parametersRef) ??
        exposureOf(object, hasExternalProxy) ??
        (wrongType
          ? new Problem("UnsupportedAddress", `addresses of type ${wrongType} are not supported`)
          : undefined);
      if (specProblem) draft.closed.set(object, new Set([specProblem.message]));
      const requested = requestedAddresses(object);
      const nonNodeAddress = requested.find((each) => !addresses.includes(each));
      const isBound =
        requested.length > 0 && (nonNodeAddress === undefined || !dedicatedAddresses.acceptsCustomAddresses);
      const needsNoService = rejection !== undefined && dedicatedServiceOf(draft.view, object) === undefined;
      const dedicated = isBound || needsNoService ? undefined : dedicatedAddresses.assign(object, requested);
      const nodeAddresses = dedicated ? [] : nonNodeAddress ? unusable(nonNodeAddress) : requested;
      const isValid = !rejection && !isProblem(nodeAddresses);
      if (isBound && isValid) dedicatedAddresses.share(object);
      const internal = addresses.nodes.flatMap((node) => node.internal);
      const evaluated: EvaluatedGateway = {
        object,
        listeners: spec.listeners.map((each) =>
          listeners.evaluate(object, each, isValid, dedicated?.nodePorts),
        ),
        rejection,
        dedicated,
        addresses: nodeAddresses,
        boundTo:
          !isProblem(nodeAddresses) && nodeAddresses.every((each) => internal.includes(each))
            ? nodeAddresses
            : [],
        certificate: clientCertificateOf(draft, object),
      };
      return [keyOf(object), evaluated];
    }),
  );
}

/** Adds the Gateway's status to the plan. Call this after the routes have been attached. */
export function reportGateway(draft: Draft, gateway: EvaluatedGateway, addresses: ProxyAddresses): void {
  const { object, listeners, certificate, dedicated, addresses: nodeAddresses } = gateway;
  const rejectionOf = ({ rejection, nodePort, isServed }: EvaluatedListener): Problem | undefined => {
    const portError = isServed && nodePort ? addresses.portError(nodePort) : undefined;
    return portError === undefined ? rejection : new Problem("PortUnavailable", portError);
  };
  const invalid = gateway.rejection ?? (isProblem(nodeAddresses) ? nodeAddresses : undefined);
  const notProgrammedReasonOf = (listener: EvaluatedListener): Problem | undefined => {
    const cause = invalid ?? rejectionOf(listener) ?? (listener.isServed ? undefined : listener.unresolved);
    if (cause || !listener.isServed)
      return new Problem("Invalid", cause?.message ?? "the listener allows no supported route kind");
    const isServed = listener.nodePort !== undefined && addresses.serving([listener.nodePort]).length > 0;
    return isServed ? undefined : new Problem("Pending", `no node serves port ${listener.spec.port}`);
  };
  const rejected = listeners.filter(rejectionOf).map(({ spec }) => spec.name);
  const notValid = new Problem(
    "ListenersNotValid",
    `listeners that are not accepted: ${rejected.join(", ")}`,
  );
  const accepted =
    gateway.rejection || rejected.length === 0
      ? conditionTrueUnless("Accepted", gateway.rejection)
      : (rejected.length < listeners.length ? conditionTrue : conditionTrueUnless)("Accepted", notValid);
  const ports = listeners.filter((each) => !notProgrammedReasonOf(each)).map(({ nodePort }) => nodePort!);
  const found =
    dedicated?.addresses ??
    (isProblem(nodeAddresses) || nodeAddresses.length > 0
      ? nodeAddresses
      : sharedAddresses(addresses, ports));
  const published = isProblem(found) || ports.length === 0 ? [] : found;
  const notProgrammedReason =
    isProblem(found) && !gateway.rejection
      ? found
      : ports.length > 0
        ? undefined
        : listeners[0]
          ? notProgrammedReasonOf(listeners[0])
          : invalid;
  const unresolved = listeners.find((each) => each.unresolved)?.unresolved;
  const status = {
    addresses: published
      .slice(0, addressesMax)
      .map((value) => ({ type: parseIp(value) ? "IPAddress" : "Hostname", value })),
    conditions: [
      accepted,
      conditionTrueUnless("Programmed", notProgrammedReason),
      conditionTrueUnless(
        "ResolvedRefs",
        isProblem(certificate)
          ? certificate
          : unresolved && new Problem("ListenersNotResolved", unresolved.message),
      ),
    ],
    listeners: listeners.map((listener) => ({
      name: listener.spec.name,
      supportedKinds: listener.kinds.map((kind) => ({ group: gatewayGroup, kind })),
      attachedRoutes: listener.routes.size,
      conditions: [
        conditionTrueUnless("Accepted", rejectionOf(listener)),
        conditionTrueUnless("Programmed", notProgrammedReasonOf(listener)),
        conditionTrueUnless("ResolvedRefs", listener.unresolved),
        listener.conflict
          ? conditionTrue("Conflicted", listener.conflict)
          : conditionTrueUnless("Conflicted", new Problem("NoConflicts", "")),
        ...overlapOf(listener, listeners),
      ],
    })),
  };
  draft.reports.push({ kind: "Gateway", object, status });
  const nodeWithoutH2c = addresses.nodes.find(({ h2cError }) => h2cError);
  if (nodeWithoutH2c && ports.some((port) => draft.ports.get(port)?.takesH2c))
    draft.warn(
      object,
      new Problem("UnsupportedProtocol", `node ${nodeWithoutH2c.name}: ${nodeWithoutH2c.h2cError}`),
    );
}

/** A browser may reuse one connection for overlapping listeners, and then receives 421 Misdirected Request. */
function overlapOf(listener: EvaluatedListener, all: EvaluatedListener[]): Condition[] {
  const other = all.find(
    (each) =>
      each !== listener &&
      each.spec.port === listener.spec.port &&
      [each, listener].every(({ spec }) => spec.protocol === "HTTPS") &&
      intersection(each.hostname, listener.hostname) !== undefined,
  );
  if (other === undefined) return [];
  const message = `the hostname overlaps with that of listener ${other.spec.name}`;
  return [conditionTrue("OverlappingTLSConfig", new Problem("OverlappingHostnames", message))];
}

function defectOf({ defect }: Gateway | GatewayClass): Problem | undefined {
  return defect && new Problem("Invalid", defect.message);
}

function parametersProblem(reference: Reference | undefined): Problem | undefined {
  return (
    reference &&
    new Problem(
      "InvalidParameters",
      `parametersRef is not supported: remove the reference to the ${reference.kind}`,
    )
  );
}

/** Returns the addresses that serve all the ports or, if there are none, the addresses that serve the first port. */
function sharedAddresses(addresses: ProxyAddresses, ports: number[]): string[] {
  const servingAll = addresses.forPorts(ports);
  return servingAll.length > 0 ? servingAll : addresses.forPorts(ports.slice(0, 1));
}

function requestedAddresses({ spec }: Gateway): string[] {
  return (spec.addresses ?? []).flatMap(({ type, value = "" }) => {
    const ip = type === "IPAddress" ? parseIp(value) : undefined;
    return ip ? [formatIp(ip)] : [];
  });
}

function unusable(address: string): Problem {
  return new Problem(
    "AddressNotUsable",
    `${address} is not the address of a Ready node, and the load balancer has no pool`,
  );
}

function clientCertificateOf(draft: Draft, gateway: Gateway): EvaluatedGateway["certificate"] {
  const reference = gateway.spec.tls?.backend?.clientCertificateRef;
  if (reference === undefined) return undefined;
  const found = resolveCertificate(draft, gateway, reference);
  if (!isProblem(found)) return addKeyPairFile(draft, found.pair);
  return found.reason === "RefNotPermitted"
    ? found
    : new Problem("InvalidClientCertificateRef", found.message);
}
