/**
 * Attaches Gateway API routes to the listeners that allow them, and computes each route's status. Results go into the
 * `Draft`, which collects the ingress routing table and statuses. A Gateway whose own Service has only a cluster IP is
 * also served on the nodes' addresses (`GuestGateways`).
 */
import { routeSubjectOf } from "#kube/contracts/host-claims.ts";
import { matchesLabelSelector } from "#kube/kinds/label-selector.ts";
import { controllerName } from "../names.ts";
import type { Backends } from "./backends.ts";
import { routeSizeOf, sumOf } from "./budgets.ts";
import type { Draft } from "./draft.ts";
import { hasUnknownFilter } from "./filters.ts";
import { gatewayGroup } from "./gateway-api.ts";
import type { ParentStatus, Reference, Route } from "./gateway-api.ts";
import type { EvaluatedGateway } from "./gateways.ts";
import { GuestGateways } from "./guest-gateways.ts";
import { QueryCache } from "./query-cache.ts";
import type { TranslationCache } from "./query-cache.ts";
import { addKeyPairFile, certificateFor, terminatesTls } from "./listeners.ts";
import type { EvaluatedListener } from "./listeners.ts";
import { anyHostname, covers, intersection, coveringHostnames } from "./patterns.ts";
import { routeQueries } from "./route-queries.ts";
import type { RouteQuery } from "./route-queries.ts";
import { compileRoute } from "./rules.ts";
import type { CompiledRoute } from "./rules.ts";
import { closedProtection } from "./sites.ts";
import { conditionTrue, conditionTrueUnless } from "./status.ts";
import type { Report } from "./status.ts";
import { isProblem, keyOf, namespaceOf, oldestFirst, Problem } from "./view.ts";
import type { View } from "./view.ts";

/** A route that is attached to one listener. */
interface Attachment {
  route: Route;
  gatewayKey: string;
  listenerIndex: number;
  /** The intersection of `routeHostnames` with the listener's hostname. */
  hostnames: string[];
  routeHostnames: ReadonlySet<string>;
  /** For each hostname, the key under which `draft.owners` records which namespace had a route for it first. */
  subjects: string[];
  compiled: CompiledRoute;
}

interface Translation {
  report: Report;
  attachments: Attachment[];
  /** The reason why the whole route is rejected, even by a Gateway that allows it. */
  rejection: Problem | undefined;
  /** Hostnames on which a rule with access control was dropped, so that its requests would reach other rules. */
  unguarded: Set<string>;
}

/**
 * A route this small is exempt from the table's size limits: it costs no more than its object does, and counting it
 * would slow every update down.
 */
const unchargedBytesMax = 2048;

const translationCache: TranslationCache<Translation> = new WeakMap();

export function attachRoutes(
  draft: Draft,
  backends: Backends,
  gateways: ReadonlyMap<string, EvaluatedGateway>,
): void {
  const { view } = draft;
  const queryCache = new QueryCache(routeQueries(draft, backends, gateways));
  const routes = [...view.list("HTTPRoute"), ...view.list("GRPCRoute"), ...view.list("TLSRoute")];
  const guests = new GuestGateways(draft);
  const served: [EvaluatedGateway, EvaluatedListener, Attachment][] = [];
  const hasGuests = gateways.values().some(({ dedicated }) => dedicated?.isGuest);
  for (const route of routes.sort(oldestFirst)) {
    const { report, attachments, rejection, unguarded } = queryCache.getOrTranslate(
      translationCache,
      route,
      (query) => translate(query, view, route),
    );
    draft.reports.push(report);
    // No warning is added, because the route's conditions already cause an event.
    if (rejection) draft.closed.set(route, new Set([rejection.message]));
    for (const hostname of unguarded) draft.protectHost(hostname, { object: route, ...closedProtection });
    for (const attachment of attachments) {
      const gateway = gateways.get(attachment.gatewayKey)!;
      const listener = gateway.listeners[attachment.listenerIndex]!;
      const isNew = !listener.routes.has(route);
      listener.routes.add(route);
      for (const [index, hostname] of attachment.hostnames.entries()) {
        if (hostname === anyHostname || listener.except.some((other) => covers(other, hostname))) continue;
        draft.owners.claim(hostname, gateway.object);
        draft.owners.claim(attachment.subjects[index]!, route);
      }
      if (!listener.isServed || !isNew) continue;
      served.push([gateway, listener, attachment]);
      if (hasGuests && !gateway.dedicated)
        guests.recordRegular(gateway.object, listener.spec.port, attachment.hostnames);
    }
  }
  for (const [gateway, listener, attachment] of served) {
    if (listener.nodePort !== undefined) serve(draft, gateway, listener, listener.nodePort, attachment);
    if (!gateway.dedicated?.isGuest) continue;
    const hostnames = guests.admit(gateway.object, listener, attachment.hostnames);
    if (hostnames.length > 0)
      serve(draft, gateway, listener, listener.spec.port, { ...attachment, hostnames });
  }
  // A hostname that matches a TLS listener but none of its routes must not fall through to HTTPS.
  for (const { object, listeners } of gateways.values())
    for (const { spec, hostname, nodePort, isServed } of listeners)
      if (
        isServed &&
        nodePort &&
        spec.protocol === "TLS" &&
        (hostname !== anyHostname || nodePort !== spec.port)
      )
        draft.addStream(object, nodePort, { hostname, endpoints: [] }, { isFallback: true });
}

function translate(query: RouteQuery, view: View, route: Route): Translation {
  // Caches the intersection of the route's hostnames with each listener hostname.
  const intersections = new Map<string, string[]>();
  const managedParents = (route.spec.parentRefs ?? []).flatMap((parentRef) => {
    const { group, kind, name, namespace = namespaceOf(route) } = parentRef;
    const gatewayKey = `${namespace}/${name}`;
    const listeners = group === gatewayGroup && kind === "Gateway" && query("listeners", gatewayKey);
    return listeners
      ? {
          parentRef,
          gatewayKey,
          listeners,
          found: matchListeners(query, route, gatewayKey, parentRef, intersections),
        }
      : [];
  });
  const size = routeSizeOf(route);
  const bytes = sumOf(managedParents, ({ listeners, found }) =>
    isProblem(found)
      ? size.bytes
      : sumOf(found, ({ hostnames, listenerIndex }) => {
          const { exceptBytes } = listeners[listenerIndex]!;
          // Only the entries of a wildcard list the hostnames of other listeners.
          const wildcards = hostnames.filter((each) => each.startsWith("*")).length;
          return hostnames.length * size.bytes + wildcards * size.entries * exceptBytes;
        }),
  );
  const { defect } = route;
  const overBudget =
    bytes > unchargedBytesMax ? query("charge", { kind: route.kind, key: keyOf(route), bytes }) : undefined;
  const rejection =
    defect && managedParents.length > 0 ? new Problem("UnsupportedValue", defect.message) : overBudget;
  const attachments: Attachment[] = [];
  const unguarded = new Set<string>();
  const parents = managedParents.flatMap(({ parentRef, gatewayKey, listeners, found }): ParentStatus[] => {
    const closeHostnames = (): void => {
      for (const { hostnames } of isProblem(found) ? [] : found)
        for (const each of hostnames) unguarded.add(each);
    };
    if (rejection) {
      if (defect?.restrictsAccess ?? hasUnknownFilter(route.spec.rules)) closeHostnames();
      return [{ parentRef, controllerName, conditions: [conditionTrueUnless("Accepted", rejection)] }];
    }
    const isTerminated =
      !isProblem(found) && found.some((each) => terminatesTls(listeners[each.listenerIndex]!.spec));
    const compiled = compileRoute(query, (text) => view.digest(text), route, gatewayKey, isTerminated);
    const { unresolved, dropped, isEmpty, dropsAccessControl } = compiled;
    if (dropsAccessControl) closeHostnames();
    const notAccepted = isProblem(found) ? found : isEmpty ? dropped : undefined;
    if (!isProblem(found) && !notAccepted)
      attachments.push(
        ...found.map((each) => ({
          ...each,
          subjects: each.hostnames.map(routeSubjectOf),
          route,
          gatewayKey,
          compiled,
        })),
      );
    const conditions = [
      conditionTrueUnless("Accepted", notAccepted),
      conditionTrueUnless("ResolvedRefs", unresolved),
    ];
    if (dropped && !notAccepted)
      conditions.push(
        conditionTrue("PartiallyInvalid", new Problem(dropped.reason, `Dropped Rule: ${dropped.message}`)),
      );
    return [{ parentRef, controllerName, conditions }];
  });
  return {
    report: { kind: route.kind, object: route, status: { parents } },
    attachments,
    rejection,
    unguarded,
  };
}

function matchListeners(
  query: RouteQuery,
  route: Route,
  gatewayKey: string,
  { sectionName, port, namespace = namespaceOf(route) }: Reference,
  intersections: Map<string, string[]>,
): Pick<Attachment, "listenerIndex" | "hostnames" | "routeHostnames">[] | Problem {
  const selected = (query("listeners", gatewayKey) ?? []).filter(
    ({ spec }) => spec.name === (sectionName ?? spec.name) && spec.port === (port ?? spec.port),
  );
  if (selected.length === 0)
    return new Problem("NoMatchingParent", "no listener of the Gateway matches the parentRef");
  const allowing = selected.filter(({ kinds, spec }) => {
    if (!kinds.includes(route.kind)) return false;
    const { from, selector } = spec.allowedRoutes.namespaces;
    if (from === "Same") return namespaceOf(route) === namespace;
    return from === "All" || matchesLabelSelector(selector, query("labels", namespaceOf(route)));
  });
  if (allowing.length === 0)
    return new Problem(
      "NotAllowedByListeners",
      `no listener allows ${route.kind}s from namespace ${namespaceOf(route)}`,
    );
  const routeHostnames = new Set(route.spec.hostnames?.length ? route.spec.hostnames : [anyHostname]);
  const matches = allowing
    .map(({ index, hostname }) => ({
      listenerIndex: index,
      hostnames: intersections.getOrInsertComputed(hostname, () => [
        ...new Set([...routeHostnames].flatMap((each) => intersection(hostname, each) ?? [])),
      ]),
      routeHostnames,
    }))
    .filter(({ hostnames }) => hostnames.length > 0);
  if (matches.length > 0) return matches;
  return new Problem("NoMatchingListenerHostname", "no listener matches any of the route's hostnames");
}

function serve(
  draft: Draft,
  { object, boundTo }: EvaluatedGateway,
  { spec, except, certificates }: EvaluatedListener,
  port: number,
  { route, compiled, hostnames, routeHostnames }: Attachment,
): void {
  const source = { object: route, owner: object };
  if (compiled.usesHttp2 && spec.protocol === "HTTP") draft.open(port, false).takesH2c = true;
  for (const hostname of hostnames) {
    if (except.some((other) => covers(other, hostname))) continue;
    const distance = routeHostnames.has(hostname)
      ? 0
      : coveringHostnames(hostname).findIndex((each) => routeHostnames.has(each));
    if (spec.protocol === "TLS") {
      const certificate =
        terminatesTls(spec) && addKeyPairFile(draft, certificateFor(certificates, hostname).pair);
      const upstream = certificate ? { ...compiled.terminated, certificate } : compiled.passthrough;
      draft.addStream(object, port, { hostname, ...upstream }, { distance, object: route });
    }
    const others = except.filter((other) => covers(hostname, other));
    const limits = {
      ...(others.length > 0 && { except: others }),
      ...(boundTo.length > 0 && { addresses: boundTo }),
    };
    const isLimited = others.length + boundTo.length > 0;
    for (const candidate of compiled.candidates)
      draft.addEntry(port, hostname, {
        candidate: isLimited ? { ...candidate, ...limits } : candidate,
        source,
        distance,
      });
  }
}
