/**
 * Computes the files (path, content and mode) of configMap, secret, downwardAPI and projected volumes.
 * `volumes/atomic-writer.ts` writes them.
 */
import type { ConfigMap, Pod, PodSpec, Secret } from "../types.ts";
import { fieldValue, resourceValue } from "./field-ref.ts";
import type { NodeFacts } from "./field-ref.ts";

export interface VolumeFile {
  data: Uint8Array;
  mode: number;
  /** The owner's UID. Defaults to root. */
  user?: number;
}

export type VolumeFiles = Map<string, VolumeFile>;

type Volume = NonNullable<PodSpec["volumes"]>[number];
type Projection = NonNullable<NonNullable<Volume["projected"]>["sources"]>[number];
type KeyToPath = { key: string; path: string; mode?: number };
type DownwardFile = NonNullable<NonNullable<Volume["downwardAPI"]>["items"]>[number];

export interface VolumeFilesInput {
  pod: Pod;
  podIps: readonly string[];
  node: NodeFacts;
  configMap(name: string): ConfigMap | undefined;
  secret(name: string): Secret | undefined;
  /** Returns a token that the caller has already requested. */
  token(source: NonNullable<Projection["serviceAccountToken"]>): string;
  /** The content of the files of each trust bundle and pod certificate, by path. */
  certificates?: ReadonlyMap<Projection, ReadonlyMap<string, Uint8Array>>;
}

/** Throws upstream's error if a required object or key is missing. */
export function volumeFiles(volume: Volume, input: VolumeFilesInput): VolumeFiles {
  const files: VolumeFiles = new Map();
  const { configMap, secret, downwardAPI, projected } = volume;
  if (configMap) addConfigMap(files, configMap, configMap.defaultMode, input);
  else if (secret) addSecret(files, { ...secret, name: secret.secretName }, secret.defaultMode, input);
  else if (downwardAPI) addDownward(files, downwardAPI.items, downwardAPI.defaultMode, input);
  else if (projected)
    for (const source of projected.sources ?? []) addProjection(files, source, projected.defaultMode, input);
  return new Map(files.entries().map(([path, file]) => [cleanPath(path), file]));
}

/** The kubelet writes these volumes, and they are always mounted read-only, whatever the volume mount says. */
export function isApiBackedVolume({ configMap, secret, downwardAPI, projected }: Volume): boolean {
  return Boolean(configMap ?? secret ?? downwardAPI ?? projected);
}

/** Returns the names of the ConfigMaps and Secrets that the pod's volumes and variables reference. */
export function podReferences(pod: Pod): { configMaps: Set<string>; secrets: Set<string> } {
  const maps = new Set<string>();
  const secrets = new Set<string>();
  const add = (set: Set<string>, name: string | undefined) => {
    if (name) set.add(name);
  };
  for (const volume of pod.spec.volumes ?? []) {
    add(maps, volume.configMap?.name);
    add(secrets, volume.secret?.secretName);
    for (const source of volume.projected?.sources ?? []) {
      add(maps, source.configMap?.name);
      add(secrets, source.secret?.name);
    }
  }
  const { containers, initContainers, ephemeralContainers } = pod.spec;
  for (const container of [...containers, ...(initContainers ?? []), ...(ephemeralContainers ?? [])]) {
    for (const source of container.envFrom ?? []) {
      add(maps, source.configMapRef?.name);
      add(secrets, source.secretRef?.name);
    }
    for (const variable of container.env ?? []) {
      add(maps, variable.valueFrom?.configMapKeyRef?.name);
      add(secrets, variable.valueFrom?.secretKeyRef?.name);
    }
  }
  return { configMaps: maps, secrets };
}

/** Removes "." and duplicate slashes. Names that start with ".." are reserved for the atomic writer. */
function cleanPath(path: string): string {
  const segments = path.split("/").filter((segment) => segment !== "" && segment !== ".");
  if (path.startsWith("/") || segments[0] === undefined)
    throw new Error(`invalid path: must be relative path: ${path}`);
  if (segments.includes("..")) throw new Error(`invalid path: must not contain '..': ${path}`);
  if (segments[0].startsWith("..")) throw new Error(`invalid path: must not start with '..': ${path}`);
  return segments.join("/");
}

const encoder = new TextEncoder();

/** The keys of a ConfigMap or Secret that a volume or a projection selects. */
type KeySource = { name?: string | undefined; items?: KeyToPath[]; optional?: boolean };

function addConfigMap(
  files: VolumeFiles,
  { name = "", items, optional }: KeySource,
  defaultMode: number | undefined,
  input: VolumeFilesInput,
): void {
  const found = input.configMap(name);
  if (!found && !optional) throw new Error(`configmap ${JSON.stringify(name)} not found`);
  const data = new Map<string, Uint8Array>();
  for (const [key, value] of Object.entries(found?.data ?? {})) data.set(key, encoder.encode(value));
  for (const [key, value] of Object.entries(found?.binaryData ?? {}))
    data.set(key, Uint8Array.fromBase64(value));
  addKeys(files, data, items, defaultMode, optional, "configmap references non-existent config key");
}

function addSecret(
  files: VolumeFiles,
  { name = "", items, optional }: KeySource,
  defaultMode: number | undefined,
  input: VolumeFilesInput,
): void {
  const found = input.secret(name);
  if (!found && !optional) throw new Error(`secret ${JSON.stringify(name)} not found`);
  const data = new Map<string, Uint8Array>();
  for (const [key, value] of Object.entries(found?.data ?? {})) data.set(key, Uint8Array.fromBase64(value));
  addKeys(files, data, items, defaultMode, optional, "references non-existent secret key");
}

function addKeys(
  files: VolumeFiles,
  data: ReadonlyMap<string, Uint8Array>,
  items: KeyToPath[] | undefined,
  defaultMode = 0o644,
  optional = false,
  missingKeyMessage = "",
): void {
  if (!items || items.length === 0) {
    for (const [key, value] of data) files.set(key, { data: value, mode: defaultMode });
    return;
  }
  for (const { key, path, mode } of items) {
    const value = data.get(key);
    if (value !== undefined) files.set(path, { data: value, mode: mode ?? defaultMode });
    else if (!optional) throw new Error(`${missingKeyMessage}: ${key}`);
  }
}

function addDownward(
  files: VolumeFiles,
  items: DownwardFile[] | undefined,
  defaultMode = 0o644,
  input: VolumeFilesInput,
): void {
  for (const item of items ?? []) {
    const text = item.fieldRef
      ? fieldValue(item.fieldRef.fieldPath, input.pod, input.podIps, input.node)
      : item.resourceFieldRef
        ? resourceValue(item.resourceFieldRef, input.pod, "", input.node)
        : "";
    files.set(item.path, { data: encoder.encode(text), mode: item.mode ?? defaultMode });
  }
}

function addProjection(
  files: VolumeFiles,
  source: Projection,
  defaultMode: number | undefined,
  input: VolumeFilesInput,
): void {
  const { configMap, secret, downwardAPI, serviceAccountToken } = source;
  if (configMap) addConfigMap(files, configMap, defaultMode, input);
  else if (secret) addSecret(files, secret, defaultMode, input);
  else if (downwardAPI) addDownward(files, downwardAPI.items, defaultMode, input);
  else if (serviceAccountToken) {
    const data = encoder.encode(input.token(serviceAccountToken));
    files.set(serviceAccountToken.path, { data, ...tokenPermissions(input.pod.spec, defaultMode) });
  } else if (input.certificates?.has(source)) {
    const permissions = tokenPermissions(input.pod.spec, defaultMode);
    for (const [path, data] of input.certificates.get(source)!) files.set(path, { data, ...permissions });
  } else if (Object.keys(source).length > 0) throw new Error("projected volume source is not implemented");
}

/** Restricts the token's mode if its reader is known: a user that all containers share, or the fsGroup. */
function tokenPermissions(spec: PodSpec, defaultMode = 0o644): Omit<VolumeFile, "data"> {
  const { runAsUser, fsGroup } = spec.securityContext ?? {};
  const containers = [...(spec.initContainers ?? []), ...spec.containers];
  const [user, ...others] = new Set(containers.map((each) => each.securityContext?.runAsUser ?? runAsUser));
  if (user !== undefined && others.length === 0) return { mode: 0o600, user };
  return { mode: fsGroup === undefined ? defaultMode : 0o600 };
}
