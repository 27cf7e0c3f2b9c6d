/**
 * Turns a trace into an outcome that is the same in every run. An outcome has a list of lines for each step: the
 * responses, the objects that were created or removed, and the fields that gained ("+") or lost ("-") a value.
 */
import { deeplySorted, isObject } from "#lib/base/json.ts";
import type { JsonObject } from "#lib/base/json.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { withoutNewerBehavior } from "../replay/controllers/known-differences.ts";
import { getPath, sortedBy } from "../replay/json.ts";
import { ignoredFields, removeKnownDifferences } from "./known-differences.ts";
import { namespacePattern } from "./lockstep.ts";
import type { Trace } from "./scenario.ts";

export type Outcome = string[][];

const unorderedLists = new Set([
  "endpoints",
  "addresses",
  "notReadyAddresses",
  "subsets",
  "ports",
  "active",
  "finalizers",
  "ownerReferences",
  "tolerations",
  "taints",
  "volumes",
  "volumesAttached",
]);
const ignoredMembers = new Set([
  "resourceVersion",
  "generation",
  "creationTimestamp",
  "lastProbeTime",
  "lastTransitionTime",
  "lastUpdateTime",
  "lastHeartbeatTime",
  "containerID",
  "endpoints.kubernetes.io/last-change-trigger-time",
]);

export function outcomeOf(trace: Trace): Outcome {
  const masks = new Masks();
  const objects = new Map<string, Described>();
  let previous = new Set<string>();
  return trace.map(({ codes, changed, gone, restless }) => {
    if (restless) return ["the objects do not stop changing"];
    masks.learn(changed);
    const events: string[] = [];
    for (const object of changed) {
      const uid = object.metadata.uid!;
      const described = describe(object, masks);

      // How often these are replaced depends on the order in which controllers see changes.
      const isCounted = !["EndpointSlice", "Endpoints", "ControllerRevision"].includes(object.kind!);
      if (isCounted && !objects.has(uid)) events.push(`created ${described.name}`);
      if (isCounted && gone.includes(uid)) events.push(`removed ${described.name}`);
      if (gone.includes(uid)) objects.delete(uid);
      else objects.set(uid, described);
    }
    const before = previous;
    previous = new Set(numbered(linesOf([...objects.values()])));
    return [
      `responses ${codes.join(" ")}`,
      ...numbered(events),
      ...[...before.difference(previous)].map((line) => `- ${line}`),
      ...[...previous.difference(before)].map((line) => `+ ${line}`),
    ];
  });
}

interface Described {
  original: KubeObject;
  name: string;
  /** "PATH = JSON". */
  fields: string[];
}

function linesOf(objects: Described[]): string[] {
  const all = objects.map(({ original }) => original);
  return objects.flatMap(({ original, name, fields }) => {
    const ignored = ignoredFields(original, all);
    return fields.filter((field) => !ignored?.test(field)).map((field) => `${name} ${field}`);
  });
}

/** Objects with generated names have the same masked name, so equal lines are counted. */
function numbered(lines: string[]): string[] {
  // Which nodes get a DaemonSet's surge pods is random, so the pods of a node are not counted.
  const counted = lines
    .sort()
    .filter((line, index) => line !== lines[index - 1] || !/ spec\.(?:nodeName|affinity) = /.test(line));
  return counted.map((line, index) => {
    const position = counted[index - 1] === line ? index - counted.indexOf(line) : 0;
    return position === 0 ? line : `${line} (${position + 1})`;
  });
}

function describe(original: KubeObject, masks: Masks): Described {
  const object = JSON.parse(
    masks.apply(JSON.stringify(withoutNewerBehavior(original))),
    (key, value: unknown) => {
      if (ignoredMembers.has(key)) return undefined;
      // Binding keeps the generation of an earlier failure, and whether there was one depends on timing.
      if (isObject(value) && value["type"] === "PodScheduled" && value["status"] === "True")
        delete value["observedGeneration"];
      if (key === "observedGeneration") return value === original.metadata.generation ? "current" : "stale";
      // The scheduler may or may not see a pod before its ephemeral claim exists.
      if (isObject(value) && String(value["message"]).includes("waiting for ephemeral volume")) return null;
      if (key === "conditions" && Array.isArray(value))
        return value.filter((condition) => condition !== null);
      if (
        key === "message" &&
        !String(value).includes("waiting for ephemeral volume") &&
        String(value).includes(" nodes are available: ")
      )
        return masks.firstRejections.getOrInsert(original.metadata.uid!, ownReasons(String(value)));
      if (key === "nodePort" || key === "healthCheckNodePort") return "{port}";
      return Array.isArray(value) && unorderedLists.has(key) ? sortedBy(value.map(deeplySorted)) : value;
    },
  ) as KubeObject;
  removeKnownDifferences(object);
  const {
    kind,
    apiVersion: _,
    metadata: { name, namespace: _namespace, uid: _uid, ...metadata },
    ...body
  } = object;
  return { original, name: `${kind}/${name}`, fields: fieldsOf({ metadata, ...body }, "") };
}

/**
 * Removes the numbers from the scheduler's message, the reasons for which it rejects other scenarios' nodes,
 * and the remarks that depend on whether it has already tried preemption.
 */
function ownReasons(message: string): string {
  const foreign =
    /nodes are available|untolerated taint|Pod's node affinity|were unschedulable|satisfy plugin|not helpful|not eligible|preemption|to deallocate/;
  const reasons = message.split(/[.,:] |\.$/).map((reason) => reason.replace(/^\d+ /, ""));
  return reasons
    .filter((reason) => reason && !foreign.test(reason))
    .sort()
    .join("; ");
}

/** Splits an object down to its second level, and conditions, labels and annotations down to each entry. */
function fieldsOf(parent: JsonObject, path: string): string[] {
  return Object.entries(parent).flatMap(([key, value]) => {
    if (path === "status." && key === "conditions")
      return fieldsOf(
        Object.fromEntries((value as JsonObject[]).map(({ type, ...rest }) => [String(type), rest])),
        "status.conditions.",
      );
    const isSplit = isObject(value) && (path === "" || path === "metadata.");
    return isSplit
      ? fieldsOf(value, `${path}${key}.`)
      : [`${path}${key} = ${JSON.stringify(deeplySorted(value))}`];
  });
}

/** The placeholders for generated names, hashes, UIDs, addresses and times. */
class Masks {
  /** By pod. When the scheduler tries a pod again, and so updates its message, also depends on other scenarios. */
  readonly firstRejections = new Map<string, string>();
  readonly #hashes = new Map<string, string>();
  /** The values may contain texts that need masks themselves. */
  readonly #identities = new Map<string, string>();
  #pattern = /(?!)/g;

  learn(objects: readonly KubeObject[]): void {
    for (const object of sortedBy(objects, (each) =>
      String(each["revision"] ?? getPath(each, 'metadata.annotations["deployment.kubernetes.io/revision"]')),
    )) {
      const { uid = "", name = "", generateName, labels = {} } = object.metadata;
      const hash =
        labels["pod-template-hash"] ??
        labels["controller.kubernetes.io/hash"] ??
        (object.kind === "ControllerRevision" ? labels["controller-revision-hash"] : undefined);
      if (hash !== undefined) this.#hashes.getOrInsert(hash, `{hash${this.#hashes.size + 1}}`);
      // The name of a CronJob's Job ends in the minute of its run. The time of day does not depend on the year.
      const minute = object.kind === "Job" ? /-(\d{8})$/.exec(name)?.[1] : undefined;
      if (minute !== undefined) this.#hashes.set(minute, `{minute${Number(minute) % 1440}}`);
      const isGenerated = generateName !== undefined && labels["statefulset.kubernetes.io/pod-name"] !== name;
      const masked = isGenerated ? `${generateName}{r}` : name;
      if (isGenerated) this.#identities.set(name, masked);
      this.#identities.set(uid, `{uid ${masked}}`);
      const address = getPath(object, "status.podIP");
      if (typeof address === "string") this.#identities.set(address, `{ip ${masked}}`);
    }
    this.#pattern = new RegExp([...this.#hashes.keys(), "(?!)"].join("|"), "g");
  }

  apply(json: string): string {
    return json
      .replace(/(?<=["/])[\w.-]{8,}/g, (text) => this.#identities.get(text) ?? text)
      .replace(this.#pattern, (hash) => this.#hashes.get(hash)!)
      .replace(namespacePattern, "$$NS")
      .replace(/[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}/g, "{uid}")
      .replace(/\d{4}-\d\d-\d\dT[\d:.]+(?:Z|[+-]\d\d:\d\d)/g, "{time}")
      .replace(/\b10\.\d+\.\d+\.\d+/g, "{ip}")
      .replace(/csi-[0-9a-f]{64}/g, "csi-{digest}")
      // How much of a long name is kept depends on the length of the hash.
      .replace(/x{230,}(?=-\{hash)/g, "{shortened}")
      .replace(/x{20,}/g, (run) => `{${run.length}x}`);
  }
}
