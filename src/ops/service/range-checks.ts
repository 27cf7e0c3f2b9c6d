/** Diagnoses conflicts between this host's network and a cluster's ranges. It needs no running node. */
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { rangesOf } from "#cluster/state/range-overlaps.ts";
import { readHostNetwork } from "#network/overlay/host-networks.ts";
import { rangeConflicts } from "#network/overlay/range-conflicts.ts";
import type { Note, Problem } from "#ops/diagnostics/problem.ts";

const descriptions = {
  Overlap: { severity: "failure", title: "A cluster range overlaps a network of this host" },
  Diverted: { severity: "failure", title: "This host routes a cluster range elsewhere" },
  PartialOverlap: { severity: "note", title: "A cluster range is part of a larger network" },
} as const;

/** A witness has no pod network. */
export function hostRangeProblems({
  role,
  address,
  settings,
}: Pick<NodeIdentity, "role" | "address" | "settings">): (Problem | Note)[] {
  if (role === "witness") return [];
  return rangeConflicts(rangesOf(settings), readHostNetwork(), address).map(({ reason, ...texts }) => ({
    ...descriptions[reason],
    ...texts,
  }));
}
