/** Builds warnings for pod specs that are valid but probably mistaken (k8s.io/kubernetes, pkg/api/pod). */
import type {
  Container,
  EnvVar,
  NodeSelectorTerm,
  PodAffinityTerm,
  PodSpec,
  ProjectedVolumeSource,
  Volume,
  VolumeProjection,
} from "#kube/kinds/types/core-v1.d.ts";
import {
  claimSpecWarnings,
  fractionalByteWarnings,
  nodeKeyWarning,
  nodeLabelWarnings,
  nodeTermWarnings,
  removedSourceWarnings,
} from "../deprecations.ts";
import { dnsLabelErrors, labelValueErrors } from "../names.ts";
import { ipWarnings } from "../strict-ip.ts";
import { containersOf } from "./pod-annotations.ts";
import { appArmorPrefix, seccompPodKey, seccompPrefix } from "./pod-annotation-keys.ts";
import { appArmorOf } from "./security-context.ts";
import { portNameWarnings, portWarnings } from "./port-warnings.ts";

const removedSources = [
  "photonPersistentDisk",
  "gitRepo",
  "scaleIO",
  "flocker",
  "storageos",
  "quobyte",
  "glusterfs",
];
const obsoleteAnnotations = {
  "scheduler.alpha.kubernetes.io/critical-pod": `non-functional in v1.16+; use the "priorityClassName" field instead`,
  "security.alpha.kubernetes.io/sysctls": `non-functional in v1.11+; use the "sysctls" field instead`,
  "security.alpha.kubernetes.io/unsafe-sysctls": `non-functional in v1.11+; use the "sysctls" field instead`,
};
const seccompWarning = `non-functional in v1.27+; use the "seccompProfile" field instead`;
const byteResources = ["memory", "ephemeral-storage"];

type Annotations = Readonly<Record<string, string>> | undefined;

/** `path` is "" for a pod, and a path such as "spec.template" for a template. */
export function podSpecWarnings(spec: PodSpec, annotations: Annotations, path: string): string[] {
  const basePath = path === "" ? "spec" : `${path}.spec`;
  const annotationsPath = `${path === "" ? "" : `${path}.`}metadata.annotations`;
  const containers = containersOf(spec, basePath);
  return [
    ...nodeLabelWarnings(Object.keys(spec.nodeSelector ?? {}), (key) => `${basePath}.nodeSelector[${key}]`),
    ...nodeAffinityWarnings(spec, `${basePath}.affinity.nodeAffinity`),
    ...spreadWarnings(spec, basePath),
    ...Object.entries(obsoleteAnnotations)
      .filter(([key]) => annotations?.[key] !== undefined)
      .map(([key, text]) => `${annotationsPath}[${key}]: ${text}`),
    ...volumeWarnings(spec.volumes ?? [], basePath),
    ...hostAliasWarnings(spec, basePath),
    ...pullSecretWarnings(spec, basePath),
    ...fractionalByteWarnings(spec.overhead, byteResources, `${basePath}.overhead`),
    ...(annotations?.[seccompPodKey] === undefined || spec.securityContext?.seccompProfile !== undefined
      ? []
      : [`${annotationsPath}[${seccompPodKey}]: ${seccompWarning}`]),
    ...containers.flatMap(({ container, fieldPath }) => [
      // For pods, `syncAppArmor` emits the AppArmor warning when it copies the annotation to the field.
      ...profileWarnings(
        container,
        annotations,
        annotationsPath,
        path === "" || appArmorOf(spec.securityContext) !== undefined,
      ),
      ...containerWarnings(container, fieldPath),
    ]),
    ...portWarnings(containers),
    ...portNameWarnings(containers),
    ...((spec.terminationGracePeriodSeconds ?? 0) < 0
      ? [
          `${basePath}.terminationGracePeriodSeconds: must be >= 0; negative values are invalid and will be treated as 1`,
        ]
      : []),
    ...affinityWarnings(spec, basePath),
    ...(spec.dnsConfig?.nameservers ?? []).flatMap((ip, index) =>
      ipWarnings(ip, `${basePath}.dnsConfig.nameservers[${index}]`),
    ),
    ...(spec.hostAliases ?? []).flatMap(({ ip }, index) =>
      ipWarnings(ip ?? "", `${basePath}.hostAliases[${index}].ip`),
    ),
  ];
}

function nodeAffinityWarnings({ affinity }: PodSpec, path: string): string[] {
  const {
    requiredDuringSchedulingIgnoredDuringExecution: required,
    preferredDuringSchedulingIgnoredDuringExecution: preferred,
  } = affinity?.nodeAffinity ?? {};
  return [
    ...(required?.nodeSelectorTerms ?? []).flatMap((term, index) =>
      nodeTermWarnings(
        term,
        `${path}.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[${index}]`,
      ),
    ),
    ...(preferred ?? []).flatMap(({ preference }, index) => {
      const basePath = `${path}.preferredDuringSchedulingIgnoredDuringExecution[${index}].preference`;
      return [...nodeTermWarnings(preference, basePath), ...labelValueWarnings(preference, basePath)];
    }),
  ];
}

function labelValueWarnings({ matchExpressions = [] }: NodeSelectorTerm, path: string): string[] {
  return matchExpressions.flatMap(({ values = [] }, index) =>
    values.flatMap((value, position) =>
      labelValueErrors(value).map(
        (text) => `${path}.matchExpressions[${index}].values[${position}]: ${value} is invalid, ${text}`,
      ),
    ),
  );
}

function spreadWarnings(spec: PodSpec, basePath: string): string[] {
  return (spec.topologySpreadConstraints ?? []).flatMap(({ topologyKey, labelSelector }, index) => {
    const path = `${basePath}.topologySpreadConstraints[${index}]`;
    return [
      ...nodeKeyWarning(topologyKey, `${path}.topologyKey`),
      ...(labelSelector === undefined
        ? [`${path}.labelSelector: a null labelSelector results in matching no pod`]
        : []),
    ];
  });
}

function pullSecretWarnings(spec: PodSpec, basePath: string): string[] {
  const names = (spec.imagePullSecrets ?? []).map(({ name = "" }) => name);
  const path = (index: number): string => `${basePath}.imagePullSecrets[${index}].name`;
  return [
    ...names.flatMap((name, index) =>
      names.indexOf(name) < index ? [`${path(index)}: duplicate name ${JSON.stringify(name)}`] : [],
    ),
    ...names.flatMap((name, index) => (name === "" ? [`${path(index)}: invalid empty name ""`] : [])),
  ];
}

/** Warns about seccomp and AppArmor annotations that should be fields. */
function profileWarnings(
  { name, securityContext }: Container,
  annotations: Annotations,
  path: string,
  hasAppArmor: boolean,
): string[] {
  const [seccomp, appArmor] = [`${seccompPrefix}${name}`, `${appArmorPrefix}${name}`];
  return [
    ...(annotations?.[seccomp] !== undefined && securityContext?.seccompProfile === undefined
      ? [`${path}[${seccomp}]: ${seccompWarning}`]
      : []),
    ...(annotations?.[appArmor] !== undefined && !hasAppArmor && appArmorOf(securityContext) === undefined
      ? [`${path}[${appArmor}]: deprecated since v1.30; use the "appArmorProfile" field instead`]
      : []),
  ];
}

/** Warns if a name that becomes part of a hostname is not a DNS label. */
export function hostnameWarnings(name: string, use = "this is used in Pod names and hostnames"): string[] {
  const errors = dnsLabelErrors(name);
  return errors.length === 0
    ? []
    : [
        `metadata.name: ${use}, which can result in surprising behavior; a DNS label is recommended: [${errors.join(" ")}]`,
      ];
}

function hostAliasWarnings(spec: PodSpec, basePath: string): string[] {
  const seen = new Set<string>();
  const warnings: string[] = [];
  for (const [index, { ip = "" }] of (spec.hostAliases ?? []).entries()) {
    if (seen.has(ip))
      warnings.push(`${basePath}.hostAliases[${index}].ip: duplicate ip ${JSON.stringify(ip)}`);
    seen.add(ip);
  }
  return warnings;
}

function volumeWarnings(volumes: readonly Volume[], basePath: string): string[] {
  const warnings: string[] = [];
  for (const [index, volume] of volumes.entries()) {
    const path = `${basePath}.volumes[${index}]`;
    const claim = volume.ephemeral?.volumeClaimTemplate;
    warnings.push(...removedSourceWarnings(volume, removedSources, path));
    if (claim !== undefined)
      warnings.push(...claimSpecWarnings(claim.spec, `${path}.ephemeral.volumeClaimTemplate.spec`));
    warnings.push(...removedSourceWarnings(volume, ["cephfs", "rbd"], path));
  }
  for (const volume of volumes) {
    const checkItems = (items: readonly { path: string }[] | undefined, owner: string): void => {
      warnings.push(...overlapWarnings(volume.name, owner, [pathsOf(items, "")]));
    };
    checkItems(volume.configMap?.items, `ConfigMap ${JSON.stringify(volume.configMap?.name ?? "")}`);
    checkItems(volume.secret?.items, `Secret ${JSON.stringify(volume.secret?.secretName ?? "")}`);
    checkItems(volume.downwardAPI?.items, "DownwardAPI");
    if (volume.projected !== undefined) warnings.push(...projectedWarnings(volume.name, volume.projected));
  }
  return warnings;
}

function projectedWarnings(name: string, { sources }: ProjectedVolumeSource): string[] {
  const warnings: string[] = [];
  const groups: VirtualPath[][] = [];
  for (const source of sources ?? []) {
    if (Object.keys(source).length === 0) {
      warnings.push(`volume ${JSON.stringify(name)} (Projected) has no sources provided`);
      continue;
    }
    groups.push(projectedPaths(source) ?? []);
  }
  return [...overlapWarnings(name, "Projected", groups), ...warnings];
}

/** A file in a volume. `from` describes its source, and is empty if the volume has only one source. */
interface VirtualPath {
  path: string;
  from: string;
}

function pathsOf(items: readonly { path: string }[] | undefined, from: string): VirtualPath[] {
  return (items ?? []).map(({ path }) => ({ path: path.replace(/\/+$/, ""), from }));
}

function projectedPaths(source: VolumeProjection): VirtualPath[] | undefined {
  const { configMap, secret, downwardAPI, serviceAccountToken, clusterTrustBundle, podCertificate } = source;
  if (configMap?.items !== undefined)
    return pathsOf(configMap.items, `ConfigMap ${JSON.stringify(configMap.name ?? "")}`);
  if (secret?.items !== undefined)
    return pathsOf(secret.items, `Secret ${JSON.stringify(secret.name ?? "")}`);
  if (downwardAPI?.items !== undefined) return pathsOf(downwardAPI.items, "DownwardAPI");
  if (serviceAccountToken !== undefined) return pathsOf([serviceAccountToken], "ServiceAccountToken");
  if (podCertificate !== undefined)
    return Object.entries({
      chain: podCertificate.certificateChainPath,
      key: podCertificate.keyPath,
      "credential bundle": podCertificate.credentialBundlePath,
    }).flatMap(([file, path]) => (path ? pathsOf([{ path }], `PodCertificate ${file}`) : []));
  if (clusterTrustBundle === undefined) return undefined;
  const bundle = clusterTrustBundle.name ?? clusterTrustBundle.signerName ?? "";
  return pathsOf([clusterTrustBundle], `ClusterTrustBundle ${JSON.stringify(bundle)}`);
}

function overlapWarnings(volume: string, owner: string, groups: readonly VirtualPath[][]): string[] {
  const warnings: string[] = [];
  const earlier: VirtualPath[] = [];
  const format = ({ path, from }: VirtualPath): string =>
    from === "" ? JSON.stringify(path) : `${JSON.stringify(path)} (${from})`;
  for (const each of groups.flat()) {
    for (const other of earlier)
      if (pathsOverlap(each.path, other.path))
        warnings.push(
          `volume ${JSON.stringify(volume)} (${owner}): overlapping paths: ${format(each)} with ${format(other)}`,
        );
    earlier.push(each);
  }
  return warnings;
}

function pathsOverlap(left: string, right: string): boolean {
  if (left === "" || right === "") return false;
  return left === right || left.startsWith(`${right}/`) || right.startsWith(`${left}/`);
}

function containerWarnings(container: Container, basePath: string): string[] {
  const { limits, requests } = container.resources ?? {};
  return [
    ...byteResources.flatMap((each) => [
      ...fractionalByteWarnings(limits, [each], `${basePath}.resources.limits`),
      ...fractionalByteWarnings(requests, [each], `${basePath}.resources.requests`),
    ]),
    ...duplicateEnvWarnings(container.env ?? [], basePath),
  ];
}

/** Warns about duplicate variables, unless the later definition extends the earlier value. */
function duplicateEnvWarnings(variables: readonly EnvVar[], basePath: string): string[] {
  const names = variables.map(({ name }) => name);
  return variables.flatMap(({ name, value = "", valueFrom }, index) => {
    const selfReference = `$(${name})`;
    const extendsPrevious =
      valueFrom === undefined && value !== selfReference && value.includes(selfReference);
    return names.indexOf(name) === index || extendsPrevious
      ? []
      : [
          `${basePath}.env[${index}]: hides previous definition of ${JSON.stringify(name)}, which may be dropped when using apply`,
        ];
  });
}

function affinityWarnings(spec: PodSpec, basePath: string): string[] {
  const warnings: string[] = [];
  const check = (term: PodAffinityTerm, path: string): void => {
    if (term.labelSelector === undefined)
      warnings.push(`${path}.labelSelector: a null labelSelector results in matching no pod`);
  };
  for (const kind of ["podAffinity", "podAntiAffinity"] as const) {
    const terms = spec.affinity?.[kind];
    const path = `${basePath}.affinity.${kind}`;
    for (const [index, term] of (terms?.requiredDuringSchedulingIgnoredDuringExecution ?? []).entries())
      check(term, `${path}.requiredDuringSchedulingIgnoredDuringExecution[${index}]`);
    for (const [index, each] of (terms?.preferredDuringSchedulingIgnoredDuringExecution ?? []).entries())
      check(
        each.podAffinityTerm,
        `${path}.preferredDuringSchedulingIgnoredDuringExecution[${index}].podAffinityTerm`,
      );
  }
  return warnings;
}
