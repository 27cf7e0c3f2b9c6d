/** Translates the source's CoreDNS configuration into the ConfigMaps of Trivet's DNS. */
import { customDnsName, dnsSettingsName, settingsNamespace } from "#kube/contracts/settings.ts";
import { familyOf } from "#kube/kinds/ip-families.ts";
import { parseIp } from "#kube/kinds/ip.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Node, ServiceSpec } from "#kube/kinds/types/core-v1.d.ts";
import { getOwn } from "#lib/base/json.ts";
import { readCustomConfig } from "#network/dns/custom/server-blocks.ts";
import { specOf } from "#ops/undo/plan/data-graph.ts";
import { readCorefile } from "./corefile.ts";
import type { Draft } from "./draft.ts";
import { dataOf, internalAddressesOf } from "./inventory.ts";
import type { Inventory } from "./inventory.ts";

export function translateDns(draft: Draft): void {
  const [main, custom] = ["coredns", customDnsName].map((name) =>
    draft.source.get("ConfigMap", "kube-system", name),
  );
  if (custom !== undefined) copyCustomConfig(draft, custom);
  checkDnsAddress(draft);
  translateCorefile(draft, main);
}

function copyCustomConfig(draft: Draft, custom: KubeObject): void {
  // Its labels and annotations tell Helm and kubectl who manages it.
  draft.addSettings(custom.metadata, dataOf(custom), [custom]);
  if (draft.copyOf(custom))
    draft.plan.leftBehind = draft.plan.leftBehind.filter(
      ({ namespace, name }) => namespace !== settingsNamespace || name !== customDnsName,
    );
  const { problems } = readCustomConfig(dataOf(custom), "cluster.local");
  if (problems.length > 0)
    draft.report(
      [custom],
      `Trivet's DNS does not apply all of this ConfigMap: ${problems.join("; ")}.`,
      'Remove these parts, or run CoreDNS as a workload and "forward" their zones to it.',
    );
}

function translateCorefile(draft: Draft, main: KubeObject | undefined): void {
  const origins = main === undefined ? [] : [main];
  const { forwarders, hosts, untranslated } = readCorefile(dataOf(main)["Corefile"] ?? "");
  if (untranslated.length > 0)
    draft.report(
      origins,
      `These CoreDNS directives are not translated: ${untranslated.join("; ")}.`,
      'Add "hosts" or "aliases" to the ConfigMap kube-system/kube-dns, or run CoreDNS as a workload and list it in "stubDomains".',
    );
  hosts.push(...nodeHosts(draft, dataOf(main)["NodeHosts"] ?? ""));
  const { ".": upstream, ...stubDomains } = Object.fromEntries(forwarders);
  const data = {
    ...(upstream && { upstreamNameservers: JSON.stringify(upstream) }),
    ...(Object.keys(stubDomains).length > 0 && { stubDomains: JSON.stringify(stubDomains) }),
    ...(hosts.length > 0 && { hosts: `${hosts.join("\n")}\n` }),
  };
  draft.addSettings({ namespace: settingsNamespace, name: dnsSettingsName }, data, origins);
}

/** k3s resolves the names of its nodes. Each name gets the address of the node that takes its place. */
function nodeHosts({ plan, target }: Draft, text: string): string[] {
  return [...text.matchAll(/^\s*([\da-f.:]+)\s+([^#\n]+)/gim)].flatMap(([, old = "", words = ""]) => {
    const names = words.trim();
    const node = target.get("Node", undefined, getOwn(plan.nodeNames, names)) as Node | undefined;
    const own = node && internalAddressesOf(node);
    const address = (own ?? [old]).find((each) => familyOf(each) === familyOf(old));
    return address !== undefined && parseIp(address) ? `${address} ${names}` : [];
  });
}

function checkDnsAddress(draft: Draft): void {
  const [old, current = "10.43.0.10"] = [dnsAddressOf(draft.source), dnsAddressOf(draft.target)];
  if (old === undefined || old === current) return;
  draft.report(
    draft.objectsContaining(old),
    `These objects contain ${old}, the address of the source's DNS.`,
    `Replace it with ${current}.`,
  );
}

function dnsAddressOf(cluster: Inventory): string | undefined {
  const service = cluster.get("Service", "kube-system", "kube-dns");
  return service && specOf<ServiceSpec>(service).clusterIP;
}
