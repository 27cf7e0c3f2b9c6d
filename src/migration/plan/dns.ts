/** Translates the source's CoreDNS configuration into the ConfigMap of Trivet's DNS. */
import { dnsSettingsName, dnsSettingsNamespace } from "#kube/contracts/settings.ts";
import type { ServiceSpec } from "#kube/kinds/types/core-v1.d.ts";
import { specOf } from "#ops/undo/plan/data-graph.ts";
import { readCorefile } from "./corefile.ts";
import type { Draft } from "./draft.ts";
import { dataOf } from "./inventory.ts";
import type { Inventory } from "./inventory.ts";

export function translateDns(draft: Draft): void {
  checkDnsAddress(draft);
  const [main, custom] = ["coredns", "coredns-custom"].map((name) =>
    draft.source.get("ConfigMap", "kube-system", name),
  );
  const origins = [main, custom].filter((each) => each !== undefined);
  const imported = Object.entries(dataOf(custom))
    .filter(([file]) => /\.(server|override)$/.test(file))
    .map(([file, text]) => (file.endsWith(".override") ? `. {\n${text}\n}` : text));
  const { forwarders, hosts, untranslated } = readCorefile(
    [dataOf(main)["Corefile"], ...imported].join("\n"),
  );
  if (untranslated.length > 0)
    draft.report(
      origins,
      `Trivet's DNS has no equivalent of these CoreDNS directives: ${untranslated.join("; ")}.`,
      'Add "hosts" to the ConfigMap kube-system/kube-dns, or run CoreDNS as a workload and list it in "stubDomains".',
    );
  const { ".": upstream, ...stubDomains } = Object.fromEntries(forwarders);
  const data = {
    ...(upstream && { upstreamNameservers: JSON.stringify(upstream) }),
    ...(Object.keys(stubDomains).length > 0 && { stubDomains: JSON.stringify(stubDomains) }),
    ...(hosts.length > 0 && { hosts: `${hosts.join("\n")}\n` }),
  };
  draft.addSettings({ namespace: dnsSettingsNamespace, name: dnsSettingsName }, data, origins);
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
