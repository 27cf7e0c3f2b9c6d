/** GatewayClasses and Gateways: which are ours, whether they can be served, and their statuses. */
import { formatIp, parseIp } from "#kinds/ip.ts";
import { controllerName } from "../names.ts";
import type { Addresses } from "./addresses.ts";
import type { Draft } from "./draft.ts";
import { supportedFeatures } from "./features.ts";
import { gatewayGroup } from "./gateway-api.ts";
import type { Gateway, Reference } from "./gateway-api.ts";
import { addKeyPairFile, certificateAt, Listeners } from "./listeners.ts";
import type { JudgedListener } from "./listeners.ts";
import { holdsFor, holdsUnless } from "./status.ts";
import { isProblem, keyOf, Problem } from "./view.ts";

export interface JudgedGateway {
  object: Gateway;
  listeners: JudgedListener[];
  refusal: Problem | undefined;
  /** Those that it has asked for, if any. */
  addresses: string[] | Problem;
  /** Of these, the ones that a proxy can tell a connection by; none if some come by way of others. */
  boundTo: string[];
  /** The file with what it shows to backends. */
  certificate: string | Problem | undefined;
}

const addressesMax = 16;

/** By key. Reports on the classes. */
export function judgeGateways(draft: Draft, addresses: Addresses): Map<string, JudgedGateway> {
  const classes = new Map<string, Problem | undefined>();
  for (const object of draft.view.list("GatewayClass")) {
    if (object.spec.controllerName !== controllerName) continue;
    const refusal = parametersProblem(object.spec.parametersRef);
    classes.set(keyOf(object), refusal);
    const conditions = [holdsUnless("Accepted", refusal), holdsUnless("SupportedVersion", undefined)];
    draft.reports.push({ kind: "GatewayClass", object, status: { conditions, supportedFeatures } });
  }
  const listeners = new Listeners(draft);
  const ours = draft.view.list("Gateway").filter(({ spec }) => classes.has(spec.gatewayClassName));
  return new Map(
    ours.map((object) => {
      const { spec } = object;
      const wrongType = spec.addresses?.find(({ type }) => type !== "IPAddress")?.type;
      const refusal =
        classes.get(spec.gatewayClassName) ??
        parametersProblem(spec.infrastructure?.parametersRef) ??
        (wrongType
          ? new Problem("UnsupportedAddress", `addresses of type ${wrongType} can't be had`)
          : undefined);
      const wished = wishedAddresses(object, addresses);
      const isValid = !refusal && !isProblem(wished);
      const internal = addresses.nodes.flatMap((node) => node.internal);
      const judged: JudgedGateway = {
        object,
        listeners: spec.listeners.map((each) => listeners.judge(object, each, isValid)),
        refusal,
        addresses: wished,
        boundTo: !isProblem(wished) && wished.every((each) => internal.includes(each)) ? wished : [],
        certificate: clientCertificateOf(draft, object),
      };
      return [keyOf(object), judged];
    }),
  );
}

/** After the routes have been attached. */
export function reportGateway(draft: Draft, gateway: JudgedGateway, addresses: Addresses): void {
  const { object, listeners, certificate, addresses: wished } = gateway;
  const refusalOf = ({ refusal, spec: { port }, isServed }: JudgedListener): Problem | undefined => {
    const trouble = isServed ? addresses.troubleWith(port) : undefined;
    return trouble === undefined ? refusal : new Problem("PortUnavailable", trouble);
  };
  const invalid = gateway.refusal ?? (isProblem(wished) ? wished : undefined);
  const obstacleOf = (listener: JudgedListener): Problem | undefined => {
    const cause = invalid ?? refusalOf(listener) ?? (listener.isServed ? undefined : listener.unresolved);
    if (cause || !listener.isServed)
      return new Problem("Invalid", cause?.message ?? "it takes no kind of route");
    const isServed = addresses.serving([listener.spec.port]).length > 0;
    return isServed ? undefined : new Problem("Pending", `no node serves port ${listener.spec.port}`);
  };
  const refused = listeners.filter(refusalOf).map(({ spec }) => spec.name);
  const notValid = new Problem("ListenersNotValid", `listeners that are not accepted: ${refused.join(", ")}`);
  const accepted =
    gateway.refusal || refused.length === 0
      ? holdsUnless("Accepted", gateway.refusal)
      : (refused.length < listeners.length ? holdsFor : holdsUnless)("Accepted", notValid);
  const ports = listeners.filter((each) => !obstacleOf(each)).map(({ spec }) => spec.port);
  const [firstPort] = ports;
  const whole = addresses.of(ports);
  const served = firstPort === undefined ? [] : whole.length > 0 ? whole : addresses.of([firstPort]);
  const published = !isProblem(wished) && wished.length > 0 && served.length > 0 ? wished : served;
  const obstacle = isProblem(wished) ? wished : ports.length > 0 ? undefined : obstacleOf(listeners[0]!);
  const unresolved = listeners.find((each) => each.unresolved)?.unresolved;
  const status = {
    addresses: published
      .slice(0, addressesMax)
      .map((value) => ({ type: parseIp(value) ? "IPAddress" : "Hostname", value })),
    conditions: [
      accepted,
      holdsUnless("Programmed", obstacle),
      holdsUnless(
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
        holdsUnless("Accepted", refusalOf(listener)),
        holdsUnless("Programmed", obstacleOf(listener)),
        holdsUnless("ResolvedRefs", listener.unresolved),
        listener.conflict
          ? holdsFor("Conflicted", listener.conflict)
          : holdsUnless("Conflicted", new Problem("NoConflicts", "")),
      ],
    })),
  };
  draft.reports.push({ kind: "Gateway", object, status });
}

function parametersProblem(reference: Reference | undefined): Problem | undefined {
  return (
    reference && new Problem("InvalidParameters", `no parameters are taken, from ${reference.kind} or else`)
  );
}

function wishedAddresses({ spec }: Gateway, { nodes, balanced }: Addresses): string[] | Problem {
  const usable = [...balanced, ...nodes.flatMap(({ published, internal }) => [...published, ...internal])];
  const wished = (spec.addresses ?? []).flatMap(({ type, value = "" }) => {
    const ip = type === "IPAddress" ? parseIp(value) : undefined;
    return ip ? [formatIp(ip)] : [];
  });
  const foreign = wished.find((each) => !usable.includes(each));
  if (foreign === undefined) return wished;
  return new Problem("AddressNotUsable", `${foreign} is neither a ready node's nor the load balancer's`);
}

function clientCertificateOf(draft: Draft, gateway: Gateway): JudgedGateway["certificate"] {
  const reference = gateway.spec.tls?.backend?.clientCertificateRef;
  if (reference === undefined) return undefined;
  const found = certificateAt(draft, gateway, reference);
  if (!isProblem(found)) return addKeyPairFile(draft, found.pair);
  return found.reason === "RefNotPermitted"
    ? found
    : new Problem("InvalidClientCertificateRef", found.message);
}
