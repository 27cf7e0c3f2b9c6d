/**
 * Decides whether a machine without a node creates a cluster or joins one, if all machines have one configuration.
 *
 * Only the machine with the first founder's address may create the cluster. It may be the empty replacement of the
 * machine that once did, and silence does not prove that there is no cluster. Every other founder must therefore confirm
 * that it has no node. A quorum is not enough: a founder that never joined could outvote the only one that did.
 */

/** What a founder's address answers. A machine that has a node never answers "empty". */
export type FounderState = "cluster" | "empty" | "silent";

export type FirstBootStep = { action: "create" | "join" } | { action: "wait"; reason: string };

/** `states` has all founders in their configured order, and `own` is this machine's address if it is one of them. */
export function planFirstBoot(
  states: ReadonlyMap<string, FounderState>,
  own: string | undefined,
): FirstBootStep {
  const others = [...states].filter(([address]) => address !== own);
  if (others.some(([, state]) => state === "cluster")) return { action: "join" };
  const silent = others.flatMap(([address, state]) => (state === "silent" ? address : []));
  if (silent.length > 0)
    return {
      action: "wait",
      reason: `no answer from ${silent.join(", ")}; a new cluster needs all founders, with the same list and token`,
    };
  const [first] = states.keys();
  return first === own
    ? { action: "create" }
    : { action: "wait", reason: `${first} has not created the cluster yet` };
}
