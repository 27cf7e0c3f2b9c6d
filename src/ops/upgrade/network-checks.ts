/** Finds what this release's network guards would affect in a cluster of the previous release. */
import { networkInterfaces } from "node:os";

import { readSetting } from "#kube/client/cluster-settings.ts";
import type { Client } from "#kube/client/types.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { mayResolveOutside, restrictsEgress } from "#kube/contracts/dns-egress.ts";
import { isReservedLocalName, tableOf } from "#kube/contracts/mdns.ts";
import { settingsName, settingsNamespace } from "#kube/contracts/settings.ts";
import { familiesIn, nthAddressInCidr, splitCidrs } from "#kube/kinds/ip-families.ts";
import { subnetContains } from "#kube/kinds/ip-ranges.ts";
import * as resources from "#kube/kinds/resources.ts";
import { listAnsweredFlows } from "#network/kernel/flows.ts";
import { namesOf, workloadsOf } from "./changed-defaults.ts";
import type { Findings } from "./steps.ts";

interface NetworkSettings {
  clusterCidr: string;
  serviceCidr: string;
  cni?: string | undefined;
}

interface HostTraffic {
  ownAddresses: readonly string[];
  flows: readonly { source: string; destination: string }[];
}

const clientsShownMax = 10;

/** Routed clients are found in this node's conntrack table, so an idle one is missed. */
export async function checkNetwork(
  client: Client,
  settings: NetworkSettings,
  traffic = readTraffic(settings),
): Promise<Findings> {
  const findings: Findings = { risks: [], notes: [] };
  const report = (list: string[], effect: string, names: readonly string[], remedy: string): void => {
    if (names.length > 0) list.push(`${effect}: ${[...new Set(names)].join(", ")}; ${remedy}`);
  };
  const { directRouting } = clusterSettings;
  const admitted = (await readSetting(client, directRouting))?.split(",") ?? [];
  const patch = JSON.stringify({ data: { [directRouting.key]: "CIDR" } });
  const admit = `to admit a network, run: trivet kubectl patch configmap ${settingsName} -n ${settingsNamespace} -p '${patch}'`;
  const unrouted = "other machines will reach only published ports, and no longer pod IPs or cluster IPs";
  const routed = routedClients(traffic, settings, admitted).slice(0, clientsShownMax);
  report(findings.risks, unrouted, routed, admit);
  if (routed.length === 0 && admitted.length === 0) findings.notes.push(`${unrouted}; ${admit}`);

  report(
    findings.risks,
    "pods whose NetworkPolicies allow no DNS will resolve only cluster names",
    settings.cni === "none" ? [] : workloadsOf(await podsWithoutDns(client, settings)),
    "add an egress rule for port 53, or accept that with --force",
  );
  const services = (await client.list(resources.services)).items;
  report(
    findings.notes,
    "existing external IPs stay, but new ones and new ports will need a cluster-wide permission",
    namesOf(
      "Service",
      services.filter(({ spec }) => spec?.externalIPs?.length),
    ),
    "remove the addresses that you have not approved",
  );
  const localNames = services.flatMap((each) => tableOf(each).names.map(({ name }) => name));
  report(
    findings.notes,
    "mDNS will not publish reserved names",
    localNames.filter(isReservedLocalName),
    "rename them",
  );
  return findings;
}

function routedClients(
  { ownAddresses, flows }: HostTraffic,
  { clusterCidr, serviceCidr, cni }: NetworkSettings,
  admitted: readonly string[],
): string[] {
  const isIn = (ranges: readonly string[], address: string): boolean =>
    ranges.some((each) => subnetContains(each, address));
  // Another plugin's pods can have any address.
  if (cni === "none") return [];
  const ranges = [...splitCidrs(clusterCidr), ...splitCidrs(serviceCidr)];
  const sources = new Set(
    flows.filter(({ destination }) => isIn(ranges, destination)).map(({ source }) => source),
  );
  return [...sources].filter((each) => !ownAddresses.includes(each) && !isIn([...ranges, ...admitted], each));
}

async function podsWithoutDns(
  client: Client,
  { clusterCidr, serviceCidr }: NetworkSettings,
): Promise<resources.Pod[]> {
  const policies = (await client.list(resources.networkPolicies)).items.filter(restrictsEgress);
  if (policies.length === 0) return [];
  const byNamespace = Map.groupBy(policies, ({ metadata }) => metadata.namespace);
  const dns = {
    addresses: [nthAddressInCidr(serviceCidr, 10), nthAddressInCidr(clusterCidr, 1)],
    namespaceLabels: (await client.get(resources.namespaces, undefined, "kube-system")).metadata.labels,
  };
  return (await client.list(resources.pods)).items.filter(
    ({ metadata, spec }) =>
      !spec.hostNetwork &&
      !mayResolveOutside(metadata.labels, byNamespace.get(metadata.namespace) ?? [], dns),
  );
}

function readTraffic({ clusterCidr }: NetworkSettings): HostTraffic {
  return {
    ownAddresses: Object.values(networkInterfaces()).flatMap((each = []) =>
      each.map(({ address }) => address),
    ),
    flows: familiesIn(clusterCidr).flatMap((family) =>
      (["tcp", "udp"] as const).flatMap((protocol) => listAnsweredFlows(family, protocol)),
    ),
  };
}
