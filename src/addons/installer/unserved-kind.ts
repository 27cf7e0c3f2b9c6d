/** Tells the user what to do about a manifest whose kind the API does not serve. */
import type { DynamicClient } from "#addons/manager/custom/dynamic-client.ts";
import { groupVersionOf } from "#addons/manager/custom/manifest.ts";
import { allKinds } from "#kube/kinds/all.ts";
import type { KubeObject } from "#kube/kinds/object.ts";

const adviceByGroup = new Map([
  [
    "helm.cattle.io",
    'install the chart with "custom-addons" or "trivet enable CHART", and remove the object',
  ],
  ["k3s.cattle.io", "only k3s has this kind, so remove the object"],
  ["gateway.networking.k8s.io", 'run "trivet enable ingress", or install the CRD'],
  ["devices.trivet.dev", 'run "trivet enable devices"'],
]);

export async function explainUnservedKind(api: DynamicClient, object: KubeObject): Promise<string> {
  return `the cluster does not serve this kind in ${object.apiVersion}: ${await adviceFor(api, object)}`;
}

async function adviceFor(api: DynamicClient, { apiVersion, kind = "" }: KubeObject): Promise<string> {
  const { group } = groupVersionOf(apiVersion);
  // Only a built-in group can lack a dot.
  const isBuiltIn = !group.includes(".") || allKinds.some((each) => each.group === group);
  for (const other of await api.apiVersions()) {
    const otherGroup = groupVersionOf(other).group;
    if (isBuiltIn ? !allKinds.some((each) => each.group === otherGroup) : otherGroup !== group) continue;
    const served = (await api.resourcesOf(other)).find(
      (each) => each.kind.toLowerCase() === kind.toLowerCase(),
    );
    if (served !== undefined) return `convert the object to ${served.kind} in ${other}`;
  }
  if (isBuiltIn) return "the kind is misspelled, or Kubernetes has removed it";
  return adviceByGroup.get(group) ?? "install its CRD, or the add-on that has it";
}
