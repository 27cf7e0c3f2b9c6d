/**
 * The Overview page: problems, the datastore, the nodes and recent changes. It omits whatever the user is not allowed
 * to read.
 */
import type { Deployment } from "#kube/kinds/types/apps-v1.d.ts";
import type { Node, PersistentVolumeClaim } from "#kube/kinds/types/core-v1.d.ts";
import type { StorageClass } from "#kube/kinds/types/storage-v1.d.ts";
import { h } from "preact";
import { useEffect } from "preact/hooks";
import { isReady } from "#kube/kinds/readiness.ts";
import { formatAge } from "#kube/kinds/time.ts";
import { backupNotes, lastBackupTime } from "#ops/diagnostics/backups.ts";
import type { ClusterStatus } from "#ops/diagnostics/datastore.ts";
import { statusProblems } from "#ops/diagnostics/datastore.ts";
import { objectProblems } from "#ops/diagnostics/objects.ts";
import { failuresFirst } from "#ops/diagnostics/problem.ts";
import { volumeFailoverProblems } from "#ops/diagnostics/replication.ts";
import { phaseOf, replicatedVolumeResource } from "#kube/kinds/storage/replicated-volume.ts";
import type { ReplicatedVolume } from "#kube/kinds/storage/replicated-volume.ts";
import { hasCode } from "../api/connection.ts";
import { clusterStatus } from "../api/heartbeat.ts";
import { builtInPath, kinds, pathOf } from "../api/kinds.ts";
import { useObjects } from "../api/live.ts";
import type { Live } from "../api/live.ts";
import type { View } from "../html.ts";
import { tags } from "../html.ts";
import { href, namespace } from "../route.ts";
import { useElapsed, useNow, useStore } from "../state.ts";
import { texts } from "../texts.ts";
import { card, emptyState, errorAlert, Heading } from "../widgets.ts";
import { Members } from "./members.ts";
import { Nodes, useNodeUsage } from "./nodes.ts";
import { usePodSummary } from "./pods.ts";
import { highlightCommands, ProblemList, Risks } from "./problem-list.ts";

const { a, div, li, ol, span, strong, time, ul } = tags;
const volumesKindId = `${replicatedVolumeResource.plural}.${replicatedVolumeResource.group}`;
const maxChanges = 6;
/** The first render waits this long for all responses. Rendering them together is faster and avoids layout shifts. */
const firstRenderTimeoutMs = 400;

export function Overview({ onShown }: { onShown: () => void }): View {
  const scope = useStore(namespace);
  const status = useStore(clusterStatus);
  const nowMs = useNow(5_000);
  const pods = usePodSummary(scope);
  const nodes = useObjects<Node>("api/v1/nodes");
  const deployments = useObjects<Deployment>(builtInPath("apps/v1", "deployments", scope));
  const claims = useObjects<PersistentVolumeClaim>(builtInPath("v1", "persistentvolumeclaims", scope));
  const isAnyPending = claims.items?.some((each) => each.status?.phase === "Pending") === true;
  const classes = useObjects<StorageClass>(
    isAnyPending ? "apis/storage.k8s.io/v1/storageclasses" : undefined,
  );
  const volumes = useReplicatedVolumes(scope);
  const replicatedVolumes = volumes.items ?? [];
  const load = useNodeUsage();
  const sources = [{ items: pods.value, error: pods.error }, nodes, deployments, claims, volumes];
  const isLoaded = sources.every(({ items, error }) => (items ?? error) !== undefined);
  const hasTimedOut = useElapsed(firstRenderTimeoutMs);
  useEffect(() => {
    if (isLoaded) onShown();
  }, [isLoaded]);
  const { overview } = texts;
  if (!isLoaded && !hasTimedOut) return div(".page", h(Heading, { title: overview.title }));

  const objects = {
    nodes: nodes.items ?? [],
    pods: [],
    deployments: deployments.items ?? [],
    claims: claims.items ?? [],
    storageClasses: classes.items,
    replicatedVolumes,
  };
  const problems = failuresFirst([
    ...(status ? statusProblems(status) : []),
    ...objectProblems(objects, nowMs),
    ...(status ? volumeFailoverProblems(status, replicatedVolumes.length > 0) : []),
    ...(pods.value?.problems ?? []),
  ]);
  const sum = (field: "count" | "ready") =>
    (pods.value?.nodes ?? []).reduce((all, each) => all + each[field], 0);
  return div(
    ".page",
    h(
      Heading,
      { title: overview.title },
      div(
        ".counts",
        nodes.items &&
          readyCountLink(
            "nodes",
            overview.nodesReady,
            nodes.items.filter(isReady).length,
            nodes.items.length,
          ),
        deployments.items &&
          readyCountLink(
            "deployments.apps",
            overview.deploymentsReady,
            deployments.items.filter(isAvailable).length,
            deployments.items.length,
          ),
        pods.value && readyCountLink("pods", overview.podsReady, sum("ready"), sum("count")),
        healthyVolumesLink(replicatedVolumes),
      ),
    ),
    errorAlert(sources.map(({ error }) => error).find((error) => error && !hasCode(error, 403))),
    isLoaded
      ? h(ProblemList, {
          problems,
          isPartial: status === undefined || sources.some(({ error }) => error !== undefined),
          undiagnosed: pods.value?.unread ?? 0,
        })
      : div(".problems.idle", texts.problems.checking),
    div(
      ".glance",
      status && div(".stack", h(Members, { status }), (nodes.items?.length ?? 0) > 1 && h(Risks, {})),
      nodes.items &&
        div(
          ".stack",
          h(Nodes, { nodes: nodes.items, pods: pods.value?.nodes ?? [], status, load }),
          latestChanges(status, nodes.items, nowMs),
          status?.dailyBackups && backups(status, nowMs),
        ),
    ),
  );
}

/** Sends no request in a cluster without replicated storage. */
function useReplicatedVolumes(scope: string): Live<ReplicatedVolume> {
  const kind = useStore(kinds)?.find(({ id }) => id === volumesKindId);
  const live = useObjects<ReplicatedVolume>(kind && pathOf(kind));
  if (kind === undefined || hasCode(live.error, 404)) return { items: [], columns: [] };
  return {
    ...live,
    items: live.items?.filter(({ spec }) => scope === "" || spec.claim.startsWith(`${scope}/`)),
  };
}

function healthyVolumesLink(volumes: readonly ReplicatedVolume[]): View | false {
  const healthy = volumes.filter((each) => phaseOf(each) === "Healthy").length;
  return (
    volumes.length > 0 &&
    readyCountLink(volumesKindId, texts.overview.volumesHealthy, healthy, volumes.length)
  );
}

function readyCountLink(id: string, text: string, ready: number, all: number): View {
  return a(
    { href: href("list", id), class: ready === all ? "good" : "busy" },
    strong({}, `${ready}/${all}`),
    " ",
    text,
  );
}

function isAvailable({ spec, status }: Deployment): boolean {
  return (status?.availableReplicas ?? 0) >= (spec?.replicas ?? 0);
}

function backups(status: ClusterStatus, nowMs: number): View {
  const last = lastBackupTime(status);
  const notes = backupNotes(status, nowMs).map((note) =>
    li({}, highlightCommands(`${note.charAt(0).toUpperCase()}${note.slice(1)}.`)),
  );
  return card(
    texts.overview.backups,
    last && span(".hint", texts.overview.lastBackup(formatAge(last, Math.max(nowMs, Date.parse(last))))),
    notes.length > 0 && ul(".risks", notes),
  );
}

function latestChanges(status: ClusterStatus | undefined, nodes: readonly Node[], nowMs: number): View {
  const nodeChanges = nodes.flatMap(({ metadata, status: { conditions = [] } = {} }) =>
    conditions
      .filter((each) => each.type === "Ready" || each.status === "True")
      .map((each) => ({
        time: each.lastTransitionTime ?? "",
        text: texts.overview.condition(metadata?.name ?? "", each.type, each.status),
      })),
  );
  const changes = [...(status?.highAvailability.decisions ?? []), ...nodeChanges]
    .toSorted((first, second) => Date.parse(second.time) - Date.parse(first.time))
    .slice(0, maxChanges)
    .map((each) =>
      li({}, time({ dateTime: each.time }, texts.ago(formatAge(each.time, nowMs))), span({}, each.text)),
    );
  return card(
    texts.overview.changes,
    undefined,
    changes.length === 0 ? emptyState(texts.nothing) : ol(".timeline", changes),
  );
}
