/** Decides when a key rotation holds up an upgrade or a rolling reboot. */
import type { NodeFacts } from "./steps.ts";

/** This can be forced, because a stuck rotation may need a newer release. */
export function rotationRisk({ keys }: NodeFacts): string | undefined {
  return keys?.isRotating
    ? 'the cluster is rotating its keys: "trivet rotate-keys --dry-run" shows whether it has finished'
    : undefined;
}
