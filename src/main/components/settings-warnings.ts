/**
 * Finds settings that do not have the effect that their author expects. kubectl prints the warnings when the object is
 * written, and `trivet status` repeats them. Each parser is loaded only if its ConfigMap exists.
 */
import { ingressMetadata } from "#ingress/names.ts";
import type { AdmissionPlugin, AdmissionRequest } from "#apiserver/admission/admission.ts";
import { objectKey } from "#apiserver/registry/registry.ts";
import type { ResourceRegistry } from "#apiserver/registry/registry.ts";
import { storedOf } from "#apiserver/registry/stored.ts";
import { customDnsName, dnsSettingsName, settingsName, settingsNamespace } from "#kube/contracts/settings.ts";
import { clusterSettings, commandToSet, customDnsDisabled } from "#kube/contracts/cluster-settings.ts";
import { isTimeZone } from "#kube/kinds/time-zone.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { CronJobSpec } from "#kube/kinds/types/batch-v1.d.ts";
import { hostTimeZone } from "#lib/host/time-zone.ts";
import { noSettings, readSettings } from "#network/dns/settings.ts";

type Data = Record<string, string>;

const problemsShownMax = 10;

export class SettingsWarnings implements AdmissionPlugin {
  readonly name = "SettingsWarnings";
  readonly #registry: () => ResourceRegistry;
  readonly #clusterDomain: string;

  constructor(registry: () => ResourceRegistry, clusterDomain: string) {
    this.#registry = registry;
    this.#clusterDomain = clusterDomain;
  }

  validate({
    resource: { kind },
    subresource,
    namespace,
    name,
    object,
    warnings,
  }: AdmissionRequest): Promise<void> | undefined {
    if (object === undefined || subresource !== "") return undefined;
    if (kind.group === "batch" && kind.plural === "cronjobs")
      warnings.push(...this.#ofCronJobs([object].values()));
    if (kind.group !== "" || kind.plural !== "configmaps" || namespace !== settingsNamespace)
      return undefined;
    return this.#ofConfigMap(name, object["data"] as Data | undefined).then(
      (found) => void warnings.push(...found),
    );
  }

  /** Omits kube-dns, whose blocklists can take a second to parse. Its problems are also events. */
  async ofCluster(): Promise<string[]> {
    const cronJobs = storedOf(this.#registry().builtIn("batch", "cronjobs")).cache.list("");
    const warnings = this.#ofCronJobs(cronJobs.values().map((entry) => entry.decode()));
    for (const name of [customDnsName, ingressMetadata.name, settingsName])
      warnings.push(...(await this.#ofConfigMap(name, this.#dataOf(name))));
    return warnings;
  }

  #ofCronJobs(cronJobs: IteratorObject<KubeObject>): string[] {
    if (this.#dataOf(settingsName)?.[clusterSettings.cronJobTimeZone.key] !== undefined) return [];
    if (cronJobs.every(({ spec }) => (spec as CronJobSpec).timeZone !== undefined)) return [];
    const zone = hostTimeZone();
    if (zone === "UTC") return [];
    return [
      `CronJobs without spec.timeZone run in UTC, not in this host's ${zone}; to choose their zone, run: ${commandToSet(clusterSettings.cronJobTimeZone, zone)}`,
    ];
  }

  async #ofConfigMap(name: string, data: Data | undefined): Promise<string[]> {
    const problems = data === undefined ? [] : await this.#problemsOf(name, data);
    const hidden = problems.splice(problemsShownMax).length;
    if (hidden > 0) problems.push(`further problems: ${hidden}`);
    return problems.map(
      (each) => `ConfigMap ${settingsNamespace}/${name}: ${each.replaceAll(/[^ -~]/g, "?")}`,
    );
  }

  async #problemsOf(name: string, data: Data): Promise<string[]> {
    switch (name) {
      case dnsSettingsName:
        return readSettings(data, noSettings, this.#clusterDomain).problems;
      case customDnsName: {
        if (this.#dataOf(settingsName)?.[clusterSettings.customDns.key] !== "on") return [customDnsDisabled];
        const { readCustomConfig } = await import("#network/dns/custom/server-blocks.ts");
        return readCustomConfig(data, this.#clusterDomain).problems;
      }
      case ingressMetadata.name:
        return (await import("#ingress/plan/settings.ts")).settingsProblems(data);
      case settingsName: {
        const zone = data[clusterSettings.cronJobTimeZone.key];
        if (zone === undefined || isTimeZone(zone)) return [];
        return [`${clusterSettings.cronJobTimeZone.key}: unknown time zone "${zone}", so CronJobs use UTC`];
      }
      default:
        return [];
    }
  }

  #dataOf(name: string): Data | undefined {
    const stored = storedOf(this.#registry().builtIn("", "configmaps"));
    return stored.cache.get(objectKey(stored, settingsNamespace, name))?.decode()["data"] as Data | undefined;
  }
}
