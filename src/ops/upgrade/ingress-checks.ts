/** Names the Ingresses and Gateway API objects that this release's guards affect. */
import { ignoreReasons } from "#lib/base/errors.ts";
import type { Client } from "#kube/client/types.ts";
import { unsupportedSettings } from "#kube/contracts/gateway-settings.ts";
import { gatewayApiGroup, hostResources, shareHostsAnnotation, specOf } from "#kube/contracts/host-claims.ts";
import { holderOf, HostOwners } from "#kube/contracts/host-owners.ts";
import type { Holder } from "#kube/contracts/host-owners.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { namespaces } from "#kube/kinds/resources.ts";
import type { Findings } from "./steps.ts";

const controllerName = "trivet.dev/ingress";

/** `client` must be able to list objects in all namespaces. Rejects if a read fails. */
export async function checkIngress(client: Client): Promise<Findings> {
  const list = async (group: string, plural: string): Promise<KubeObject[]> =>
    (await client.list({ group, version: "v1", plural }).catch(ignoreReasons("NotFound")))?.items ?? [];
  const holders: Holder[] = [];
  for (const { group, plural, kind } of hostResources)
    for (const object of await list(group, plural)) holders.push(holderOf(kind, object));
  const classes = (await list(gatewayApiGroup, "gatewayclasses"))
    .filter((each) => specOf(each)["controllerName"] === controllerName)
    .map(({ metadata }): unknown => metadata.name);
  const gateways = (await list(gatewayApiGroup, "gateways")).filter((each) =>
    classes.includes(specOf(each)["gatewayClassName"]),
  );
  const policies = classes.length > 0 ? await list(gatewayApiGroup, "backendtlspolicies") : [];
  const unsupported = [...settingsOf("Gateway", gateways), ...settingsOf("BackendTLSPolicy", policies)];
  const guests = guestsAmong(holders, (await client.list(namespaces)).items);
  const findings: Findings = { risks: [], notes: [] };
  if (unsupported.length > 0)
    findings.risks.push(
      `objects with fields that the ingress add-on does not support will no longer be served: ${unsupported.join(", ")}; remove the fields`,
    );
  if (guests.length > 0)
    findings.notes.push(
      `these objects use another namespace's hostname, and keep working: ${guests.join(", ")}; review them. To add paths, their authors will need rights in that namespace, or its annotation ${shareHostsAnnotation}`,
    );
  if (classes.length > 0 && holders.length > 0)
    findings.notes.push(
      "the ingress proxy will normalize the paths that it routes by, and reject ambiguous paths and Gateway API objects with unknown fields",
    );
  return findings;
}

function settingsOf(kind: string, objects: readonly KubeObject[]): string[] {
  return objects.flatMap(({ metadata: { namespace, name }, spec }) =>
    unsupportedSettings(spec).map((path) => `${kind} ${namespace}/${name} (${path})`),
  );
}

function guestsAmong(holders: readonly Holder[], all: readonly KubeObject[]): string[] {
  const owners = new HostOwners(holders, new Map());
  const labelsByName = new Map(all.map(({ metadata }) => [metadata.name, metadata.labels]));
  return holders.flatMap(({ kind, namespace, hostnames, object }) => {
    const labels = labelsByName.get(namespace) ?? {};
    const [hostname] = owners.conflicts({ kind, namespace, labels }, hostnames).values();
    return hostname === undefined ? [] : `${kind} ${namespace}/${object.metadata.name} (${hostname})`;
  });
}
