/** Attaches routes to the listeners that take them, and says in each route's status how that went. */
import { matchesLabelSelector } from "#kinds/label-selector.ts";
import { controllerName } from "../names.ts";
import type { Backends } from "./backends.ts";
import type { Draft } from "./draft.ts";
import { gatewayGroup } from "./gateway-api.ts";
import type { ParentStatus, Reference, Route } from "./gateway-api.ts";
import type { JudgedGateway } from "./gateways.ts";
import { addKeyPairFile } from "./listeners.ts";
import type { JudgedListener } from "./listeners.ts";
import type { Stream } from "./model.ts";
import { anyHostname, covers, intersection } from "./patterns.ts";
import { compileRoute } from "./rules.ts";
import type { CompiledRoute } from "./rules.ts";
import { holdsFor, holdsUnless } from "./status.ts";
import { isProblem, namespaceOf, oldestFirst, Problem } from "./view.ts";
import type { View } from "./view.ts";

interface Attachment {
  listener: JudgedListener;
  hostnames: string[];
}

export function attachRoutes(
  draft: Draft,
  backends: Backends,
  gateways: ReadonlyMap<string, JudgedGateway>,
): void {
  const { view } = draft;
  const routes = [...view.list("HTTPRoute"), ...view.list("GRPCRoute"), ...view.list("TLSRoute")];
  for (const route of routes.sort(oldestFirst)) {
    const parents = (route.spec.parentRefs ?? []).flatMap((parentRef) => {
      const { group, kind, name, namespace = namespaceOf(route) } = parentRef;
      const gateway = group === gatewayGroup && kind === "Gateway" && gateways.get(`${namespace}/${name}`);
      return gateway
        ? [attach(draft, compileRoute(draft, backends, route, gateway), gateway, parentRef)]
        : [];
    });
    draft.reports.push({ kind: route.kind, object: route, status: { parents } });
  }
  // A name that a TLS listener has, and no route of it, must not reach HTTPS.
  for (const { listeners } of gateways.values())
    for (const { spec, hostname, isServed } of listeners)
      if (isServed && spec.protocol === "TLS" && hostname !== anyHostname)
        draft.addStream(spec.port, { hostname, endpoints: [] });
}

function attach(
  draft: Draft,
  compiled: CompiledRoute,
  gateway: JudgedGateway,
  parentRef: Reference,
): ParentStatus {
  const { route, unresolved, dropped, isEmpty } = compiled;
  const found = attachmentsOf(draft.view, route, gateway, parentRef);
  const refusal = isProblem(found) ? found : isEmpty ? dropped : undefined;
  if (!isProblem(found) && !refusal)
    for (const attachment of found) {
      const { routes, isServed } = attachment.listener;
      if (isServed && !routes.has(route)) serve(draft, compiled, gateway, attachment);
      routes.add(route);
    }
  const conditions = [holdsUnless("Accepted", refusal), holdsUnless("ResolvedRefs", unresolved)];
  if (dropped && !refusal)
    conditions.push(
      holdsFor("PartiallyInvalid", new Problem(dropped.reason, `Dropped Rule: ${dropped.message}`)),
    );
  return { parentRef, controllerName, conditions };
}

function attachmentsOf(
  view: View,
  route: Route,
  gateway: JudgedGateway,
  { sectionName, port }: Reference,
): Attachment[] | Problem {
  const named = gateway.listeners.filter(
    ({ spec }) => spec.name === (sectionName ?? spec.name) && spec.port === (port ?? spec.port),
  );
  if (named.length === 0) return new Problem("NoMatchingParent", "the Gateway has no such listener");
  const allowing = named.filter((listener) => allows(view, gateway, listener, route));
  if (allowing.length === 0)
    return new Problem(
      "NotAllowedByListeners",
      `no listener takes a ${route.kind} from ${namespaceOf(route)}`,
    );
  const wished = route.spec.hostnames?.length ? route.spec.hostnames : [anyHostname];
  const attachments = allowing
    .map((listener) => ({
      listener,
      hostnames: [...new Set(wished.flatMap((each) => intersection(listener.hostname, each) ?? []))],
    }))
    .filter(({ hostnames }) => hostnames.length > 0);
  if (attachments.length > 0) return attachments;
  return new Problem("NoMatchingListenerHostname", "no listener has one of the route's hostnames");
}

function allows(view: View, gateway: JudgedGateway, listener: JudgedListener, route: Route): boolean {
  if (!listener.kinds.includes(route.kind) || listener.conflict) return false;
  const { from, selector } = listener.spec.allowedRoutes.namespaces;
  if (from === "Same") return namespaceOf(route) === namespaceOf(gateway.object);
  return (
    from === "All" ||
    matchesLabelSelector(selector, view.get("Namespace", namespaceOf(route))?.metadata.labels)
  );
}

function serve(
  draft: Draft,
  compiled: CompiledRoute,
  { boundTo }: JudgedGateway,
  attachment: Attachment,
): void {
  const { spec, except, certificates } = attachment.listener;
  const { kind } = compiled.route;
  if (kind === "GRPCRoute" && spec.protocol === "HTTP") draft.open(spec.port, false).takesH2c = true;
  for (const hostname of attachment.hostnames) {
    if (except.some((other) => covers(other, hostname))) continue;
    if (kind === "TLSRoute") {
      const stream: Stream = { hostname, endpoints: compiled.endpoints };
      if (certificates[0]) stream.certificate = addKeyPairFile(draft, certificates[0].pair);
      draft.addStream(spec.port, stream);
    }
    const others = except.filter((other) => covers(hostname, other));
    const limits = {
      ...(others.length > 0 && { except: others }),
      ...(boundTo.length > 0 && { addresses: boundTo }),
    };
    const isLimited = others.length + boundTo.length > 0;
    for (const candidate of compiled.candidates)
      draft.addCandidate(spec.port, hostname, isLimited ? { ...candidate, ...limits } : candidate);
  }
}
