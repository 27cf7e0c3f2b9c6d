/** Runs the readiness checks of enabled add-ons. */
import { StatusError } from "#lib/base/errors.ts";
import type { ApiClient } from "#kube/client/types.ts";
import { isReadyTrivetNode } from "#ops/status/trivet-nodes.ts";
import type { ListedAddon } from "#ops/admin-client/addons.ts";
import { type AddonName, isBuiltInAddon } from "#kube/contracts/addons.ts";
import * as resources from "#kube/kinds/resources.ts";
import { fault } from "./check.ts";
import type { AddonCheck, Cluster, Finding } from "./check.ts";

export interface Blocker extends Finding {
  addon: string;
}

export interface AddonChecks {
  /** Creates the add-on's check, if it has one. */
  addonCheck(name: AddonName): Promise<AddonCheck | undefined>;
}

/** Returns a function that checks the enabled add-ons among `names`. Its argument is the local node's list. */
export function createBlockerFinder(
  context: AddonChecks,
  client: ApiClient,
  names: readonly string[],
): (addons: readonly ListedAddon[]) => Promise<Blocker[]> {
  const checks = new Map<string, Promise<AddonCheck | undefined>>(
    names.filter(isBuiltInAddon).map((name) => [name, context.addonCheck(name)]),
  );
  return async (addons) => {
    const { items } = await client.list(resources.nodes);
    const cluster: Cluster = {
      client,
      nodes: items.filter(isReadyTrivetNode),
      isEnabled: (name) => addons.some((each) => each.name === name && each.enabled),
    };
    const blockers: Blocker[] = [];
    for (const { name, error } of addons.filter((each) => each.enabled && names.includes(each.name))) {
      const check = await checks.get(name);
      const findings = error ? [fault(error)] : await findingsOf(check, cluster);
      blockers.push(...findings.map((each) => ({ addon: name, ...each })));
    }
    return blockers;
  };
}

/** A server error may pass, and must not hide which add-on it concerns. */
async function findingsOf(check: AddonCheck | undefined, cluster: Cluster): Promise<Finding[]> {
  try {
    return (await check?.(cluster)) ?? [];
  } catch (error) {
    if (!(error instanceof StatusError) || error.code < 500) throw error;
    return [{ cause: `a request of its check failed: ${error.message}`, kind: "starting" }];
  }
}
