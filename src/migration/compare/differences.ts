/** Compares the observations of both clusters, and decides which ports must stay closed. Does no I/O. */
import { portOf } from "./probes.ts";
import type { Observation, Probe } from "./observation.ts";

export interface Difference extends Observation {
  after: string;
}

/** Both lists must have the same objects as probes. */
export function findDifferences(before: readonly Observation[], after: readonly Observation[]): Difference[] {
  const results = new Map(after.map(({ probe, result }) => [probe, result]));
  return before
    .map((each) => ({ ...each, after: results.get(each.probe) ?? "not observed" }))
    .filter((each) => each.after !== each.result);
}

/**
 * Returns the ports behind which the source kept something from its clients: by not listening, or by any response other
 * than a success. Applied to differences, it returns the ports on which Trivet may expose something.
 */
export function restrictedPorts(observations: readonly Observation[]): number[] {
  const ports = observations.flatMap(({ probe, result }) =>
    (probe.kind === "port" || probe.kind === "route") &&
    probe.place !== "loopback" &&
    !/^(open|2\d\d)/.test(result)
      ? portOf(probe)
      : [],
  );
  return [...new Set(ports)].sort((a, b) => a - b);
}

export function formatDifference({ probe, result, after }: Difference): string {
  return `${subjectOf(probe)}: ${result} -> ${after}`;
}

function subjectOf(probe: Probe): string {
  if (probe.kind === "name") return `DNS name ${probe.name}`;
  if (probe.kind === "permission") {
    const { verb, group, resource, name, namespace } = probe.permission;
    const target = [resource + (group && `.${group}`), name, namespace && `in ${namespace}`].filter(Boolean);
    return `ServiceAccount ${probe.namespace}/${probe.account}, ${verb} ${target.join(" ")}`;
  }
  const place = probe.place.startsWith("IPv") ? `the nodes (${probe.place})` : probe.place;
  if (probe.kind === "port") return `port ${probe.port} on ${place}`;
  return `${probe.kind === "route" ? probe.url : `certificate of ${probe.host}`} on ${place}`;
}
