/**
 * Runs plans against an in-memory fake of the API, which covers the simple cases. Actions are logged to a transcript
 * that tests compare as text.
 */
import { increment } from "#lib/base/exact-json.ts";
import { applyMergePatch } from "#kube/patch/merge-patch.ts";
import { applyStrategicMergePatch } from "#kube/patch/strategic.ts";
import { StatusError } from "#lib/base/errors.ts";
import { apiVersionOf } from "#kube/kinds/object.ts";
import type { KubeObject, Resource } from "#kube/kinds/object.ts";
import type { Action, Controller, View } from "./controller.ts";
import { keyOf } from "./controller.ts";
import { findKind } from "./kinds.test-support.ts";
import { viewIndexes } from "./indexes.ts";

export class World implements View {
  nowMs = Date.parse("2026-01-01T00:00:00Z");
  /** The offset of the wall clock from `nowMs`, which plans receive as their monotonic time. */
  wallClockErrorMs = 0;
  readonly transcript: string[] = [];
  /** Fails an action by returning an error. */
  reject: (action: Action) => StatusError | undefined = () => undefined;
  /** Returns the result of an action that the store does not handle. */
  respond: (action: Action) => unknown = () => [];
  readonly #describe: Describe;
  readonly #objects = new Map<string, { resource: Resource; objects: Map<string, KubeObject> }>();
  #version = 0;
  #nameCounter = 0;
  /** The number of attempted writes. */
  #writeCount = 0;

  constructor(describe: Describe = describeBriefly) {
    this.#describe = describe;
  }

  put<T extends KubeObject>(
    resource: Resource<T>,
    object: Partial<Omit<T, "metadata">> & { metadata: KubeObject["metadata"] },
  ): T {
    return this.#store(resource, object as KubeObject) as T;
  }

  /** Runs plans until one writes nothing, at most `rounds` times. Returns the new transcript lines. */
  run(controller: Controller, key: string, rounds = 10): string[] {
    const start = this.transcript.length;
    for (let round = 0; round < rounds; round++) {
      const before = this.transcript.length;
      const writeCount = this.#writeCount;
      this.#runOnce(controller, key);
      if (this.#writeCount > writeCount) continue;
      // This round only emitted events and requeues. Drop the lines that an earlier round already logged.
      const logged = new Set(this.transcript.slice(start, before));
      const newLines = this.transcript.splice(before).filter((line) => !logged.has(line));
      this.transcript.push(...newLines);
      break;
    }
    return this.transcript.slice(start);
  }

  /** Runs one plan, and returns the new transcript lines. */
  runOnce(controller: Controller, key: string): string[] {
    const start = this.transcript.length;
    this.#runOnce(controller, key);
    return this.transcript.slice(start);
  }

  remove(resource: Resource, key: string): void {
    this.#all(resource).delete(key);
  }

  resources(): readonly Resource[] {
    return [...this.#objects.values()].map((each) => each.resource);
  }

  get<T extends KubeObject>(
    resource: Resource<T>,
    namespace: string | undefined,
    name: string,
  ): T | undefined {
    const key = namespace === undefined || namespace === "" ? name : `${namespace}/${name}`;
    return this.#all(resource).get(key) as T | undefined;
  }

  list<T extends KubeObject>(resource: Resource<T>, namespace?: string): T[] {
    return [...this.#all(resource).values()].filter(
      (each) => namespace === undefined || each.metadata.namespace === namespace,
    ) as T[];
  }

  byIndex<T extends KubeObject>(resource: Resource<T>, index: string, ...values: string[]): T[] {
    return this.list(resource).filter((each) =>
      values.every((value) => viewIndexes[index]!(each).includes(value)),
    );
  }

  #runOnce(controller: Controller, key: string): void {
    try {
      const plan = controller.plan(this, key, this.nowMs + this.wallClockErrorMs, this.nowMs);
      let step = plan.next();
      while (step.done !== true) {
        const { result, rejection } = this.#tryExecute(step.value);
        step = rejection === undefined ? plan.next(result) : plan.throw(rejection);
      }
    } catch (error) {
      if (!(error instanceof StatusError)) throw error;
      this.transcript.push(`retry: ${error.message}`);
    }
  }

  #tryExecute(action: Action): { result?: unknown; rejection?: StatusError } {
    if (isWrite(action)) this.#writeCount++;
    const rejection = this.reject(action);
    if (rejection !== undefined) return { rejection };
    try {
      return { result: this.#execute(action) };
    } catch (error) {
      if (error instanceof StatusError) return { rejection: error };
      throw error;
    }
  }

  #execute(action: Action): unknown {
    const old = this.#target(action);
    const result = this.#apply(action, old);
    this.transcript.push(...this.#describe(action, old, result as KubeObject | undefined));
    return result;
  }

  #target(action: Action): KubeObject | undefined {
    switch (action.type) {
      case "update":
      case "delete":
        return this.#all(action.resource).get(keyOf(action.object));
      case "patch":
        return this.get(action.resource, action.namespace, action.name);
      default:
        return undefined;
    }
  }

  #apply(action: Action, old: KubeObject | undefined): unknown {
    switch (action.type) {
      case "get":
        if (action.subresource !== undefined) return this.respond(action);
        return this.get(action.resource, action.namespace, action.name) ?? notFound(action);
      case "list":
        return this.#select(action);
      case "listPage": {
        // Scenarios script these pages, to test compaction and progress.
        if (action.isMetadataOnly) return this.respond(action);
        const keys = [...this.#all(action.resource).keys()]
          .filter((key) => key > (action.continue ?? ""))
          .sort();
        const items = keys.slice(0, action.limit).map((key) => this.#all(action.resource).get(key));
        return { items, next: keys.length > action.limit ? keys[action.limit - 1] : undefined };
      }
      case "create":
        // Reviews return a result and are not stored.
        return isWrite(action) ? this.#store(action.resource, action.object) : this.respond(action);
      case "update":
        return this.#store(action.resource, action.object, action.subresource === undefined);
      case "patch":
        if (old === undefined && action.patchType === "apply" && action.subresource === undefined)
          return this.#store(action.resource, action.patch as KubeObject);
        return old === undefined
          ? notFound(action)
          : this.#store(action.resource, patched(old, action), action.subresource === undefined);
      case "delete":
        return this.#delete(action);
      case "deleteCollection":
        for (const each of this.list(action.resource, action.namespace))
          this.#all(action.resource).delete(keyOf(each));
        return undefined;
      case "event":
      case "requeueAfter":
        return undefined;
      default:
        return this.respond(action);
    }
  }

  #select({ resource, namespace, labelSelector }: Action & { type: "list" }): KubeObject[] {
    const requirements = (labelSelector ?? "").split(",").filter((each) => each !== "");
    return this.list(resource, namespace).filter(({ metadata }) =>
      requirements.every((each) => metadata.labels?.[each.split("=")[0]!] === each.split("=").at(-1)),
    );
  }

  /** An object with finalizers only gets a deletionTimestamp. */
  #delete({ resource, object }: Action & { type: "delete" }): void {
    const all = this.#all(resource);
    const key = keyOf(object);
    const stored = all.get(key);
    if (stored === undefined || (stored.metadata.finalizers ?? []).length === 0) {
      all.delete(key);
      return;
    }
    const deletionTimestamp = new Date(this.nowMs).toISOString().replace(".000Z", "Z");
    all.set(key, { ...stored, metadata: { ...stored.metadata, deletionTimestamp } });
  }

  #store(resource: Resource, object: KubeObject, changesSpec = true): KubeObject {
    const stored = structuredClone(object);
    const { metadata } = stored;
    metadata.name ??= `${metadata.generateName}${++this.#nameCounter}`;
    metadata.uid ??= `${resource.plural}-${metadata.name}`;
    metadata.creationTimestamp ??= new Date(this.nowMs + this.#version).toISOString();
    metadata.resourceVersion = String(++this.#version);
    if (changesSpec) metadata.generation = increment(metadata.generation ?? 0);
    stored.apiVersion ??= apiVersionOf(resource);
    stored.kind ??= resource.kind;
    const kind = findKind(stored.kind)?.kind;
    if (kind === undefined || "status" in (kind.subresources ?? {})) {
      stored["spec"] ??= {};
      stored["status"] ??= {};
    }
    this.#all(resource).set(keyOf(stored), stored);
    return stored;
  }

  #all(resource: Resource | Resource<never>): Map<string, KubeObject> {
    const key = `${resource.group}/${resource.plural}`;
    let found = this.#objects.get(key);
    if (found === undefined) this.#objects.set(key, (found = { resource, objects: new Map() }));
    return found.objects;
  }
}

function isWrite(action: Action): boolean {
  switch (action.type) {
    case "create":
      return findKind(action.resource.kind)?.kind.stored !== false;
    case "update":
    case "patch":
    case "delete":
    case "deleteCollection":
    case "post":
      return true;
    default:
      return false;
  }
}

/** Formats an executed action as transcript lines. */
export type Describe = (
  action: Action,
  old: KubeObject | undefined,
  result: KubeObject | undefined,
) => string[];

/** Returns one line per action, and none for get and list. */
function describeBriefly(
  action: Action,
  _old: KubeObject | undefined,
  result: KubeObject | undefined,
): string[] {
  switch (action.type) {
    case "get":
    case "list":
    case "listPage":
      return [];
    case "create":
      return [
        `create ${formatName(action.resource, result?.metadata === undefined ? action.object : result)}`,
      ];
    case "update":
      return [
        `update ${action.subresource === undefined ? "" : `${action.subresource} of `}${formatName(action.resource, action.object)}`,
      ];
    case "patch":
      return [`patch ${action.resource.kind} ${action.name} ${JSON.stringify(withoutUid(action.patch))}`];
    case "delete":
      return [`delete ${action.resource.kind} ${action.object.metadata.name}`];
    case "event":
      return [`event ${action.eventType} ${action.reason}: ${action.message}`];
    case "requeueAfter":
      return [`requeue after ${action.delayMs} ms`];
    default:
      return [action.type];
  }
}

function formatName(resource: Resource, object: KubeObject): string {
  const { replicas } = (object["spec"] ?? {}) as { replicas?: number };
  const size = resource.kind.endsWith("Set") && replicas !== undefined ? ` (${replicas})` : "";
  const { name } = object.metadata;
  return name === undefined ? resource.kind : `${resource.kind} ${name}${size}`;
}

function patched(old: KubeObject, { resource, patchType, patch }: Action & { type: "patch" }): KubeObject {
  const { uid: _, resourceVersion: __, ...metadata } = (patch as Partial<KubeObject>).metadata ?? {};
  const body = { ...(patch as object), metadata };
  const schema = findKind(resource.kind)?.schema;
  const result =
    patchType === "strategic" ? applyStrategicMergePatch(old, body, schema) : applyMergePatch(old, body);
  return result as unknown as KubeObject;
}

function notFound({ resource, name }: { resource: Resource; name: string }): never {
  throw new StatusError("NotFound", `${resource.plural} "${name}" not found`);
}

function withoutUid(patch: unknown): unknown {
  const { metadata, ...rest } = patch as { metadata?: Record<string, unknown> };
  const { uid: _, resourceVersion: __, ...kept } = metadata ?? {};
  return { ...rest, ...(Object.keys(kept).length === 0 ? {} : { metadata: kept }) };
}
