/** Expands a replicated volume. DRBD's device can grow only after both images have. */
import { find } from "#control-plane/controllers/controller.ts";
import type { Plan, View } from "#control-plane/controllers/controller.ts";
import type { RequestOf, VolumeInfo } from "../../plan/calls.ts";
import { callNode } from "../../plan/nodes.ts";
import type { Outcome } from "../../plan/nodes.ts";
import { replicatedVolumes } from "./resources.ts";

export function* growCopies(view: View, request: RequestOf<"grow">): Plan<Outcome<VolumeInfo>> {
  const status = (yield* find(replicatedVolumes, undefined, request.id))?.status;
  if (
    status?.secondary === undefined ||
    !status.current.includes(status.secondary) ||
    status.phase === "Verifying"
  )
    return { state: "failed", message: "a replicated volume is expanded only while both copies are current" };
  const outcome = yield* callNode(view, status.secondary, "grow", request);
  return outcome.state === "done" ? yield* callNode(view, status.primary, "grow", request) : outcome;
}
