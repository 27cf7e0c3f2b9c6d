/**
 * Implements the operations of the image registry's primary, the node that accepts pushes. They include garbage
 * collection and handover to the standby, which holds a read-only copy.
 */
import { StatusError } from "#lib/base/errors.ts";
import { joinHostPort } from "#lib/base/host-port.ts";
import { registryPort } from "#kube/contracts/registry.ts";
import type { CollectedGarbage } from "#kube/contracts/registry.ts";
import { customResourceDefinitions } from "#kube/kinds/resources.ts";
import { listAllPages } from "#addons/manager/custom/dynamic-client.ts";
import type { Acknowledgements } from "./acknowledgement.ts";
import type { RegistryContext } from "./context.ts";
import { tagName } from "./layout.ts";
import { copied, serving } from "./placement.ts";
import type { RegistryRecords } from "./records.ts";
import type { ImageStore } from "./store.ts";

export interface Primary extends RegistryContext {
  records: RegistryRecords;
  store: ImageStore;
  acknowledgements: Acknowledgements;
}

const longPollMs = 60_000;
const workloads = {
  "": ["configmaps", "pods", "podtemplates", "replicationcontrollers"],
  apps: ["deployments", "replicasets", "statefulsets", "daemonsets", "controllerrevisions"],
  batch: ["jobs", "cronjobs"],
};

export async function runOperation(primary: Primary, name: string, query: URLSearchParams): Promise<unknown> {
  const { store } = primary;
  requirePrimary(primary);
  switch (name) {
    case "version":
      await primary.acknowledgements.recordCopy(query.get("standby") ?? "", query.get("known") ?? "");
      return store.versionAfter(query.get("known") ?? "", longPollMs);
    case "inventory":
      return store.inventory();
    case "gc":
      return collectGarbage(primary, Infinity, query.has("dryRun"));
    case "untag":
      return store.untag((each) => tagName(each) === query.get("image"));
    case "hand-over":
      return handOver(primary, query.get("to") ?? "", query.get("version") ?? "");
    default:
      throw new StatusError("NotFound", `the registry has no operation "${name}"`);
  }
}

export function requirePrimary({ records, nodeName }: Pick<Primary, "records" | "nodeName">): void {
  const { primary = "" } = records.placement();
  if (primary === nodeName) return;
  const address = records.nodes().get(primary)?.address ?? primary;
  throw new StatusError(
    "Forbidden",
    `${nodeName} has a read-only copy of the registry: push to ${primary} (${joinHostPort(address, registryPort)}), or see 'trivet status' if that node is down`,
  );
}

/** A standby that has missed a push would resolve its tag to the previous image. */
export function requireCurrentTags({ records, nodeName }: Primary): void {
  const { primary, unreplicatedPush } = records.placement();
  if (primary !== nodeName && unreplicatedPush !== undefined)
    throw new StatusError(
      "ServiceUnavailable",
      `${nodeName} lacks the latest pushes to ${primary}: see 'trivet status'`,
    );
}

/** Keeps untagged images that were pushed, tagged or used after `keptAfterMs`. Deletes nothing if the workloads cannot be listed. */
export async function collectGarbage(
  { client, store, clock }: Primary,
  keptAfterMs: number,
  isDryRun = false,
): Promise<CollectedGarbage> {
  const used = await usedDigests(client);
  if (!isDryRun) await store.renew((digest) => used.has(digest), clock.nowMs());
  return store.collect(({ digest, pushedMs }) => used.has(digest) || pushedMs > keptAfterMs, isDryRun);
}

/** Swaps roles with the standby, which has copied `version`. Returns false if the store has changed since then. */
function handOver(primary: Primary, to: string, version: string): Promise<boolean> {
  const { store, records, nodeName } = primary;
  return store.pushes.runExclusive(async () => {
    if (version !== store.version) return false;
    await records.updatePlacement(() => {
      requirePrimary(primary);
      return { primary: to, primaryState: serving, standby: nodeName, standbyState: copied };
    });
    return true;
  });
}

/**
 * Returns the image digests that the cluster runs, or would run after a scale-up or a rollback. Whole objects are searched, because
 * operators receive their images in arguments, environment variables, ConfigMaps and custom resources.
 */
async function usedDigests(client: Primary["client"]): Promise<Set<string>> {
  const digests = new Set<string>();
  const resources = Object.entries(workloads).flatMap(([group, plurals]) =>
    plurals.map((plural) => ({ group, version: "v1", plural })),
  );
  for await (const { spec, status } of listAllPages(client, customResourceDefinitions)) {
    // The storage version needs no conversion webhook.
    const served = spec.versions.filter((each) => each.served);
    const version = (served.find((each) => each.storage) ?? served[0])?.name;
    const plural = status?.acceptedNames?.plural;
    if (version && plural) resources.push({ group: spec.group, version, plural });
  }
  for (const resource of resources)
    for await (const object of listAllPages(client, resource))
      for (const [digest] of JSON.stringify(object).matchAll(/(?<=@)sha\d+:[0-9a-f]{64,}/g))
        digests.add(digest);
  return digests;
}
