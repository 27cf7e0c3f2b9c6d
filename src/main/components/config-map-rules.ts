/** Lists the ConfigMaps that Trivet reads, with their rules. Each parser is loaded only if its ConfigMap exists. */
import { addonsRules } from "#addons/manager/state.ts";
import type { RuleLoaders } from "#apiserver/admission/trivet-config-maps.ts";
import type { ResourceRegistry } from "#apiserver/registry/registry.ts";
import { storedOf } from "#apiserver/registry/stored.ts";
import { mayRunPreviousRelease } from "#kube/contracts/rollback.ts";
import { settingsRules } from "#kube/contracts/cluster-settings.ts";
import type { ConfigMapRules } from "#kube/contracts/config-key.ts";
import { addonsName, customDnsName, dnsSettingsName, settingsName } from "#kube/contracts/settings.ts";
import { catalogueName, catalogueRules } from "#kube/contracts/shared-images.ts";
import { dnsRules } from "#network/dns/settings.ts";

export function configMapRules(registry: () => ResourceRegistry, clusterDomain: string): RuleLoaders {
  const isUpgrading = (): boolean =>
    storedOf(registry().builtIn("", "nodes"))
      .cache.list("")
      .some((entry) => mayRunPreviousRelease(entry.decode()));
  return new Map([
    [settingsName, async () => settingsRules(isUpgrading)],
    [addonsName, async () => addonsRules],
    [catalogueName, async () => catalogueRules],
    [dnsSettingsName, async () => dnsRules(clusterDomain)],
    [customDnsName, () => customDnsRules(clusterDomain)],
    ["trivet-ingress", async () => (await import("#ingress/plan/settings.ts")).settingsRules],
    ["trivet-ingress-acme", async () => (await import("#ingress/acme/ledger.ts")).ledgerRules],
    ["trivet-ingress-hostnames", async () => (await import("#ingress/control/seniority-record.ts")).rules],
    ["trivet-rebalance", async () => (await import("#control-plane/resilience/outages.ts")).stateRules],
    ["trivet-registry", async () => (await import("#addons/registry/placement.ts")).placementRules],
  ]);
}

/** The format belongs to CoreDNS, so a directive that Trivet cannot apply is not an error. */
async function customDnsRules(clusterDomain: string): Promise<ConfigMapRules> {
  const { readCustomConfig } = await import("#network/dns/custom/server-blocks.ts");
  return {
    errorsOf: () => [],
    warningsOf: (data) => readCustomConfig(data, clusterDomain).problems,
    isUserOwned: true,
  };
}
