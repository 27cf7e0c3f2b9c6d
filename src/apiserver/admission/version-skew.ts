/**
 * Protects a cluster that mixes releases. It refuses the APIs in `skewed-apis.ts` until every node understands them, and
 * warns about pod fields that the oldest supported Kubernetes version ignores or drops.
 */
import { nodePredates } from "#kube/contracts/node-capability.ts";
import { describeSkewedApi, skewedApisIn } from "#kube/contracts/skewed-apis.ts";
import type { SkewedApi } from "#kube/contracts/skewed-apis.ts";
import type { Node, PodSpec } from "#kube/kinds/types/core-v1.d.ts";
import { firstReleaseWith } from "#lib/base/old-releases.ts";
import { kubernetesMin, parseKubeletVersion } from "#lib/base/version.ts";
import { skewedPodFields } from "#kube/kinds/core/skewed-pod-fields.ts";
import { controllersGroup } from "#apiserver/auth/own-identities.ts";
import { CacheIndex } from "#apiserver/registry/cache/cache-index.ts";
import type { ResourceRegistry } from "#apiserver/registry/registry.ts";
import { storedOf } from "#apiserver/registry/stored.ts";
import type { AdmissionPlugin, AdmissionRequest } from "./admission.ts";
import { dropEmptyPodResources } from "./old-releases.ts";
import { isNewPod } from "./pod-defaults.ts";
import { findPodTemplate } from "./pod-template.ts";
import { rejection } from "./rejection.ts";

const feature = "kubernetes137";
const maxNodesShown = 5;

export function versionSkew(registry: ResourceRegistry): AdmissionPlugin {
  const nodes = () => storedOf(registry.builtIn("", "nodes")).cache;
  const nodeVersions = new CacheIndex(nodes, (entry) => minorVersionsOf(entry.decode()));
  const missingFeatures = new CacheIndex(nodes, (entry) =>
    nodePredates(entry.decode(), feature) ? [feature] : [],
  );
  function explain(api: SkewedApi): string {
    const names = nodes()
      .list("")
      .flatMap((entry) => (nodePredates(entry.decode(), feature) ? entry.name : []));
    const more = names.length > maxNodesShown ? ` and ${names.length - maxNodesShown} more` : "";
    return `${describeSkewedApi(api)} needs Trivet ${firstReleaseWith(feature)} or later on every node: first upgrade ${names.slice(0, maxNodesShown).join(", ")}${more}`;
  }
  return {
    name: "VersionSkew",
    admit: (request) => dropEmptyPodResources(registry, request),
    validate(request) {
      for (const api of newlyUsedApis(request)) {
        if (!missingFeatures.has(feature)) break;
        if (!api.isOptional) throw rejection(request, explain(api));
        request.warnings.push(explain(api));
      }
      for (const field of skewedFieldsOf(request))
        if (nodeVersions.has(kubernetesMin))
          request.warnings.push(
            `${field}: nodes running Kubernetes ${kubernetesMin} ignore or drop this field; upgrade all nodes first`,
          );
    },
  };
}

/** What a stored object already uses stays allowed, so that it can be changed and deleted after a forced downgrade. */
function newlyUsedApis({
  resource: { kind },
  subresource,
  object,
  old,
  user,
}: AdmissionRequest): SkewedApi[] {
  if (object === undefined || subresource !== "") return [];
  // A node requests certificates only for pods that exist, and these need their renewals.
  if (kind.plural === "podcertificaterequests" && user.groups.includes("system:nodes")) return [];
  // The owner's template was admitted. One node that reports an earlier release must not stop the replacement of pods.
  if (
    user.groups.includes(controllersGroup) &&
    object.metadata.ownerReferences?.some((each) => each.controller)
  )
    return [];
  return skewedApisIn(kind, object).filter(
    (api) => old === undefined || !skewedApisIn(kind, old).includes(api),
  );
}

function skewedFieldsOf(request: AdmissionRequest): string[] {
  if (isNewPod(request)) return skewedPodFields(request.object?.["spec"] as PodSpec, "spec");
  const template = findPodTemplate(request);
  return template === undefined ? [] : skewedPodFields(template.spec, `${template.path}.spec`);
}

/** Returns the node's Kubernetes minor version, or an empty list if the node does not run Trivet. */
function minorVersionsOf({ status }: Node): string[] {
  const release = parseKubeletVersion(status?.nodeInfo?.kubeletVersion);
  return release === undefined ? [] : [release.level];
}
