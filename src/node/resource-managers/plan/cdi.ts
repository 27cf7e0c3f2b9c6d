/** Applies Container Device Interface (CDI) edits to a container's OCI spec. */

interface Hook {
  hookName: string;
  path: string;
  args?: string[];
  env?: string[];
  timeout?: number;
}

export interface DeviceNode {
  path: string;
  hostPath?: string;
  type?: string;
  major?: number;
  minor?: number;
  fileMode?: number;
  permissions?: string;
  uid?: number;
  gid?: number;
}

export interface Edits {
  env?: string[];
  deviceNodes?: DeviceNode[];
  mounts?: { hostPath: string; containerPath: string; type?: string; options?: string[] }[];
  hooks?: Hook[];
  additionalGids?: number[];
}

export interface CdiSpec {
  /** The format is VENDOR/CLASS. */
  kind: string;
  devices: { name: string; containerEdits?: Edits }[];
  /** These edits apply to a container that has any of the devices. */
  containerEdits?: Edits;
}

/** The parts of the OCI config.json that CDI changes. */
export interface OciSpec {
  process: { env?: string[]; user: { uid: number; gid: number; additionalGids?: number[] } };
  annotations?: Record<string, string>;
  mounts?: { destination: string }[];
  hooks?: Record<string, object[]>;
  linux: { devices?: { path: string }[]; resources?: { devices?: object[] } };
}

/** Collects CDI device names from the CRI field and from the older annotations. */
export function cdiNames(
  named: readonly { name: string }[],
  annotations: Readonly<Record<string, string>>,
): string[] {
  const annotated = Object.entries(annotations).filter(([key]) => key.startsWith("cdi.k8s.io/"));
  return [
    ...new Set([...named.map(({ name }) => name), ...annotated.flatMap(([, list]) => list.split(","))]),
  ];
}

/**
 * `names` have the format VENDOR/CLASS=NAME. `directories` holds the specs of each directory, and a later directory
 * overrides an earlier one. A device that is defined twice in one directory is unresolvable. Error messages match
 * containerd's.
 */
export function editsFor(names: readonly string[], directories: readonly (readonly CdiSpec[])[]): Edits[] {
  const edits = new Set<Edits | undefined>();
  const unknown = names.filter((name) => {
    const matches = directories.map((specs) =>
      specs.flatMap((spec) =>
        spec.devices
          .filter((each) => `${spec.kind}=${each.name}` === name)
          .map((device) => ({ spec, device })),
      ),
    );
    const [found, duplicate] = matches.findLast(({ length }) => length > 0) ?? [];
    edits.add(found?.spec.containerEdits).add(found?.device.containerEdits);
    return !found || duplicate;
  });
  if (unknown.length > 0) throw new Error(`unresolvable CDI devices ${unknown.join(", ")}`);
  return [...edits].filter((each) => !!each);
}

/** Modifies `oci` in place. Device nodes must already have their type and device numbers. */
export function applyEdits(
  oci: OciSpec,
  { env = [], deviceNodes = [], mounts = [], hooks = [], additionalGids = [] }: Edits,
): void {
  const { process, linux } = oci;
  const { user } = process;
  process.env = mergeBy(process.env, env, (each) => each.split("=", 1)[0]);
  user.additionalGids = mergeBy(user.additionalGids, additionalGids.filter(Boolean), (each) => each);
  const nodes = deviceNodes.map(({ path, type, major, minor, fileMode, uid = user.uid, gid = user.gid }) => ({
    path,
    type,
    major,
    minor,
    fileMode,
    uid,
    gid,
  }));
  linux.devices = mergeBy(linux.devices, nodes, ({ path }) => path);
  for (const { type, major, minor, permissions } of deviceNodes)
    if (type === "b" || type === "c")
      ((linux.resources ??= {}).devices ??= []).push({
        allow: true,
        type,
        major,
        minor,
        access: permissions || "rwm",
      });
  const added = mounts.map(({ hostPath: source, containerPath: destination, ...rest }) => ({
    source,
    destination,
    ...rest,
  }));
  const depthOf = ({ destination }: { destination: string }) => destination.split("/").filter(Boolean).length;
  if (added.length > 0)
    oci.mounts = mergeBy(oci.mounts, added, ({ destination }) => destination).sort(
      (a, b) => depthOf(a) - depthOf(b),
    );
  for (const { hookName, ...hook } of hooks) ((oci.hooks ??= {})[hookName] ??= []).push(hook);
}

function mergeBy<T>(before: readonly T[] | undefined, added: readonly T[], keyOf: (each: T) => unknown): T[] {
  const keys = new Set(added.map(keyOf));
  return [...(before ?? []).filter((each) => !keys.has(keyOf(each))), ...added];
}
