/**
 * CronJobZone: stores this host's time zone as the cluster's when the first CronJob needs one. Upstream uses the zone
 * of the leader's host, which moves the schedules when a node in another zone takes over.
 */
import type { AdmissionPlugin } from "#apiserver/admission/admission.ts";
import { cachedSettings } from "#apiserver/registry/cached-settings.ts";
import type { ResourceRegistry } from "#apiserver/registry/registry.ts";
import { storedOf } from "#apiserver/registry/stored.ts";
import { writeSetting } from "#kube/client/cluster-settings.ts";
import type { Client } from "#kube/client/types.ts";
import { clusterSettings, commandToSet } from "#kube/contracts/cluster-settings.ts";
import { storedText } from "#kube/contracts/former-settings.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { CronJobSpec } from "#kube/kinds/types/batch-v1.d.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { hostTimeZone } from "#lib/host/time-zone.ts";

const setting = clusterSettings.cronJobTimeZone;

export function cronJobZone(registry: () => ResourceRegistry, client: () => Client): AdmissionPlugin {
  async function storeZone(warnings: string[]): Promise<void> {
    const existing = storedOf(registry().builtIn("batch", "cronjobs")).cache.list("");
    // Without a stored zone, CronJobs run in UTC, and those that already exist must not move.
    const zone = existing.some((entry) => lacksZone(entry.decode())) ? "UTC" : hostTimeZone();
    await writeSetting(client(), setting, zone).catch((error: unknown) =>
      warnings.push(
        `failed to store the cluster's time zone, so the CronJob runs in UTC: ${errorMessage(error)}; run: ${commandToSet(setting, zone)}`,
      ),
    );
  }
  return {
    name: "CronJobZone",
    validate({ resource: { kind }, subresource, object, dryRun, warnings }) {
      if (kind.group !== "batch" || kind.plural !== "cronjobs" || subresource !== "" || dryRun)
        return undefined;
      const isStored = storedText(cachedSettings(registry()) ?? {}, setting.key) !== undefined;
      return object && lacksZone(object) && !isStored ? storeZone(warnings) : undefined;
    },
  };
}

function lacksZone({ spec }: KubeObject): boolean {
  return (spec as CronJobSpec).timeZone === undefined;
}
