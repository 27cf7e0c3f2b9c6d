/** Finds settings that do not have the effect that their author expects, for `trivet status` and for CronJob writes. */
import type { AdmissionPlugin, AdmissionRequest } from "#apiserver/admission/admission.ts";
import { describeProblems } from "#apiserver/admission/trivet-config-maps.ts";
import type { RuleLoaders } from "#apiserver/admission/trivet-config-maps.ts";
import { cachedSettings } from "#apiserver/registry/cached-settings.ts";
import type { ResourceRegistry } from "#apiserver/registry/registry.ts";
import { cachedObject, storedOf } from "#apiserver/registry/stored.ts";
import { clusterSettings, commandToSet, protections } from "#kube/contracts/cluster-settings.ts";
import { dnsSettingsName, settingsNamespace } from "#kube/contracts/settings.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { CronJobSpec } from "#kube/kinds/types/batch-v1.d.ts";
import { hostTimeZone } from "#lib/host/time-zone.ts";
import { readLastSetting } from "#ops/undo/journal/last-setting.ts";

export class SettingsWarnings implements AdmissionPlugin {
  readonly name = "SettingsWarnings";
  readonly #registry: () => ResourceRegistry;

  constructor(registry: () => ResourceRegistry) {
    this.#registry = registry;
  }

  validate({ resource: { kind }, subresource, object, warnings }: AdmissionRequest): void {
    if (object !== undefined && subresource === "" && kind.group === "batch" && kind.plural === "cronjobs")
      warnings.push(...this.#ofCronJobs([object].values()));
  }

  /** Omits kube-dns, whose blocklists can take a second to parse. Its problems are also events. */
  async ofCluster(loaders: RuleLoaders, journalDirectory: string): Promise<string[]> {
    const cronJobs = storedOf(this.#registry().builtIn("batch", "cronjobs")).cache.list("");
    const warnings = this.#ofCronJobs(cronJobs.values().map((entry) => entry.decode()));
    for (const [name, load] of loaders) {
      const map = cachedObject(this.#registry(), "", "configmaps", settingsNamespace, name);
      if (map && name !== dnsSettingsName) warnings.push(...describeProblems(map, await load()));
    }
    return [...warnings, ...(await this.#ofLostSettings(journalDirectory))];
  }

  /** Earlier releases let the ConfigMap be deleted. The undo journal remembers whether this cluster had one. */
  async #ofLostSettings(journalDirectory: string): Promise<string[]> {
    const isLoaded = storedOf(this.#registry().builtIn("", "configmaps")).cache.size > 0;
    const missing = protections.filter(({ key }) => cachedSettings(this.#registry())?.[key] === undefined);
    if (!isLoaded || !missing.includes(clusterSettings.undoHistory)) return [];
    // The recorder reports a failing disk, which must not fail the status too.
    const last = await readLastSetting(journalDirectory).catch(() => undefined);
    if (last === undefined || last === "off") return [];
    return missing.map((each) => {
      const value = each === clusterSettings.undoHistory ? last : each.safe!;
      return `the setting ${each.key} is missing; to restore it, run: ${commandToSet(each, value)}`;
    });
  }

  #ofCronJobs(cronJobs: IteratorObject<KubeObject>): string[] {
    if (cachedSettings(this.#registry())?.[clusterSettings.cronJobTimeZone.key] !== undefined) return [];
    if (cronJobs.every(({ spec }) => (spec as CronJobSpec).timeZone !== undefined)) return [];
    const zone = hostTimeZone();
    if (zone === "UTC") return [];
    return [
      `CronJobs without spec.timeZone run in UTC, not in this host's ${zone}; to choose their zone, run: ${commandToSet(clusterSettings.cronJobTimeZone, zone)}`,
    ];
  }
}
