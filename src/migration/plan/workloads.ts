/** Prepares Jobs, CronJobs, pods and autoscaled workloads, and reports what workloads need from their hosts. */
import { defaultPorts } from "#cluster/state/defaults.ts";
import { valueIn } from "#kube/contracts/config-key.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { settingsName, settingsNamespace } from "#kube/contracts/settings.ts";
import { isTimeZone } from "#kube/kinds/time-zone.ts";
import type { HorizontalPodAutoscalerSpec } from "#kube/kinds/types/autoscaling-v2.d.ts";
import type { CronJobSpec, JobStatus } from "#kube/kinds/types/batch-v1.d.ts";
import { hasScaledToZero, valueAt } from "#ops/undo/plan/content.ts";
import { specOf } from "#ops/undo/plan/data-graph.ts";
import { isControlled } from "#ops/undo/plan/identity.ts";
import { isFinishedJob, prepareJob, preparePod } from "#ops/undo/plan/special-kinds.ts";
import { k3sOwnerOf } from "./components.ts";
import type { Draft } from "./draft.ts";
import { dataOf } from "./inventory.ts";
import type { Inventory } from "./inventory.ts";
import type { Copy } from "./plan.ts";
import type { Selection } from "./selection.ts";

/** Paths whose content every node provides. */
const systemPaths =
  /^\/($|(proc|sys|dev|run|var\/run|var\/log|var\/lib\/kubelet|(usr\/)?lib\/modules|etc\/(localtime|timezone|machine-id|os-release|ssl))($|\/))/;
export const distributionPaths =
  /^\/(var\/snap\/microk8s|(var\/)?run\/k3s|var\/lib\/rancher|etc\/rancher)($|\/)/;
/** The condition that must precede each terminal one since Kubernetes 1.31. */
const interimConditions = new Map([
  ["Complete", "SuccessCriteriaMet"],
  ["Failed", "FailureTarget"],
]);

interface Zones {
  timeZone?: string | undefined;
  hostTimeZone?: string | undefined;
}

export function translateWorkloads(draft: Draft, selection: Selection, zones: Zones): void {
  for (const copy of draft.copies("Job.batch")) translateJob(draft, copy);
  for (const copy of draft.copies("Pod")) preparePod({ ...copy, notes: [] });
  // The writer resumes a CronJob after it has restored the time of its last run.
  for (const object of draft.objects("CronJob.batch")) specOf<CronJobSpec>(object).suspend = true;
  keepTimeZone(draft, zones);
  keepAutoscaling(draft);
  checkApiPort(draft);
  checkHostPaths(draft);
  draft.report(
    draft.workloadsWhere(({ spec }) => spec.runtimeClassName),
    "These workloads use a RuntimeClass, and the source's containerd configuration is not copied.",
    'Install the runtime on Trivet\'s nodes, and add its handler to "runtimes" in /etc/trivet/config.yaml.',
  );
  draft.report(
    draft.source.objects.filter(
      (each) =>
        draft.copyOf(each) &&
        k3sOwnerOf(each, "Addon") &&
        !isControlled(each) &&
        !selection.componentOf(each),
    ),
    "These objects are copied, but Trivet does not watch their files in /var/lib/rancher/k3s/server/manifests.",
    'Move your files out of that directory. Apply later changes with kubectl, or name their new directory in "manifest-dir".',
  );
}

/** A cluster that is created on the source's machine gets the same zone. */
function keepTimeZone(draft: Draft, { timeZone: sourceZone, hostTimeZone }: Zones): void {
  if (draft.isSameMachine) return;
  const stored = valueIn(
    dataOf(draft.target.get("ConfigMap", settingsNamespace, settingsName)),
    clusterSettings.cronJobTimeZone,
  );
  // Without a stored zone, existing CronJobs run in UTC, and the cluster keeps that.
  const usesUtc = draft.target
    .list("CronJob.batch")
    .some((each) => specOf<CronJobSpec>(each).timeZone === undefined);
  const zone = stored ?? (usesUtc ? "UTC" : hostTimeZone);
  for (const { object, notes } of draft.copies("CronJob.batch")) {
    const spec = specOf<CronJobSpec>(object);
    if (spec.timeZone !== undefined || spec.schedule?.includes("TZ=")) continue;
    if (zone !== undefined && sourceZone === zone) continue;
    if (sourceZone !== undefined && isTimeZone(sourceZone)) {
      spec.timeZone = sourceZone;
      notes.push(`gets the source's time zone, ${sourceZone}`);
    } else notes.push(`has no timeZone, and runs in ${zone ?? "the zone of Trivet's host"}`);
  }
}

/** An autoscaler is copied without its status, and would take its own zero for a user's request to pause. */
function keepAutoscaling(draft: Draft): void {
  for (const { past } of draft.copies("HorizontalPodAutoscaler.autoscaling")) {
    if (!hasScaledToZero(past)) continue;
    const { name, ...type } = specOf<HorizontalPodAutoscalerSpec>(past).scaleTargetRef!;
    const target = draft.copyOf({ ...type, metadata: { name, namespace: past.metadata.namespace! } });
    if (target === undefined || valueAt(target.object, ["spec", "replicas"]) !== 0) continue;
    specOf<{ replicas: number }>(target.object).replicas = 1;
    target.notes.push("starts with one replica, because zero would pause its autoscaler");
  }
}

function checkApiPort(draft: Draft): void {
  const portOf = (cluster: Inventory): unknown => {
    const endpoints = cluster.get("Endpoints", "default", "kubernetes");
    return endpoints && valueAt(endpoints, ["subsets", "0", "ports", "0", "port"]);
  };
  const [old, current = defaultPorts.api] = [portOf(draft.source), portOf(draft.target)];
  // Port 443 appears in too many other roles.
  if (typeof old !== "number" || old === current || old === 443) return;
  draft.report(
    draft.objectsContaining(String(old)),
    `These objects contain ${old}, the port of the source's API.`,
    `If they connect to the API, use https://kubernetes.default.svc, or port ${Number(current)} of a control-plane node.`,
  );
}

function translateJob(draft: Draft, copy: Copy): void {
  const { past, notes } = copy;
  prepareJob({ ...copy, notes: [] });
  if (isFinishedJob(past)) {
    notes.push("finished, and does not run again");
    const { conditions = [] } = past["status"] as JobStatus;
    for (const [terminal, interim] of interimConditions) {
      const condition = conditions.find(({ type, status }) => type === terminal && status === "True");
      if (condition && !conditions.some(({ type }) => type === interim))
        conditions.unshift({ ...condition, type: interim });
    }
  } else if (valueAt(past, ["spec", "suspend"]) !== true)
    draft.report(
      [past],
      "These Jobs have not finished, so they run again from the start.",
      "If that is not safe, let them finish before you migrate.",
    );
}

function checkHostPaths(draft: Draft): void {
  for (const { object, spec } of draft.workloads())
    for (const path of new Set(spec.volumes?.flatMap(({ hostPath }) => hostPath?.path ?? [])))
      if (distributionPaths.test(path))
        draft.report(
          [object],
          `The hostPath ${path} belongs to the old distribution, and is not copied.`,
          "Change the path in the manifest. Trivet's kubelet directory is /var/lib/kubelet.",
        );
      else if (!systemPaths.test(path))
        draft.report(
          [object],
          `The hostPath ${path} is mounted without a PVC, and is not copied.`,
          'On the same machine, pods keep using it. For another machine, copy it with "rsync -aHAX --numeric-ids".',
        );
}
