/** Plans a migration from snapshots of both clusters. Each pass translates or checks one subject. */
import type { KubeObject } from "#kube/kinds/object.ts";
import { checkAccess } from "./access.ts";
import { findUnservedObjects, translateApis } from "./apis.ts";
import { checkClusterTools } from "./cluster-tools.ts";
import { detectDistribution } from "./distribution.ts";
import { translateDns } from "./dns.ts";
import { Draft } from "./draft.ts";
import { resolveExisting } from "./existing.ts";
import { translateHelm } from "./helm.ts";
import { listImages } from "./images.ts";
import { markInertKinds } from "./inert-kinds.ts";
import { checkIngress } from "./ingress.ts";
import { Inventory, objectNameOf, templateOf } from "./inventory.ts";
import { translateLoadBalancers } from "./load-balancers.ts";
import { isMigratedFrom } from "./marks.ts";
import { translateNodes } from "./nodes.ts";
import type { MigrationPlan } from "./plan.ts";
import { Selection } from "./selection.ts";
import { translateServices } from "./services.ts";
import type { ClusterSnapshot } from "./snapshot.ts";
import { findUncopiedData, translateVolumes } from "./volumes.ts";
import type { VolumeFacts } from "./volumes.ts";
import { translateWorkloads } from "./workloads.ts";

export interface PlanInputs extends VolumeFacts {
  source: ClusterSnapshot;
  /** Absent if Trivet does not run yet. It is then assumed to have default settings and the source's nodes. */
  target?: ClusterSnapshot | undefined;
  /** Defaults to true without a `target`. */
  isSameMachine?: boolean | undefined;
  /** The zone of the source's CronJobs, which its API does not reveal. */
  timeZone?: string | undefined;
  /** The zone of Trivet's host, which becomes the cluster's with its first CronJob. */
  hostTimeZone?: string | undefined;
  /** The Trivet node for a source node. By default that is the node with the same name, or else the least used one. */
  nodeNames?: Readonly<Record<string, string>> | undefined;
  /** Leaves an object behind if Trivet has another one with its name. */
  keepExisting?: boolean | undefined;
}

export function planMigration(inputs: PlanInputs): MigrationPlan {
  const first = buildDraft(inputs, []);
  const conflicts = findConflicts(first);
  if (inputs.keepExisting) return buildDraft(inputs, conflicts).plan;
  // Once copied operators run, they create and replace objects themselves. That must not block a repeated run.
  const hasStarted = first.target.objects.some(
    (each) => templateOf(each) && isMigratedFrom(each, inputs.source.id),
  );
  return { ...first.plan, conflicts: hasStarted ? [] : conflicts.map(objectNameOf) };
}

function buildDraft(inputs: PlanInputs, kept: readonly KubeObject[]): Draft {
  const { id, version, objects, enforcesRbac } = inputs.source;
  const distribution = detectDistribution(inputs.source);
  const source = new Inventory(objects);
  const { target, isSameMachine = target === undefined } = inputs;
  const draft = new Draft(
    { id, distribution, version },
    source,
    new Inventory(target?.objects ?? []),
    isSameMachine,
  );
  const selection = new Selection(source, distribution);
  const candidates = objects.filter((object) => selection.reasonToLeave(object) === undefined);
  selection.exclude(findUnservedObjects(draft, candidates), "in an API that Trivet does not serve");
  selection.exclude(findUncopiedData(draft, candidates), "data that no PVC uses");
  selection.exclude(
    kept.map((each) => source.counterpartOf(each) ?? each),
    "already in Trivet",
  );
  for (const object of objects) {
    const reason = selection.reasonToLeave(object);
    if (reason === undefined) draft.addCopy(object);
    else draft.plan.leftBehind.push({ ...objectNameOf(object), reason });
  }
  draft.enable("compatibility-classes");
  checkAccess(draft, enforcesRbac);
  markInertKinds(draft);
  translateApis(draft);
  translateWorkloads(draft, selection, inputs);
  translateNodes(draft, inputs.nodeNames ?? {});
  translateVolumes(draft, inputs);
  translateServices(draft);
  translateLoadBalancers(draft);
  translateDns(draft);
  translateHelm(draft);
  checkIngress(draft);
  checkClusterTools(draft, selection);
  listImages(draft);
  return draft;
}

function findConflicts({ plan, target }: Draft): KubeObject[] {
  const { id } = plan.source;
  return plan.copies.flatMap(({ object }) => {
    const live = target.counterpartOf(object);
    return live !== undefined && resolveExisting(object, live, id) === "conflict" ? object : [];
  });
}
