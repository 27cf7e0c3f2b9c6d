/** The controller that writes the planned statuses of Ingresses and Gateway API objects. */
import { ignoring, patch } from "#control-plane/controllers/controller.ts";
import type { Controller, Plan, View } from "#control-plane/controllers/controller.ts";
import { forEachIndependently } from "#control-plane/controllers/independently.ts";
import type { KubeObject, Resource } from "#kube/kinds/object.ts";
import { ingresses } from "#kube/kinds/resources.ts";
import { timestamp } from "#kube/kinds/time.ts";
import { equalJson } from "#lib/base/json.ts";
import { gatewayGroup } from "../plan/gateway-api.ts";
import { nextStatus } from "../plan/status.ts";
import type { Report, Status } from "../plan/status.ts";
import { planKey, resourceIn, triggeredByPlans } from "./plan-source.ts";
import type { PlanSource } from "./plan-source.ts";

export function statusController(plans: PlanSource): Controller {
  /** For each version of an object, the planned status that it is known to match. */
  const matched = new WeakMap<KubeObject, Status>();

  function isOutdated(report: Report, live: KubeObject | undefined, now: string): boolean {
    const known = live && matched.get(live);
    if (live === undefined || known === report.status) return false;
    if (!equalJson(known, report.status) && nextStatus(report, live, now)) return true;
    // The next plan probably reuses this status object, which then matches by identity.
    matched.set(live, report.status);
    return false;
  }

  return {
    ...triggeredByPlans(plans, 100),
    name: "ingress-status",
    // A change of only the status causes no new plan.
    allResources: {
      keys: ({ group, kind }, object, old) =>
        (group === gatewayGroup || kind === ingresses.kind) && object && old ? [planKey] : [],
    },
    cooldownMs: 100,
    writes: [ingresses],
    *plan(view, _key, nowMs) {
      const now = timestamp(nowMs);
      const resources = new Map(view.resources().map((each) => [each.kind, each]));
      const outdated = (plans.latest?.reports ?? []).filter((report) =>
        isOutdated(report, liveObject(view, resources.get(report.kind), report), now),
      );
      yield* forEachIndependently(outdated, (report) => writeStatus(view, report, now));
    },
  };
}

function* writeStatus(view: View, report: Report, now: string): Plan {
  const resource = resourceIn(view, report.kind);
  const live = liveObject(view, resource, report);
  const status = live && nextStatus(report, live, now);
  if (!resource || !live || !status) return;
  const body = { metadata: { resourceVersion: live.metadata.resourceVersion }, status: mergePatchOf(status) };
  // After a conflict or deletion, the concurrent change triggers another run.
  yield* ignoring(["Conflict", "NotFound"], patch(resource, live, "merge", body, "status"));
}

/** Returns undefined if the report is about an earlier spec of the object. */
function liveObject(view: View, resource: Resource | undefined, { object }: Report): KubeObject | undefined {
  const { namespace, name = "", uid, generation } = object.metadata;
  const live = resource && view.get(resource, namespace, name);
  return live?.metadata.uid === uid && live?.metadata.generation === generation ? live : undefined;
}

/** A merge patch replaces lists but merges maps. `loadBalancer` is the only map, and needs a null to be cleared. */
function mergePatchOf(status: Status): object {
  return "loadBalancer" in status
    ? { loadBalancer: { ingress: null, ...(status["loadBalancer"] as object) } }
    : status;
}
