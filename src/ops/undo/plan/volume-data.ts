/**
 * Revises an undo plan with what the nodes report about deleted local volumes. The history alone cannot tell whether a
 * node still has a volume's data in its trash.
 */
import type { KubeObject } from "#kube/kinds/object.ts";
import { formatDuration } from "#kube/kinds/time.ts";
import { isRetained, withSpec } from "./data-graph.ts";
import { idOf, typeOf } from "./identity.ts";
import { planCreation } from "./restore-steps.ts";
import type { Step } from "./step.ts";
import type { Timeline } from "./timeline.ts";
import { describeRebinding, isBindableTo, volumeIdOf, volumeNameOf } from "./volumes.ts";

/**
 * "gone": the node confirms that it lacks the data. "unknown": the node may have it, but did not respond. "abandoned":
 * the node did not respond, and is not worth waiting for.
 */
export type DataState =
  | { state: "present"; node: string; expiresInMs: number | undefined }
  | { state: "gone" | "unknown" | "abandoned"; reason: string };

export interface TrashDriver {
  name: string;
  /** The finalizer that the driver removes from a PersistentVolume just before it deletes the object. */
  finalizer: string;
}

interface Observed {
  timeline: Timeline;
  driver: TrashDriver;
  /** Keyed by the ID of the PersistentVolume. */
  states: ReadonlyMap<string, DataState | undefined>;
}

interface VolumeData {
  data: DataState;
  /** True if the PersistentVolume exists, but may be reclaimed at any moment. */
  isLive: boolean;
  /** Recreates the PersistentVolume, or reports why that is skipped. */
  step: Step;
}

const provisionerAnnotation = "volume.kubernetes.io/storage-provisioner";

/** Returns the last version of each PersistentVolume whose data the steps need, and that may have been reclaimed. */
export function volumesToInspect(timeline: Timeline, steps: readonly Step[]): KubeObject[] {
  const volumes = steps.flatMap((step) => neededVolume(timeline, step) ?? []);
  return [...new Map(volumes.map((each) => [idOf(each), each])).values()];
}

export function planVolumeData(observed: Observed, steps: readonly Step[]): Step[] {
  const { timeline, states, driver } = observed;
  const volumes = new Map<string, VolumeData>();
  for (const volume of volumesToInspect(timeline, steps)) {
    const [data, isLive] = [states.get(idOf(volume)), timeline.current(idOf(volume)) !== undefined];
    const hasResponded = data?.state === "present" || data?.state === "gone";
    // Without a response, a volume that has not been reclaimed is presumed to have its data.
    if (data === undefined || (!hasResponded && (isLive || isRetained(volume)))) continue;
    volumes.set(idOf(volume), { data, isLive, step: planVolume(observed, volume, data) });
  }
  const revised = steps.map((step) => {
    const volume = neededVolume(timeline, step);
    const found = volume && volumes.get(idOf(volume));
    if (found === undefined) return noteHiddenVolume(timeline, driver, step);
    if (typeOf(step.object) === "PersistentVolume") return found.step;
    return step.action === "create" ? reviseNewClaim(step, found) : reviseExistingClaim(step, found);
  });
  const added = [...volumes.values()].filter(({ data, isLive }) => data.state === "present" && !isLive);
  return [...new Set([...revised, ...added.map(({ step }) => step)])];
}

function neededVolume(timeline: Timeline, { action, object, past }: Step): KubeObject | undefined {
  const lastVersion = (id: string) => timeline.terminating(id) ?? timeline.lastDeletion(id)?.before();
  if (typeOf(object) === "PersistentVolume")
    return action === "create" ? lastVersion(idOf(object)) : undefined;
  if (typeOf(object) !== "PersistentVolumeClaim" || past === undefined) return undefined;
  if (object.metadata.uid !== undefined && object.metadata.uid === past.metadata.uid) return undefined;
  const live = timeline.current(volumeIdOf(past));
  if (live !== undefined && (action !== "create" || isRetained(live))) return undefined;
  const volume = live ?? lastVersion(volumeIdOf(past));
  return volume !== undefined && isBindableTo(volume, past) ? volume : undefined;
}

function planVolume({ timeline, driver }: Observed, volume: KubeObject, data: DataState): Step {
  const notes = [describeData(data)];
  // The volume is reserved for its PVC's name, so a PVC would bind to it even without data.
  if (data.state !== "present") return { action: "leave", object: volume, notes };
  const step = planCreation(timeline, volume);
  const { metadata } = step.object;
  metadata.finalizers = [...new Set([...(metadata.finalizers ?? []), driver.finalizer])];
  return { ...step, notes, trashed: step.object };
}

function reviseNewClaim(
  { volume: live, ...step }: Step,
  { data, step: { object: volume } }: VolumeData,
): Step {
  const { name } = volume.metadata;
  const revise = (volumeName: string | undefined, dataNote: string): Step => ({
    ...withDataNote(step, dataNote),
    object: withSpec(step.object, { volumeName }),
  });
  if (data.state === "present")
    return {
      ...revise(name, `the PVC binds to volume ${name} again, with its data`),
      trashed: volume,
      ...(live && { volume: live }),
    };
  if (data.state === "unknown")
    return revise(
      name,
      `${describeData(data)}: the PVC stays Pending until a repeated command reaches the node`,
    );
  return revise(
    undefined,
    `volume ${name} was deleted, and ${describeData(data)}: the PVC requests a new, empty volume`,
  );
}

function reviseExistingClaim(step: Step, { data, step: { object: volume } }: VolumeData): Step {
  if (data.state === "present") return withDataNote(step, describeRebinding(step.object, volume));
  const isWaiting = data.state !== "unknown" && volumeNameOf(step.object) === volume.metadata.name;
  const advice = isWaiting ? ": for an empty volume, delete the PVC and undelete it" : "";
  return withDataNote(step, `the PVC had volume ${volume.metadata.name}, but ${describeData(data)}${advice}`);
}

/** The history may have a gap where the volume was deleted, while the node still has its data. */
function noteHiddenVolume(timeline: Timeline, driver: TrashDriver, step: Step): Step {
  const { action, past } = step;
  if (action !== "create" || past?.metadata.annotations?.[provisionerAnnotation] !== driver.name) return step;
  const [name, id] = [volumeNameOf(past), volumeIdOf(past)];
  if (name === undefined || timeline.current(id) || timeline.lastDeletion(id)) return step;
  return withDataNote(
    step,
    `volume ${name} is not in the history, so the PVC requests a new, empty volume; first check whether "trivet volumes" lists the old one`,
  );
}

function withDataNote(step: Step, dataNote: string): Step {
  return { ...step, dataNote, notes: [...step.notes.filter((each) => each !== step.dataNote), dataNote] };
}

function describeData(data: DataState): string {
  if (data.state === "unknown") return `its data could not be checked (${data.reason})`;
  if (data.state !== "present") return `its data cannot be restored (${data.reason})`;
  const expiry =
    data.expiresInMs === undefined ? "" : `, in the trash for another ${formatDuration(data.expiresInMs)}`;
  return `its data is still on node ${data.node}${expiry}`;
}
