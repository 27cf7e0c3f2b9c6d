/** Stops the source's workloads and starts them again. Every function can be interrupted and repeated. */
import { ignoreReasons, StatusError } from "#lib/base/errors.ts";
import type { Client } from "#kube/client/types.ts";
import { podSpecOf } from "#kube/kinds/core/pod-references.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { VolumeAttachment } from "#kube/kinds/types/storage-v1.d.ts";
import {
  cronJobs,
  daemonSets,
  jobs,
  persistentVolumes,
  pods,
  replicaSets,
  replicationControllers,
  secrets,
  statefulSets,
  volumeAttachments,
} from "#kube/kinds/resources.ts";
import { retryUntilTimeout } from "#migration/objects/writer.ts";
import type { WriteOptions } from "#migration/objects/writer.ts";
import { nameOf, objectNameOf } from "#migration/plan/inventory.ts";
import { formatName, summarize } from "#migration/plan/report.ts";
import { forEachConcurrently } from "#ops/undo/object-client.ts";
import { valueAt } from "#ops/undo/plan/content.ts";
import { liftBarrier, PauseError } from "./barrier.ts";
import {
  fieldManager,
  isOwnedBy,
  mayBeRunning,
  migrationLabel,
  retainedAnnotation,
  savedPodOf,
  savePod,
  suspendedAnnotation,
} from "./pause-plan.ts";
import type { PausePlan } from "./pause-plan.ts";

type PodUids = Pick<PausePlan["spared"], "has">;

const detachTimeoutMs = 60_000;

/** Stops all but the plan's last pods. The barrier must be raised. */
export async function stopApplications(
  source: Client,
  plan: PausePlan,
  migrationId: string,
  options: WriteOptions,
): Promise<void> {
  await forEachConcurrently(plan.save, async (pod) => {
    await source.create(secrets, savePod(pod, migrationId)).catch(ignoreReasons("AlreadyExists"));
  });
  await forEachConcurrently(plan.retain, (volume) =>
    setReclaimPolicy(source, volume, "Retain", valueAt(volume, ["spec", "persistentVolumeReclaimPolicy"])),
  );
  await forEachConcurrently(plan.suspend, (object) => setSuspended(source, object, true));
  if (plan.first.size > 0) {
    await stopPodsExcept(source, { has: (uid) => !plan.first.has(uid) }, options);
    await awaitDetachment(source, [...plan.first.values()].flat(), options);
  }
  await stopPodsExcept(source, plan.spared.union(plan.last), options);
}

/** Pods get their full grace period. They are not evicted, because a disruption budget would forbid it. */
export async function stopPodsExcept(source: Client, kept: PodUids, options: WriteOptions): Promise<void> {
  const gracePeriods = (await runningPodsExcept(source, kept)).map(
    (pod) => podSpecOf(pod).terminationGracePeriodSeconds ?? 0,
  );
  const timeoutMs = options.timeoutMs + 1000 * Math.max(0, ...gracePeriods.map(Number));
  const blocker = await retryUntilTimeout({ ...options, timeoutMs }, async () => {
    const running = await runningPodsExcept(source, kept);
    // A suspended Job deletes its own pods.
    const toDelete = running.filter((pod) => !pod.metadata.deletionTimestamp && !isOwnedBy(pod, "Job"));
    await forEachConcurrently(toDelete, async (pod) => {
      // Without a grace period, the object would vanish before its kubelet has stopped the containers.
      const gracePeriodSeconds = podSpecOf(pod).terminationGracePeriodSeconds || 1;
      await source
        .delete(pods, pod.metadata.namespace, nameOf(pod), { gracePeriodSeconds })
        .catch(ignoreReasons("NotFound"));
    });
    return running.length === 0 ? undefined : `still running: ${summarize(running.map(objectNameOf))}`;
  });
  if (blocker !== undefined)
    throw new PauseError(`failed to stop the source's pods (${blocker}): check that their nodes are Ready`);
}

export async function runningPodsExcept(source: Client, kept: PodUids): Promise<KubeObject[]> {
  return (await source.list(pods)).items.filter((pod) => mayBeRunning(pod) && !kept.has(pod.metadata.uid));
}

/** Needs nothing but the source, which records what was suspended and deleted. */
export async function resumeWorkloads(source: Client, options: WriteOptions): Promise<void> {
  await liftBarrier(source);
  await wakeControllers(source);
  // The user's webhooks reject these writes until their own pods are back.
  const blocker = await retryUntilTimeout(options, async () => {
    const blockers: (string | undefined | void)[] = [];
    for (const resource of [jobs, cronJobs])
      for (const object of (await source.list<KubeObject>(resource)).items)
        if (object.metadata.annotations?.[suspendedAnnotation] !== undefined)
          blockers.push(await setSuspended(source, object, false).catch(describeRejection(object)));
    for (const volume of (await source.list(persistentVolumes)).items) {
      const policy = volume.metadata.annotations?.[retainedAnnotation];
      // The former policy would erase a volume whose PVC has been deleted meanwhile.
      if (policy !== undefined && volume.status.phase !== "Released")
        blockers.push(await setReclaimPolicy(source, volume, policy, null).catch(describeRejection(volume)));
    }
    for (const secret of (
      await source.list(secrets, { namespace: "kube-system", labelSelector: migrationLabel })
    ).items)
      blockers.push(await restorePod(source, secret).catch(describeRejection(secret)));
    return blockers.find((each) => typeof each === "string");
  });
  if (blocker !== undefined)
    throw new PauseError(`failed to resume all of the source's workloads: ${blocker}`);
}

/** Trivet cannot attach a disk that an old node still holds. A timeout only warns, because the applications are down. */
async function awaitDetachment(
  source: Client,
  volumes: readonly string[],
  options: WriteOptions,
): Promise<void> {
  const timeoutMs = Math.min(options.timeoutMs, detachTimeoutMs);
  const blocker = await retryUntilTimeout({ ...options, timeoutMs }, async () => {
    const attached = (await source.list<VolumeAttachment>(volumeAttachments)).items
      .flatMap(({ spec }) => spec.source.persistentVolumeName ?? [])
      .filter((name) => volumes.includes(name));
    return attached.length === 0 ? undefined : `still attached to the source's nodes: ${attached.join(", ")}`;
  });
  if (blocker !== undefined)
    options.onProgress(`warning: ${blocker}; if their pods do not start, detach them in the storage system`);
}

async function setSuspended(source: Client, { kind, metadata }: KubeObject, suspend: boolean): Promise<void> {
  const patch = {
    metadata: { annotations: { [suspendedAnnotation]: suspend ? "true" : null } },
    spec: { suspend },
  };
  await source
    .patch<KubeObject>(
      kind === "Job" ? jobs : cronJobs,
      metadata.namespace,
      metadata.name ?? "",
      "merge",
      patch,
      {
        fieldManager,
      },
    )
    .catch(ignoreReasons("NotFound"));
}

async function setReclaimPolicy(
  source: Client,
  volume: KubeObject,
  policy: string,
  former: unknown,
): Promise<void> {
  const patch = {
    metadata: { annotations: { [retainedAnnotation]: former } },
    spec: { persistentVolumeReclaimPolicy: policy },
  };
  await source
    .patch<KubeObject>(persistentVolumes, undefined, nameOf(volume), "merge", patch, { fieldManager })
    .catch(ignoreReasons("NotFound"));
}

/** After many rejected pods, a controller waits for up to 17 minutes, unless its object changes. */
async function wakeControllers(source: Client): Promise<void> {
  for (const resource of [replicaSets, statefulSets, daemonSets, replicationControllers]) {
    const active = (await source.list<KubeObject>(resource)).items.filter(
      (each) => valueAt(each, ["spec", "replicas"]) !== 0,
    );
    await forEachConcurrently(active, async (object) => {
      for (const value of ["true", null]) {
        const patch = { metadata: { annotations: { "trivet.dev/resuming": value } } };
        // A rejection only delays the pods.
        await source
          .patch<KubeObject>(resource, object.metadata.namespace, nameOf(object), "merge", patch, {
            fieldManager,
          })
          .catch(describeRejection(object));
      }
    });
  }
}

/** Returns the blocker, if there is one. */
async function restorePod(source: Client, secret: KubeObject): Promise<string | undefined> {
  const pod = savedPodOf(secret);
  const live = await source.get(pods, pod.metadata.namespace, nameOf(pod)).catch(ignoreReasons("NotFound"));
  if (live?.metadata.deletionTimestamp) return `${formatName(objectNameOf(pod))} is still terminating`;
  const { uid: _uid, resourceVersion: _version, ...metadata } = pod.metadata;
  const spec = { ...podSpecOf(pod), ephemeralContainers: undefined };
  // NotFound means that the namespace has been deleted.
  if (live === undefined) await source.create(pods, { metadata, spec }).catch(ignoreReasons("NotFound"));
  await source.delete(secrets, "kube-system", nameOf(secret));
  return undefined;
}

function describeRejection(object: KubeObject): (error: unknown) => string {
  return (error) => {
    if (!(error instanceof StatusError)) throw error;
    return `${formatName(objectNameOf(object))}: ${error.message}`;
  };
}
