/**
 * Validates Gateway listeners, and adds the ports and certificates of the valid ones to the `Draft`, the routing table
 * being built for the nodes' ingress proxies.
 */
import { acmeAnnotation } from "../names.ts";
import { entryBytes, sumOf } from "./budgets.ts";
import { portsMax } from "./draft.ts";
import type { Draft } from "./draft.ts";
import { gatewayGroup } from "./gateway-api.ts";
import type { Gateway, Listener, Reference, Route, RouteKind } from "./gateway-api.ts";
import { anyHostname, covers, isHostname } from "./patterns.ts";
import { resolveReference } from "./references.ts";
import { isProblem, keyOf, namespaceOf, Problem } from "./view.ts";
import type { KeyPair } from "./view.ts";

export interface EvaluatedListener {
  spec: Listener;
  hostname: string;
  /** The port on which the proxies serve the listener. Undefined until the Gateway's Service has a NodePort for it. */
  nodePort: number | undefined;
  kinds: RouteKind[];
  /** The hostnames of the Gateway's more specific listeners on the same port. */
  except: string[];
  rejection: Problem | undefined;
  conflict: Problem | undefined;
  unresolved: Problem | undefined;
  certificates: Certificate[];
  isServed: boolean;
  routes: Set<Route>;
}

interface Certificate {
  secretKey: string;
  pair: KeyPair;
}

const kindsByProtocol = new Map<string, RouteKind[]>([
  ["HTTP", ["HTTPRoute", "GRPCRoute"]],
  ["HTTPS", ["HTTPRoute", "GRPCRoute"]],
  ["TLS", ["TLSRoute"]],
]);

const fileNames = new WeakMap<KeyPair, string>();

export class Listeners {
  readonly #draft: Draft;
  /** The served listeners, keyed by "PORT HOSTNAME". */
  readonly #served = new Map<string, { gateway: Gateway; protocol: string }>();

  constructor(draft: Draft) {
    this.#draft = draft;
  }

  /**
   * Call this for the oldest Gateway first. If `isValid` is false, the listener is evaluated but not served.
   * `dedicatedPorts` maps listener ports to NodePorts if the Gateway has its own Service.
   */
  evaluate(
    gateway: Gateway,
    spec: Listener,
    isValid: boolean,
    dedicatedPorts: ReadonlyMap<number, number> | undefined,
  ): EvaluatedListener {
    const { hostname = anyHostname, port, protocol } = spec;
    const nodePort = dedicatedPorts ? dedicatedPorts.get(port) : port;
    const supportedKinds = kindsByProtocol.get(protocol) ?? [];
    const requestedKinds = spec.allowedRoutes.kinds?.length
      ? spec.allowedRoutes.kinds
      : supportedKinds.map((kind) => ({ group: gatewayGroup, kind }));
    const kinds = supportedKinds.filter((kind) =>
      requestedKinds.some((each) => each.group === gatewayGroup && each.kind === kind),
    );
    const wrongKind = requestedKinds.find(
      ({ group, kind }) => group !== gatewayGroup || !kinds.includes(kind as RouteKind),
    );
    const terminates = terminatesTls(spec);
    const found = terminates ? this.#certificatesOf(gateway, spec) : [];
    const conflict = this.#conflictOf(gateway, spec, nodePort);
    const rejection =
      this.#rejectionOf(gateway, spec, nodePort) ?? (conflict && new Problem("Invalid", conflict.message));
    const unusable = found.find(isProblem);
    const evaluated: EvaluatedListener = {
      spec,
      hostname,
      nodePort,
      kinds,
      except: gateway.spec.listeners
        .filter((other) => other.port === port)
        .map((other) => other.hostname ?? anyHostname)
        .filter((other) => other !== hostname && covers(hostname, other)),
      rejection,
      conflict,
      unresolved:
        unusable ??
        (wrongKind &&
          new Problem("InvalidRouteKinds", `${protocol} listeners do not support ${wrongKind.kind}`)),
      certificates: found.filter((each): each is Certificate => !isProblem(each)),
      isServed: isValid && !rejection && !unusable && kinds.length > 0,
      routes: new Set(),
    };
    if (isValid && !rejection && terminates) this.#requestCertificate(gateway, spec);
    if (evaluated.isServed && nodePort !== undefined) {
      this.#draft.open(nodePort, protocol !== "HTTP", dedicatedPorts && port);
      this.#serve(gateway, evaluated, nodePort);
    }
    return evaluated;
  }

  #rejectionOf(
    gateway: Gateway,
    { port, protocol }: Listener,
    nodePort: number | undefined,
  ): Problem | undefined {
    if (!kindsByProtocol.has(protocol))
      return new Problem("UnsupportedProtocol", `the protocol ${protocol} is not implemented`);
    if (this.#draft.view.isReserved(port))
      return new Problem("PortUnavailable", `port ${port} is reserved on the nodes`);
    const { frontend } = gateway.spec.tls ?? {};
    const frontendTls = frontend?.perPort?.find((each) => each.port === port)?.tls ?? frontend?.default;
    if (protocol === "HTTPS" && frontendTls?.validation !== undefined)
      return new Problem("UnsupportedValue", "client certificate validation is not implemented");
    if (nodePort === undefined) return undefined;
    const isTls = this.#draft.ports.get(nodePort)?.isTls;
    if (isTls === undefined && !this.#draft.grantedPorts.has(nodePort))
      return new Problem(
        "PortUnavailable",
        `the namespace has used its share of the ${portsMax} ports that can be served`,
      );
    if (isTls === (protocol === "HTTP"))
      return new Problem(
        "PortUnavailable",
        `port ${port} is already served ${isTls ? "with" : "without"} TLS`,
      );
    return undefined;
  }

  #conflictOf(
    gateway: Gateway,
    { port, protocol, hostname }: Listener,
    nodePort: number | undefined,
  ): Problem | undefined {
    const sibling = gateway.spec.listeners.find(
      (other) =>
        other.port === port &&
        other.protocol !== protocol &&
        [other.protocol, protocol].every((each) => kindsByProtocol.has(each)) &&
        ([other.protocol, protocol].includes("HTTP") || other.hostname === hostname),
    );
    if (sibling)
      return new Problem(
        "ProtocolConflict",
        `listener ${sibling.name} uses ${sibling.protocol} on the same port`,
      );
    const older = this.#served.get(`${nodePort} ${hostname}`);
    if (older === undefined || older.protocol === protocol) return undefined;
    return new Problem(
      "ProtocolConflict",
      `Gateway ${keyOf(older.gateway)} uses ${older.protocol} for the same port and hostname`,
    );
  }

  #certificatesOf(gateway: Gateway, { name, tls }: Listener): (Certificate | Problem)[] {
    const found = (tls?.certificateRefs ?? []).map((each) => resolveCertificate(this.#draft, gateway, each));
    return found.length > 0
      ? found
      : [new Problem("InvalidCertificateRef", `listener ${name} has no certificate`)];
  }

  #requestCertificate(gateway: Gateway, { hostname, tls }: Listener): void {
    const { name, kind, namespace = namespaceOf(gateway) } = tls?.certificateRefs?.[0] ?? {};
    if (gateway.metadata.annotations?.[acmeAnnotation] !== "true" || name === undefined) return;
    if (kind === "Secret" && namespace === namespaceOf(gateway))
      this.#draft.desiredCertificates.push({
        owner: gateway,
        secretName: name,
        hostnames: hostname ? [hostname] : [],
      });
  }

  #serve(gateway: Gateway, { spec, hostname, certificates }: EvaluatedListener, nodePort: number): void {
    const { port, protocol } = spec;
    this.#served.getOrInsert(`${nodePort} ${spec.hostname}`, { gateway, protocol });
    if (protocol !== "HTTPS") return;
    const add = (name: string, { secretKey, pair }: Certificate): void => {
      if (this.#draft.checkTlsOwnership(gateway, name, nodePort))
        this.#draft.addServerName(nodePort, name, { certificate: secretKey, listener: hostname }, pair);
    };
    add(hostname, certificateFor(certificates, hostname));
    if (certificates.length === 1) return;
    const overBudget = this.#draft.budgets.charge(
      gateway,
      sumOf(certificates, ({ pair }) => pair.hostnames.length * entryBytes),
    );
    if (overBudget)
      return this.#draft.reportClosed(gateway, overBudget, "some listeners serve only one certificate");
    const others = gateway.spec.listeners.filter((other) => other !== spec && other.port === port);
    const belongsToListener = (name: string): boolean =>
      isHostname(name) &&
      covers(hostname, name) &&
      !others.some((other) => covers(hostname, other.hostname ?? "") && covers(other.hostname ?? "", name));
    for (const each of certificates)
      for (const name of each.pair.hostnames.filter(belongsToListener)) add(name, each);
  }
}

export function isImplemented({ protocol }: Listener): boolean {
  return kindsByProtocol.has(protocol);
}

export function terminatesTls({ protocol, tls }: Listener): boolean {
  return protocol === "HTTPS" || (protocol === "TLS" && tls?.mode === "Terminate");
}

/** Returns the first certificate that matches the hostname, or else the first. `certificates` must not be empty. */
export function certificateFor(certificates: Certificate[], hostname: string): Certificate {
  return (
    certificates.find(({ pair }) => pair.hostnames.some((name) => covers(name, hostname))) ?? certificates[0]!
  );
}

export function resolveCertificate(
  draft: Draft,
  gateway: Gateway,
  reference: Reference,
): Certificate | Problem {
  const secretKey = resolveReference(draft.view, gateway, reference, "Secret", "InvalidCertificateRef");
  if (isProblem(secretKey)) return secretKey;
  const pair = draft.keyPair(secretKey);
  return isProblem(pair) ? pair : { secretKey, pair };
}

/** Adds a file with both the chain and the key to the table, and returns its name. */
export function addKeyPairFile(draft: Draft, pair: KeyPair): string {
  // The hash is cached, because one route can need the file for a thousand hostnames.
  const name = fileNames.getOrInsertComputed(pair, () => draft.view.digest(pair.chain + pair.key));
  draft.put(`file ${name}`, () => pair.chain + pair.key);
  return name;
}
