/**
 * Runs text scenarios against a controller. A scenario starts with a "# Title" line and consists of blocks separated by
 * blank lines. A block is a command with optional indented YAML, followed by "----" and its output. Lines that start
 * with "; " are comments.
 *
 *   put [N]                              stores YAML documents, with `$n` counting from 1 to N
 *   change KIND KEY                      applies a merge patch
 *   remove KIND KEY                      deletes an object
 *   ready Pod|ReplicaSet [KEY]           marks one object, or all of the kind, as fully ready
 *   after 90s                            advances the clock (s, m, h)
 *   reject ACTION KIND REASON: MESSAGE   fails the next matching action
 *   respond ACTION                       sets the result of an action that the store does not handle
 *   plan KEY                             runs one plan
 *   settle KEY                           runs plans until one writes nothing
 *   wake                                 settles the keys that changes since the last plan have triggered
 *   lead                                 settles the controller's initial keys
 *   show KIND KEY PATH                   prints a field of an object
 *
 * Objects pass through their kind's defaulting and strategy, so the view holds what the API server would store.
 */
import { createHash, createHmac } from "node:crypto";
import { parse, parseAllDocuments, stringify } from "yaml";
import { parseGoDurationMs } from "#lib/base/duration.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { StatusReason } from "#lib/base/errors.ts";
import { applyMergePatch } from "#kube/patch/merge-patch.ts";
import type { StrategyContext } from "#kube/kinds/kind.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { PodSpec } from "#kube/kinds/types/core-v1.d.ts";
import type { Action, Controller } from "./controller.ts";
import { keyOf } from "./controller.ts";
import { findKind } from "./kinds.test-support.ts";
import type { KnownKind } from "./kinds.test-support.ts";
import { World } from "./transcript.test-support.ts";
import { describeFully } from "./scenario-output.test-support.ts";

/** Runs each scenario with a new controller, and returns the text with the actual output. */
export function runScenarios(text: string, createController: () => Controller): string {
  let scenario: Scenario | undefined;
  const blocks = text.trimEnd().split(/\n\n+/);
  const results = blocks.map((block) => {
    if (block.startsWith("# ")) scenario = new Scenario(createController());
    return runBlock(block, (command, yaml) => {
      if (scenario === undefined) throw new Error("a scenario must start with a title");
      return scenario.run(command, yaml);
    });
  });
  return `${results.join("\n\n")}\n`;
}

/** Runs the block's command, and returns the block with the actual output. */
export function runBlock(block: string, run: (command: string, yaml: string) => string[]): string {
  const lines = block.split("\n");
  const end = lines.indexOf("----");
  const input = end < 0 ? lines : lines.slice(0, end);
  const [command, ...rest] = input.filter((line) => !/^[#;] /.test(line));
  if (command === undefined) return block;
  const output = run(command, rest.map((line) => line.replace(/^ {2}/, "")).join("\n"));
  return [...input, ...(output.length > 0 ? ["----", ...output] : [])].join("\n");
}

class Scenario {
  readonly #world = new World(describeFully);
  readonly #controller: Controller;
  readonly #responses = new Map<string, unknown>();
  #changes: {
    resource: KnownKind["resource"];
    object: KubeObject | undefined;
    old: KubeObject | undefined;
  }[] = [];

  constructor(controller: Controller) {
    this.#controller = controller;
    // As in a real view, the resources that a controller reads are registered even if they have no objects.
    for (const each of controller.reads ?? []) this.#world.list(each);
    this.#world.respond = (action) => this.#respond(action);
  }

  run(command: string, yaml: string): string[] {
    const [verb = "", ...words] = command.split(" ");
    const [first = "", second = "", third = ""] = words;
    switch (verb) {
      case "put":
        for (const object of readObjects(yaml, Number(first || "1"))) this.#put(object);
        return [];
      case "change":
        this.#change(kindOf(first), second, parse(yaml));
        return [];
      case "remove":
        this.#remove(kindOf(first).resource, second);
        return [];
      case "ready":
        this.#markReady(kindOf(first), second);
        return [];
      case "after":
        this.#world.nowMs += parseGoDurationMs(first);
        return [];
      case "reject":
        this.#rejectNext(first, second, words.slice(2).join(" "));
        return [];
      case "respond":
        this.#responses.set(first, parse(yaml));
        return [];
      case "plan":
        this.#changes = [];
        return this.#world.runOnce(this.#controller, words.join(" "));
      case "settle":
        this.#changes = [];
        return this.#world.run(this.#controller, first);
      case "wake":
        return this.#settleKeys([...this.#triggeredKeys()]);
      case "lead":
        return this.#settleKeys(this.#controller.initialKeys ?? []);
      case "show":
        return this.#show(kindOf(first), second, third);
      default:
        throw new Error(`unknown command: ${command}`);
    }
  }

  #put(object: KubeObject): void {
    this.#store(kindOf(object.kind ?? "").resource, asStored(object, this.#world.nowMs));
  }

  #store(resource: KnownKind["resource"], object: KubeObject): void {
    const old = this.#world.get(resource, object.metadata.namespace, object.metadata.name ?? "");
    this.#changes.push({ resource, object: this.#world.put(resource, object), old });
  }

  #remove(resource: KnownKind["resource"], key: string): void {
    const old = this.#world.get(resource, undefined, key);
    if (old !== undefined) this.#changes.push({ resource, object: undefined, old });
    this.#world.remove(resource, key);
  }

  #settleKeys(keys: readonly string[]): string[] {
    return keys.flatMap((key) => [`woken: ${key}`, ...this.#world.run(this.#controller, key)]);
  }

  #triggeredKeys(): Set<string> {
    const keys = this.#changes.splice(0).flatMap(({ resource: { group, plural }, object, old }) =>
      this.#controller.triggers
        .filter(({ resource }) => resource.group === group && resource.plural === plural)
        .filter((trigger) => trigger.when?.(object, old) !== false)
        .flatMap((trigger) =>
          [object, old].flatMap((each) => (each ? [...trigger.keys(each, this.#world)] : [])),
        ),
    );
    return new Set(keys);
  }

  #change({ kind, resource }: KnownKind, key: string, patch: unknown): void {
    const old = this.#get(resource, key);
    const changed = applyMergePatch(old, patch) as unknown as KubeObject;
    kind.applyDefaults?.(changed);
    if (Object.hasOwn(patch as object, "spec"))
      kind.prepareUpdate?.(changed, structuredClone(old), contextAt(this.#world.nowMs));
    if (Object.hasOwn(patch as object, "status")) changed["status"] = applyMergePatch(old, patch)["status"];
    // `put` increments the generation again.
    changed.metadata.generation = (changed.metadata.generation ?? 1) - 1;
    this.#store(resource, changed);
  }

  #markReady({ resource }: KnownKind, key: string): void {
    const at = new Date(this.#world.nowMs).toISOString().replace(".000Z", "Z");
    for (const each of this.#world.list(resource)) {
      if (key !== "" && keyOf(each) !== key) continue;
      const { replicas = 1 } = each["spec"] as { replicas?: number };
      const status =
        resource.kind === "Pod"
          ? { phase: "Running", conditions: [{ type: "Ready", status: "True", lastTransitionTime: at }] }
          : { replicas, readyReplicas: replicas, availableReplicas: replicas };
      const observedGeneration = each.metadata.generation ?? 1;
      const spec = resource.kind === "Pod" ? withNodeName(each["spec"] as PodSpec) : each["spec"];
      const generation = observedGeneration - 1;
      const full = resource.kind === "Pod" ? status : { ...status, observedGeneration };
      this.#world.put(resource, {
        ...each,
        spec,
        status: full,
        metadata: { ...each.metadata, generation },
      });
    }
  }

  #rejectNext(type: string, kind: string, text: string): void {
    const colon = text.indexOf(": ");
    const reason = text.slice(0, colon);
    const message = text.slice(colon + 2);
    this.#world.reject = (action) => {
      if (action.type !== type || !("resource" in action) || action.resource.kind !== kind) return undefined;
      this.#world.reject = () => undefined;
      return new StatusError(reason as StatusReason, message);
    };
  }

  #respond(action: Action): unknown {
    if (action.type === "digest") {
      const hash = action.key === undefined ? createHash("sha256") : createHmac("sha256", action.key);
      return hash.update(action.text).digest(action.encoding);
    }
    return this.#responses.get(action.type) ?? [];
  }

  #show({ resource }: KnownKind, key: string, path: string): string[] {
    let value: unknown = this.#get(resource, key);
    for (const name of path.split(".")) value = (value as Record<string, unknown> | undefined)?.[name];
    return stringify(value ?? null, { lineWidth: 0 })
      .trimEnd()
      .split("\n");
  }

  #get(resource: KnownKind["resource"], key: string): KubeObject {
    const found = this.#world.list(resource).find((each) => keyOf(each) === key);
    if (found === undefined) throw new Error(`${resource.kind} ${key} not found`);
    return found;
  }
}

/** Returns the object as the API server would store it on creation, except that its status is kept. */
export function asStored(object: KubeObject, nowMs: number): KubeObject {
  const { kind } = kindOf(object.kind ?? "");
  if (kind.namespaced) object.metadata.namespace ??= "default";
  if (Object.hasOwn(kind.subresources ?? {}, "status")) object["spec"] ??= {};
  kind.applyDefaults?.(object);
  const { status, spec } = object as { status?: unknown; spec?: { username?: string; groups?: string[] } };
  const { username = "somebody", groups = [] } = spec ?? {};
  kind.prepareCreate?.(object, contextAt(nowMs, { name: username, groups }));
  if (status !== undefined) object["status"] = status;
  delete object.metadata.generation;
  return object;
}

function contextAt(
  nowMs: number,
  user: StrategyContext["user"] = { name: "somebody", groups: [] },
): StrategyContext {
  const now = new Date(nowMs).toISOString().replace(".000Z", "Z");
  return { newUid: () => "a-uid", now, user, warn: () => undefined, namespace: "default" };
}

/** Assigns the pod to its nodeName, to the node that its affinity requires, or else to node-1. */
function withNodeName(spec: PodSpec): PodSpec {
  const [term] =
    spec.affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution?.nodeSelectorTerms ?? [];
  const nodeName = spec.nodeName ?? term?.matchFields?.[0]?.values?.[0] ?? "node-1";
  return { ...spec, nodeName };
}

/** Parses the YAML documents `count` times, replacing `$n` with the iteration number. */
export function readObjects(yaml: string, count: number): KubeObject[] {
  const objects: KubeObject[] = [];
  for (let number = 1; number <= count; number++) {
    for (const document of parseAllDocuments(yaml.replaceAll("$n", String(number)))) {
      const [error] = document.errors;
      if (error !== undefined) throw error;
      objects.push(document.toJS() as KubeObject);
    }
  }
  return objects;
}

export function kindOf(name: string): KnownKind {
  const found = findKind(name);
  if (found === undefined) throw new Error(`unknown kind ${name}`);
  return found;
}
