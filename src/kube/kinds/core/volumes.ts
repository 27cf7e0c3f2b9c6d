/** Defaults and validates pod volumes, including the file paths that they project. */
import type {
  ConfigMapProjection,
  ConfigMapVolumeSource,
  DownwardAPIVolumeFile,
  KeyToPath,
  ProjectedVolumeSource,
  SecretProjection,
  ServiceAccountTokenProjection,
  Volume,
} from "#kube/kinds/types/core-v1.d.ts";
import { podCertificateSourceErrors, trustBundleSourceErrors } from "./certificate-sources.ts";
import { validateFieldRef, validateResourceFieldRef } from "./environment.ts";
import {
  type FieldError,
  duplicate,
  forbidden,
  invalid,
  notSupported,
  required,
  tightened,
} from "../field-error.ts";
import { templateMetadataErrors } from "../metadata.ts";
import { dnsLabelErrors, dnsSubdomainErrors } from "../names.ts";
import { localNonReservedPathErrors, localPathErrors } from "../paths.ts";
import type { ObjectMeta } from "../object.ts";
import { validateClaimSpec } from "./persistent-volume-claim-spec.ts";
import { compareQuantities } from "../quantity.ts";
import {
  defaultSharedSources,
  driverNameErrors,
  oneSourceErrors,
  requiredFields,
  sharedSources,
  stringOrEmpty,
  type SourceValidator,
} from "./volume-sources.ts";

const modeRange = "must be a number between 0 and 0777 (octal), both inclusive";
const downwardFields = [
  "metadata.annotations",
  "metadata.labels",
  "metadata.name",
  "metadata.namespace",
  "metadata.uid",
];

export function defaultVolume(volume: Volume): void {
  const sources = Object.keys(volume).filter((key) => key !== "name");
  if (sources.length === 0) volume.emptyDir = {};
  if (volume.configMap !== undefined) volume.configMap.defaultMode ??= 0o644;
  if (volume.secret !== undefined) volume.secret.defaultMode ??= 0o644;
  if (volume.downwardAPI !== undefined) {
    volume.downwardAPI.defaultMode ??= 0o644;
    defaultDownwardFiles(volume.downwardAPI.items);
  }
  defaultSharedSources(volume);
  if (volume.image !== undefined) volume.image.pullPolicy ||= defaultPullPolicy(volume.image.reference ?? "");
  if (volume.projected !== undefined) {
    volume.projected.defaultMode ??= 0o644;
    for (const source of volume.projected.sources ?? []) {
      if (source.serviceAccountToken !== undefined) source.serviceAccountToken.expirationSeconds ??= 3600;
      defaultDownwardFiles(source.downwardAPI?.items);
    }
  }
  const claim = volume.ephemeral?.volumeClaimTemplate?.spec;
  if (claim !== undefined) claim.volumeMode ??= "Filesystem";
}

const hostPattern = "[A-Za-z0-9]+(?:[-.]+[A-Za-z0-9]+)*(?::\\d+)?";
const repositoryPattern = "[a-z0-9]+(?:(?:[._]|__|-+|/)[a-z0-9]+)*";
const imagePattern = new RegExp(
  `^(?:${hostPattern}/)?${repositoryPattern}(?::(?<tag>\\w[\\w.-]{0,127}))?(?<digest>@[a-z0-9+._-]+:[a-f0-9]{32,})?$`,
);
const maxImageNameLength = 255;

/**
 * Returns Always if the tag is "latest" or there is no tag or digest. Otherwise, even for an invalid image, returns
 * IfNotPresent.
 */
export function defaultPullPolicy(image: string): string {
  const match = image.length > maxImageNameLength ? null : imagePattern.exec(image);
  if (match === null) return "IfNotPresent";
  const { tag, digest } = match.groups ?? {};
  return tag === "latest" || (tag === undefined && digest === undefined) ? "Always" : "IfNotPresent";
}

export function pullPolicyErrors(policy: string, path: string): FieldError[] {
  const policies = ["Always", "IfNotPresent", "Never"];
  return policies.includes(policy) ? [] : [notSupported(path, policy, policies)];
}

function defaultDownwardFiles(files: readonly DownwardAPIVolumeFile[] | undefined): void {
  for (const file of files ?? []) {
    if (file.fieldRef !== undefined) file.fieldRef.apiVersion ||= "v1";
    if (file.resourceFieldRef !== undefined) file.resourceFieldRef.divisor ??= "0";
  }
}

/** Validates all volumes. Adds the valid ones to `known`, by name. `podName` is empty for templates. */
export function validateVolumes(
  volumes: readonly Volume[] | undefined,
  podName: string,
  path: string,
  known: Map<string, Volume>,
): FieldError[] {
  const errors: FieldError[] = [];
  const ephemeralClaimNames = new Set(
    (volumes ?? [])
      .filter((each) => podName !== "" && each.ephemeral !== undefined)
      .map((each) => `${podName}-${each.name}`),
  );
  for (const [index, volume] of (volumes ?? []).entries()) {
    const fieldPath = `${path}[${index}]`;
    const volumeErrors = validateSource(volume, podName, fieldPath);
    if (!volume.name) volumeErrors.push(required(`${fieldPath}.name`));
    else
      volumeErrors.push(
        ...dnsLabelErrors(volume.name).map((each) => invalid(`${fieldPath}.name`, volume.name, each)),
      );
    if (known.has(volume.name)) volumeErrors.push(duplicate(`${fieldPath}.name`, volume.name));
    if (volumeErrors.length === 0) known.set(volume.name, volume);
    else errors.push(...volumeErrors);
    const claim = volume.persistentVolumeClaim?.claimName ?? "";
    if (ephemeralClaimNames.has(claim))
      errors.push(
        invalid(
          `${fieldPath}.persistentVolumeClaim.claimName`,
          claim,
          "must not reference a PVC that gets created for an ephemeral volume",
        ),
      );
  }
  return errors;
}

function validateSource(volume: Volume, podName: string, path: string): FieldError[] {
  const owner = { name: volume.name ?? "", persistent: false };
  return oneSourceErrors(volume, sourceOrder, path, (name, source, fieldPath) => {
    const errors = validators[name]?.(source, fieldPath, owner) ?? [];
    // Before Kubernetes 1.37, a template could omit the image.
    if (name === "image") errors.unshift(...tightened(requiredFields(source, ["reference"], fieldPath)));
    const claim = `${podName}-${volume.name}`;
    if (name === "ephemeral" && volume.name && podName !== "")
      errors.push(
        ...dnsSubdomainErrors(claim).map((each) =>
          invalid(`${path}.name`, volume.name, `PVC name ${JSON.stringify(claim)}: ${each}`),
        ),
      );
    return errors;
  });
}

const sourceOrder = [
  "emptyDir",
  "hostPath",
  "gitRepo",
  "gcePersistentDisk",
  "awsElasticBlockStore",
  "secret",
  "nfs",
  "iscsi",
  "glusterfs",
  "flocker",
  "persistentVolumeClaim",
  "rbd",
  "cinder",
  "cephfs",
  "quobyte",
  "downwardAPI",
  "fc",
  "flexVolume",
  "configMap",
  "azureFile",
  "vsphereVolume",
  "photonPersistentDisk",
  "portworxVolume",
  "azureDisk",
  "storageos",
  "projected",
  "scaleIO",
  "csi",
  "ephemeral",
  "image",
];

const validators: Readonly<Record<string, SourceValidator>> = {
  ...sharedSources,
  emptyDir: (source, path) => {
    const limit = source["sizeLimit"] as string | undefined;
    return limit !== undefined && compareQuantities(limit, "0") < 0
      ? [forbidden(`${path}.sizeLimit`, "SizeLimit field must be a valid resource quantity")]
      : [];
  },
  image: (source, path) => pullPolicyErrors(stringOrEmpty(source["pullPolicy"]), `${path}.pullPolicy`),
  gitRepo: (source, path) => [
    ...requiredFields(source, ["repository"], path),
    ...localPathErrors(stringOrEmpty(source["directory"]), `${path}.directory`),
  ],
  secret: (source, path) => [
    ...requiredFields(source, ["secretName"], path),
    ...modeErrors(source["defaultMode"], `${path}.defaultMode`),
    ...keysToPathsErrors(source["items"] as KeyToPath[], path),
  ],
  persistentVolumeClaim: (source, path) => requiredFields(source, ["claimName"], path),
  downwardAPI: (source, path) => [
    ...modeErrors(source["defaultMode"], `${path}.defaultMode`),
    ...((source["items"] as DownwardAPIVolumeFile[] | undefined) ?? []).flatMap((file) =>
      downwardFileErrors(file, path),
    ),
  ],
  configMap: (source, path) => configMapErrors(source, path),
  projected: (source, path) => projectedErrors(source, path),
  csi: (source, path) => {
    const errors = driverNameErrors(stringOrEmpty(source["driver"]), `${path}.driver`);
    const secret = source["nodePublishSecretRef"] as { name?: string } | undefined;
    if (secret === undefined) return errors;
    if (!secret.name) return [...errors, required(`${path}.nodePublishSecretRef.name`)];
    return [
      ...errors,
      ...dnsSubdomainErrors(secret.name).map((each) => invalid(`${path}.name`, secret.name, each)),
    ];
  },
  ephemeral: (source, path) => {
    const template = source["volumeClaimTemplate"] as
      | { metadata?: ObjectMeta; spec: Parameters<typeof validateClaimSpec>[0] }
      | undefined;
    const fieldPath = `${path}.volumeClaimTemplate`;
    if (template === undefined) return [required(fieldPath)];
    return [
      ...templateMetadataErrors(template.metadata, `${fieldPath}.metadata`),
      ...validateClaimSpec(template.spec, `${fieldPath}.spec`),
    ];
  },
};

function configMapErrors(source: ConfigMapVolumeSource, path: string): FieldError[] {
  return [
    ...(source.name ? [] : [required(`${path}.name`)]),
    ...modeErrors(source.defaultMode, `${path}.defaultMode`),
    ...keysToPathsErrors(source.items, path),
  ];
}

function projectedErrors(volume: ProjectedVolumeSource, path: string): FieldError[] {
  const errors = modeErrors(volume.defaultMode, `${path}.defaultMode`);
  const paths = new Set<string>();
  const claim = (file: string, errorValue = file): FieldError[] => {
    if (paths.has(file)) return [invalid(path, errorValue, "conflicting duplicate paths")];
    paths.add(file);
    return [];
  };
  // Only explicit item paths can be checked for conflicts. The keys of a whole ConfigMap or Secret are unknown here.
  const checkConflict = (file: string | undefined, errorValue: string): FieldError[] =>
    file ? claim(file, errorValue) : [];
  for (const [index, source] of (volume.sources ?? []).entries()) {
    const fieldPath = `${path}.sources[${index}]`;
    for (const field of ["secret", "configMap"] as const) {
      const projection: SecretProjection | ConfigMapProjection | undefined = source[field];
      if (projection === undefined) continue;
      if (!projection.name) errors.push(required(`${fieldPath}.${field}.name`));
      for (const [position, item] of (projection.items ?? []).entries())
        errors.push(
          ...keyToPathErrors(item, `${fieldPath}.${field}.items[${position}]`),
          ...checkConflict(item.path, projection.name ?? ""),
        );
    }
    for (const file of source.downwardAPI?.items ?? [])
      errors.push(
        ...downwardFileErrors(file, `${fieldPath}.downwardAPI`),
        ...checkConflict(file.path, file.path),
      );
    if (source.serviceAccountToken !== undefined)
      errors.push(...tokenErrors(source.serviceAccountToken, fieldPath, path));
    if (source.clusterTrustBundle !== undefined)
      errors.push(
        ...trustBundleSourceErrors(source.clusterTrustBundle, `${fieldPath}.clusterTrustBundle`, claim),
      );
    if (source.podCertificate !== undefined)
      errors.push(...podCertificateSourceErrors(source.podCertificate, `${fieldPath}.podCertificate`, claim));
    if (Object.keys(source).length > 1)
      errors.push(forbidden(fieldPath, "may not specify more than 1 volume type per source"));
  }
  return errors;
}

function tokenErrors(token: ServiceAccountTokenProjection, fieldPath: string, path: string): FieldError[] {
  const errors: FieldError[] = [];
  const seconds = token.expirationSeconds ?? 3600;
  if (seconds < 600)
    errors.push(
      invalid(
        `${fieldPath}.serviceAccountToken.expirationSeconds`,
        seconds,
        "may not specify a duration less than 10 minutes",
      ),
    );
  if (seconds > 2 ** 32)
    errors.push(
      invalid(
        `${fieldPath}.serviceAccountToken.expirationSeconds`,
        seconds,
        "may not specify a duration larger than 2^32 seconds",
      ),
    );
  // Upstream reports this error at the path of the volume, not of the source.
  if (!token.path) errors.push(required(`${path}.path`));
  else errors.push(...localNonReservedPathErrors(token.path, `${path}.path`));
  return errors;
}

function downwardFileErrors(file: DownwardAPIVolumeFile, path: string): FieldError[] {
  const errors: FieldError[] = [];
  if (!file.path) errors.push(required(`${path}.path`));
  errors.push(...localNonReservedPathErrors(file.path ?? "", `${path}.path`));
  if (file.fieldRef !== undefined) {
    errors.push(...validateFieldRef(file.fieldRef, downwardFields, `${path}.fieldRef`));
    if (file.resourceFieldRef !== undefined)
      errors.push(
        invalid(path, "resource", "fieldRef and resourceFieldRef can not be specified simultaneously"),
      );
  } else if (file.resourceFieldRef !== undefined)
    errors.push(...validateResourceFieldRef(file.resourceFieldRef, `${path}.resourceFieldRef`, true));
  else errors.push(required(path, "one of fieldRef and resourceFieldRef is required"));
  errors.push(...modeErrors(file.mode, `${path}.mode`));
  return errors;
}

function keysToPathsErrors(items: readonly KeyToPath[] | undefined, path: string): FieldError[] {
  return (items ?? []).flatMap((item, index) => keyToPathErrors(item, `${path}.items[${index}]`));
}

function keyToPathErrors(item: KeyToPath, path: string): FieldError[] {
  return [
    ...(item.key ? [] : [required(`${path}.key`)]),
    ...(item.path ? [] : [required(`${path}.path`)]),
    ...localNonReservedPathErrors(item.path ?? "", `${path}.path`),
    ...modeErrors(item.mode, `${path}.mode`),
  ];
}

function modeErrors(mode: unknown, path: string): FieldError[] {
  return typeof mode === "number" && (mode < 0 || mode > 0o777) ? [invalid(path, mode, modeRange)] : [];
}
