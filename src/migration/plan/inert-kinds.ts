/**
 * Keeps the CRDs with which users configure a replaced component, so that a repository with such objects still applies.
 * The CRDs of network policies are not among them: a policy that nothing enforces must be rejected.
 */
import type { KubeObject } from "#kube/kinds/object.ts";
import { specOf } from "#ops/undo/plan/data-graph.ts";
import { crdType, definedType } from "#ops/undo/plan/identity.ts";
import type { Draft } from "./draft.ts";

const useHelm = 'run "helm upgrade" instead';
const usePool = 'run "trivet enable loadbalancer FIRST-LAST" instead';
const remedies = new Map([
  ["HelmChart.helm.cattle.io", useHelm],
  ["HelmChartConfig.helm.cattle.io", useHelm],
  ["IPAddressPool.metallb.io", usePool],
  ["L2Advertisement.metallb.io", usePool],
]);

export function isInertCrd(object: KubeObject): boolean {
  return remedies.has(definedType(object) ?? "");
}

/** kubectl, Flux and Argo CD show the warning of a deprecated version on every write. */
export function markInertKinds(draft: Draft): void {
  for (const { object, past, notes } of draft.copies(crdType).filter((each) => isInertCrd(each.object))) {
    const remedy = remedies.get(definedType(object)!)!;
    for (const crd of [object, past]) {
      const spec = specOf<{ conversion: unknown; versions: object[] }>(crd);
      spec.conversion = { strategy: "None" };
      for (const version of spec.versions ?? [])
        Object.assign(version, {
          deprecated: true,
          deprecationWarning: `Trivet does not act on this object: ${remedy}`,
        });
    }
    notes.push(`accepts objects, but they have no effect: ${remedy}`);
  }
}
