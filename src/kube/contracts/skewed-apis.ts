/**
 * Lists the kinds, fields and values that a node without the capability `kubernetes137` does not understand. Admission
 * refuses them while such a node exists, and a downgrade or rollback stops while they are in use.
 */
import { isObject } from "#lib/base/json.ts";
import { workloadResources } from "#kube/kinds/core/workload-templates.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import {
  clusterTrustBundles,
  csiDrivers,
  deviceTaintRules,
  horizontalPodAutoscalers,
  podCertificateRequests,
  storageVersionMigrations,
} from "#kube/kinds/resources.ts";
import { podSignerName } from "./pod-certificates.ts";
import { servingSignerName } from "./serving-trust-bundle.ts";

export interface SkewedApi {
  group: string;
  plural: string;
  /** The version in which to list the objects. The entry applies to every version. */
  version: string;
  /** A field path, in which `[]` stands for every item. Absent if the whole kind is new. */
  path?: string;
  /** The new values of the field. Absent if every value is new. */
  values?: readonly unknown[];
  /** Set if an earlier release can be configured to support the value. It causes only a warning. */
  isOptional?: true;
}

const podFields: readonly (Pick<SkewedApi, "values" | "isOptional"> & { path: string })[] = [
  // An earlier API server drops these sources, and an earlier kubelet cannot mount them.
  { path: "volumes[].projected.sources[].clusterTrustBundle" },
  { path: "volumes[].projected.sources[].podCertificate" },
  // An earlier API server refuses every update of the object.
  { path: "securityContext.seLinuxChangePolicy", values: ["MountOption"] },
  // An earlier kubelet rejects the pod, unless `allowedUnsafeSysctls` has the name.
  {
    path: "securityContext.sysctls[].name",
    values: ["net.ipv4.tcp_slow_start_after_idle", "net.ipv4.tcp_notsent_lowat"],
    isOptional: true,
  },
];

const podSpecs = [
  { group: "", plural: "pods", path: "spec" },
  ...workloadResources.map((each) => ({ ...each, path: `${each.path}.spec` })),
];

export const skewedApis: readonly SkewedApi[] = [
  // An earlier release keeps the stored objects of these kinds, but neither serves them nor acts on them.
  clusterTrustBundles,
  podCertificateRequests,
  deviceTaintRules,
  storageVersionMigrations,
  // An earlier leader would scale the target to zero, and never up again.
  { ...horizontalPodAutoscalers, path: "spec.minReplicas", values: [0] },
  // An earlier API server drops the field, and an earlier scheduler ignores it.
  { ...csiDrivers, path: "spec.preventPodSchedulingIfMissing", values: [true] },
  ...podSpecs.flatMap(({ group, plural, path }) =>
    podFields.map((field) => ({ group, version: "v1", plural, ...field, path: `${path}.${field.path}` })),
  ),
];

/** The leader publishes the bundles of these signers, and replaces outdated ones after the next upgrade. */
const ownSigners = [servingSignerName, podSignerName];

type GroupResource = Pick<SkewedApi, "group" | "plural">;

/** Returns the entries that an object of the resource uses. */
export function skewedApisIn({ group, plural }: GroupResource, object: KubeObject): SkewedApi[] {
  return skewedApis.filter((api) => {
    if (api.plural !== plural || api.group !== group) return false;
    if (api.path === undefined) return !isPublishedByCluster(api, object);
    return valuesAt(object, api.path).some((value) => api.values?.includes(value) ?? true);
  });
}

export function isSkewedKind({ group, plural }: GroupResource): boolean {
  return skewedApis.some((api) => api.plural === plural && api.group === group && api.path === undefined);
}

export function describeSkewedApi({ group, plural, path, values }: SkewedApi): string {
  if (path === undefined) return `${plural}.${group}`;
  return values === undefined ? path : `${path}: ${values.join(" or ")}`;
}

function isPublishedByCluster({ plural }: GroupResource, object: KubeObject): boolean {
  return (
    plural === "clustertrustbundles" && ownSigners.includes(String(valuesAt(object, "spec.signerName")[0]))
  );
}

function valuesAt(object: KubeObject, path: string): unknown[] {
  let values: unknown[] = [object];
  for (const field of path.replaceAll("[]", "").split("."))
    values = values.flatMap((owner) => (isObject(owner) ? (owner[field] ?? []) : []));
  return values;
}
