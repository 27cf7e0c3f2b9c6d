/**
 * Decides whether a node applies its copy of an object. Nodes may have different copies, so each object lists the
 * digests of the versions that were applied to it. A backup therefore restores an object together with its history.
 */
import type { KubeObject } from "#kube/kinds/object.ts";

export const historyAnnotation = "trivet.dev/manifest-versions";
const historyLengthMax = 32;

export type Verdict = "apply" | "current" | "superseded";

/** `lastSeen` is the digest that this node's copy had before. */
export function judgeVersion(
  digest: string,
  history: readonly string[],
  lastSeen: string | undefined,
): Verdict {
  const current = history.at(-1);
  if (digest === current) return "current";
  // The user has changed the version in effect, possibly back to an earlier one.
  if (lastSeen === current) return "apply";
  const mayBeForgotten = history.length >= historyLengthMax && lastSeen === digest;
  return history.includes(digest) || mayBeForgotten ? "superseded" : "apply";
}

/** The current version is last. */
export function historyOf(live: KubeObject | undefined): string[] {
  return live?.metadata.annotations?.[historyAnnotation]?.split(",") ?? [];
}

export function extendHistory(history: readonly string[], digest: string): string {
  return [...history.filter((each) => each !== digest), digest].slice(-historyLengthMax).join();
}
