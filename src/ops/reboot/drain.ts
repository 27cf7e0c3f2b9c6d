/** Cordons and drains a node through the Kubernetes API. */
import { ignoreReasons, StatusError } from "#lib/base/errors.ts";
import type { Client } from "#kube/client/types.ts";
import { matchesLabelSelector } from "#kube/kinds/label-selector.ts";
import { nodes, podDisruptionBudgets, pods } from "#kube/kinds/resources.ts";
import type { Pod } from "#kube/kinds/resources.ts";

export async function isCordoned(client: Client, node: string): Promise<boolean> {
  return (await client.get(nodes, undefined, node)).spec?.unschedulable === true;
}

export async function setCordoned(client: Client, node: string, isOn: boolean): Promise<void> {
  const patch = { spec: { unschedulable: isOn || null } };
  await client.patch(nodes, undefined, node, "merge", patch).catch(ignoreReasons("NotFound"));
}

/**
 * Requests evictions, and returns why the node is not drained yet. Pods with a PodDisruptionBudget go first, so that a
 * budget that allows nothing leaves the others running. Of the others, a pod that nothing would replace stays, and starts
 * again after the boot.
 */
export async function evictPods(client: Client, node: string): Promise<string | undefined> {
  const { items: budgets } = await client.list(podDisruptionBudgets);
  const { items } = await client.list(pods, { fieldSelector: `spec.nodeName=${node}` });
  const running = items.filter((pod) => !/^(Succeeded|Failed)$/.test(pod.status?.phase ?? ""));
  const movable = running.filter((pod) => !/^(DaemonSet|Node)$/.test(controllerKind(pod) ?? ""));
  const guarded = movable.filter(({ metadata }) =>
    budgets.some(
      (budget) =>
        budget.metadata.namespace === metadata.namespace &&
        matchesLabelSelector(budget.spec?.selector, metadata.labels),
    ),
  );
  const batch = guarded.length > 0 ? guarded : movable.filter((pod) => controllerKind(pod) !== undefined);
  let refusal: string | undefined;
  for (const pod of batch.filter(({ metadata }) => metadata.deletionTimestamp === undefined)) {
    const reason = await evict(client, pod);
    refusal ??= reason;
  }
  return refusal ?? (batch[0] && `pod ${nameOf(batch[0])} is terminating`);
}

async function evict(client: Client, pod: Pod): Promise<string | undefined> {
  const { namespace, name, uid } = pod.metadata;
  const eviction = {
    apiVersion: "policy/v1",
    kind: "Eviction",
    metadata: { namespace, name },
    deleteOptions: { preconditions: { uid } },
  };
  try {
    await client
      .post(pods, namespace, name, "eviction", eviction)
      .catch(ignoreReasons("NotFound", "Conflict"));
    return undefined;
  } catch (error) {
    if (!(error instanceof StatusError)) throw error;
    return `pod ${nameOf(pod)} cannot be evicted: ${error.details?.causes?.[0]?.message ?? error.message}`;
  }
}

/** The controller of a static pod is its Node. */
function controllerKind({ metadata }: Pod): string | undefined {
  return metadata.ownerReferences?.find(({ controller }) => controller)?.kind;
}

function nameOf({ metadata }: Pod): string {
  return `${metadata.namespace}/${metadata.name}`;
}
