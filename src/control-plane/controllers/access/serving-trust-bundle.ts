/**
 * Publishes the CA certificates of the API server as the only ClusterTrustBundle of its signer. The bundle is named after
 * its content, so a key rotation replaces it.
 */
import { servingBundlePrefix, servingSignerName } from "#kube/contracts/serving-trust-bundle.ts";
import { clusterTrustBundles } from "#kube/kinds/resources.ts";
import { create, digest, ignoreNotFound, on, remove, update } from "../controller.ts";
import type { Controller, Plan, View } from "../controller.ts";
import type { ClusterTrust } from "./cluster-trust.ts";

const key = "bundle";

export function servingTrustBundleController(trust: ClusterTrust): Controller {
  return {
    name: "kube-apiserver-serving-clustertrustbundle-publisher-controller",
    triggers: [on(clusterTrustBundles, ({ spec }) => (spec.signerName === servingSignerName ? [key] : []))],
    initialKeys: [key],
    subscribe: (enqueue) => trust.rotation?.onChange(() => enqueue(key)),
    writes: [clusterTrustBundles],
    plan: (view) => planBundle(view, trust.rootCa()),
  };
}

function* planBundle(view: View, trustBundle: string): Plan {
  const published = view
    .list(clusterTrustBundles)
    .filter(({ spec }) => spec.signerName === servingSignerName);
  const name = servingBundlePrefix + (yield* digest(trustBundle, "hex")).slice(0, 24);
  const spec = { signerName: servingSignerName, trustBundle };
  const found = view.get(clusterTrustBundles, undefined, name);
  if (found === undefined)
    yield* create(clusterTrustBundles, {
      apiVersion: "certificates.k8s.io/v1",
      kind: "ClusterTrustBundle",
      metadata: { name },
      spec,
    });
  else if (found.spec.trustBundle !== trustBundle) yield* update(clusterTrustBundles, { ...found, spec });
  // The others are deleted last, so that pods always find a bundle.
  for (const other of published.filter(({ metadata }) => metadata.name !== name))
    if (!other.metadata.deletionTimestamp) yield* ignoreNotFound(remove(clusterTrustBundles, other));
    // Pods still read a bundle that a finalizer keeps.
    else if (other.spec.trustBundle !== trustBundle)
      yield* ignoreNotFound(update(clusterTrustBundles, { ...other, spec }));
}
