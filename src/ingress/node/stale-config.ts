/**
 * Adapts a routing table to an nginx that has failed to load the table's frame, and so still runs an earlier
 * configuration. Performs no I/O.
 */
import { equalJson } from "#lib/base/json.ts";
import { frameIn } from "../plan/model.ts";
import type { Candidate, Frame, Port, Table, Target } from "../plan/model.ts";

/**
 * Returns a table in which every route whose profile nginx lacks answers 503. All other routes follow `table`. Returns
 * undefined if nginx must stop instead, because a port would forward connections that no table can refuse.
 */
export function tableForStaleConfig(table: Table, served: Frame): Table | undefined {
  const { ports } = frameIn(table);
  if (!served.ports.every((port) => isStillAllowed(port, ports))) return undefined;
  const closeIfStale = (target: Target): Target =>
    target.profile === undefined || Object.hasOwn(served.profiles, target.profile)
      ? target
      : { weight: target.weight, filters: [{ type: "answer", status: 503 }] };
  const adapted = new Map(table).set("frame", JSON.stringify(served));
  for (const [key, value] of table) {
    if (!key.startsWith("site ")) continue;
    const candidates = JSON.parse(value) as Candidate[];
    for (const { rule } of candidates) rule.targets = rule.targets.map(closeIfStale);
    adapted.set(key, JSON.stringify(candidates));
  }
  return adapted;
}

/** Streams bypass the table. A port that was removed has no sites, and so serves nothing else. */
function isStillAllowed(served: Port, ports: readonly Port[]): boolean {
  const desired = ports.find(({ port }) => port === served.port);
  if (desired === undefined) return served.streams.length === 0;
  const isKept = (stream: Port["streams"][number]): boolean =>
    desired.streams.some((each) => equalJson(each, stream));
  return (
    desired.isTls === served.isTls &&
    served.streams.every(isKept) &&
    (served.streams.length === 0 ||
      desired.httpsHostnames.every((hostname) => served.httpsHostnames.includes(hostname)))
  );
}
