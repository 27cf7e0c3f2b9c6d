/**
 * Finds the routing rule that keeps packets for a range from reaching Trivet's routes in the main table. It follows the
 * kernel's policy routing, because the kernel cannot be asked about routes that do not exist yet, and does not say which
 * rule it used. Pure.
 */
import { rangeOf } from "#kube/kinds/ip-ranges.ts";
import { cidrContains, formatIp, parseCidr, parseIp } from "#kube/kinds/ip.ts";
import type { Cidr, Ip } from "#kube/kinds/ip.ts";
import { routingTables } from "#network/kernel/routing.ts";
import type { Route, Routing, Rule } from "#network/kernel/routing.ts";

export interface Diversion {
  /** An address of the range that is diverted. */
  address: string;
  rule: Rule;
  /** Undefined if the rule itself rejects the packets. */
  route: Route | undefined;
}

type Tables = Pick<Routing, "routes" | "rules">;

/** `source` is the packets' source address. Without it, the result is that for a new connection of the host. */
export function findDiversion(range: string, tables: Tables, source?: string): Diversion | undefined {
  const own = parseCidr(range)!;
  const overlaps = ({ destination }: Route | Rule): boolean =>
    cidrContains(own, parseCidr(destination)!) || cidrContains(parseCidr(destination)!, own);
  const routes = tables.routes
    .filter((each) => each.table !== routingTables.local && overlaps(each))
    // Trivet's route takes precedence over the wider routes of the main table.
    .filter((each) => each.table !== routingTables.main || bitsOf(each) > own.bits)
    .sort((a, b) => bitsOf(b) - bitsOf(a) || a.metric - b.metric);
  const rules = tables.rules.filter(({ destination }) => parseCidr(destination)!.family === own.family);
  // The outcome can change only where a destination begins or ends.
  const edges = [...routes, ...rules]
    .map(({ destination }) => rangeOf(parseCidr(destination)!))
    .flatMap(({ first, last }) => [first, last + 1n]);
  for (const value of new Set([rangeOf(own).first, ...edges])) {
    const packet = {
      to: { family: own.family, value },
      from: source === undefined ? undefined : parseIp(source),
    };
    const diversion = cidrContains(own, packet.to) ? follow(packet, own, { routes, rules }) : undefined;
    if (diversion !== undefined) return diversion;
  }
  return undefined;
}

interface Packet {
  to: Ip;
  from: Ip | undefined;
}

/** `routes` are sorted by precedence. */
function follow(packet: Packet, own: Cidr, { routes, rules }: Tables): Diversion | undefined {
  const address = formatIp(packet.to);
  let resumePriority = 0;
  /** A `throw` route in the main table hides Trivet's route, even if no later rule has one. */
  let thrown: Diversion | undefined;
  for (const rule of rules) {
    if (rule.priority < resumePriority || !matches(rule, packet)) continue;
    if (rule.action === "reject") return { address, rule, route: undefined };
    if (rule.action === "goto" && rules.some(({ priority }) => priority === rule.target))
      resumePriority = rule.target;
    if (rule.action !== "lookup") continue;
    const route = routes.find(
      ({ table, destination }) => table === rule.target && cidrContains(parseCidr(destination)!, packet.to),
    );
    if (route === undefined) {
      if (rule.target === routingTables.main && own.bits > rule.suppressedLength) return undefined;
    } else if (endsLookup(route, rule)) return { address, rule, route };
    else if (route.table === routingTables.main) thrown = { address, rule, route };
  }
  return thrown;
}

function matches(rule: Rule, { to, from }: Packet): boolean {
  const source = parseCidr(rule.source)!;
  const isSelected =
    !rule.isSelective &&
    cidrContains(parseCidr(rule.destination)!, to) &&
    (source.bits === 0 || (from !== undefined && cidrContains(source, from)));
  return isSelected !== rule.isInverted;
}

/** A route that rejects is never suppressed. Older kernels do suppress it for IPv6, but a kernel update ends that. */
function endsLookup(route: Route, { suppressedLength }: Rule): boolean {
  return route.type === "reject" || (route.type !== "throw" && bitsOf(route) > suppressedLength);
}

function bitsOf({ destination }: Route): number {
  return parseCidr(destination)!.bits;
}
