/** Compares the desired backup settings with the cluster's policy and applies them, for `backups schedule` and `up`. */
import { resolve } from "node:path";
import { isDeepStrictEqual } from "node:util";
import * as v from "valibot";
import { waitUntil } from "#lib/async/wait.ts";
import { readSetting, writeSetting } from "#kube/client/cluster-settings.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { routeName } from "./addresses.ts";
import { probeDestination } from "./destination.ts";
import { refuseExposure } from "./exposure.ts";
import type { PolicyResponse } from "./route.ts";
import type { BackupSettings } from "./settings.ts";
import { policyChanges, resolvePolicy } from "./settings.ts";
import { readIdentity } from "#cluster/state/identity.ts";
import { callManagement, explainUnknownRoute, queryManagement } from "#ops/admin-client/management-client.ts";
import { requireControlPlane, withAdminClient } from "#ops/admin-client/node-access.ts";
import { backupStatusSchema } from "#ops/status/node-status.ts";
import { activePolicySchema } from "./state.ts";

const policyResponse = v.object({ policy: activePolicySchema, status: v.optional(backupStatusSchema) });

export interface BackupPlan {
  /** One line per change. Empty if the policy is up to date. */
  changes: string[];
  /** Probes the destination first, and changes nothing if it is not usable. */
  apply(): Promise<void>;
}

/** `remedy` tells how to give a passphrase or do without one, in the terms of the calling command. */
export async function planBackups(
  dataDir: string,
  settings: BackupSettings,
  remedy?: string,
): Promise<BackupPlan> {
  const current = (await readPolicy(dataDir)).policy;
  const desired = resolvePolicy(settings, current);
  const changes = policyChanges(current, desired, dataDir);
  const usesDestination =
    desired.schedule !== "off" || !isDeepStrictEqual(desired.destination, current.destination);
  if (changes.length > 0 && usesDestination) refuseExposure(desired, dataDir, remedy);
  const { dailyBackups } = clusterSettings;
  const endsDaily =
    settings.schedule?.trim() === "off" &&
    !settings.keepsDaily &&
    (await withAdminClient(dataDir, (client) => readSetting(client, dailyBackups)));
  return {
    changes: endsDaily ? [...changes, "daily backups: on -> off"] : changes,
    async apply() {
      if (endsDaily) await withAdminClient(dataDir, (client) => writeSetting(client, dailyBackups, false));
      if (changes.length === 0) return;
      if (usesDestination) await probeDestination(desired.destination, dataDir);
      await callManagement(dataDir, "PUT", routeName, desired);
    },
  };
}

export async function readPolicy(dataDir: string): Promise<PolicyResponse> {
  requireControlPlane(dataDir);
  if (readIdentity(dataDir)?.settings.datastore !== undefined)
    throw new Error('the datastore is an external etcd: back it up with "etcdctl snapshot save"');
  return queryManagement(policyResponse, dataDir, "GET", routeName).catch(explainUnknownRoute);
}

/** Makes a relative directory from the command line absolute. Anything that looks like a URL is left unchanged. */
export function resolveLocationArg(location: string | undefined): string | undefined {
  return location === undefined || /^$|^[^/]*:/.test(location) ? location : resolve(location);
}

/** Returns the name of the first backup of the current schedule, or undefined if it takes more than a minute. */
export function waitForFirstBackup(dataDir: string): Promise<string | undefined> {
  const check = async () => {
    const { policy, status } = await readPolicy(dataDir);
    const [problem] = status?.problems ?? [];
    if (problem !== undefined) throw new Error(`the schedule is set, but ${problem}`);
    return status?.last !== undefined && Date.parse(status.last.time) >= policy.sinceMs && status.last.name;
  };
  return waitUntil(check, { timeoutMs: 60_000, intervalMs: 200 });
}
