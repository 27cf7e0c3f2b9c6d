/**
 * Warns about pod fields that may be ignored or dropped while a node still runs the previous release's Kubernetes
 * version.
 */
import type { Node, PodSpec } from "#kube/kinds/types/core-v1.d.ts";
import { kubernetesMin, parseKubeletVersion } from "#lib/base/version.ts";
import { skewedPodFields } from "#kube/kinds/core/skewed-pod-fields.ts";
import { CacheIndex } from "#apiserver/registry/cache/cache-index.ts";
import type { ResourceRegistry } from "#apiserver/registry/registry.ts";
import { storedOf } from "#apiserver/registry/stored.ts";
import type { AdmissionPlugin, AdmissionRequest } from "./admission.ts";
import { dropEmptyPodResources } from "./old-releases.ts";
import { isNewPod } from "./pod-defaults.ts";
import { findPodTemplate } from "./pod-template.ts";

export function versionSkew(registry: ResourceRegistry): AdmissionPlugin {
  const nodeVersions = new CacheIndex(
    () => storedOf(registry.builtIn("", "nodes")).cache,
    (entry) => minorVersionsOf(entry.decode()),
  );
  return {
    name: "VersionSkew",
    admit: (request) => dropEmptyPodResources(registry, request),
    validate(request) {
      for (const field of skewedFieldsOf(request))
        if (nodeVersions.has(kubernetesMin))
          request.warnings.push(
            `${field}: nodes running Kubernetes ${kubernetesMin} ignore or drop this field; upgrade all nodes first`,
          );
    },
  };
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
