/**
 * Records core/v1 events and correlates them like client-go. A repeated event increments the count of the stored event.
 * Many similar events (same object and reason, different messages) within ten minutes are combined into one. Each
 * object is limited to a burst of 25 events of each type, and then one every five minutes. Suppressed events still
 * increment the count. Unlike client-go, it forgets an event once the stored event has expired.
 */
import { crc32 } from "node:zlib";
import { StatusError } from "#lib/base/errors.ts";
import { ExpiringMap } from "#lib/base/expiring-map.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import { eventTtlMs } from "#kube/contracts/event-ttl.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { dnsSubdomainErrors } from "#kube/kinds/names.ts";
import { timestamp } from "#kube/kinds/time.ts";
import { events } from "#kube/kinds/resources.ts";
import { EventSender } from "./event-sender.ts";
import type { Client } from "./types.ts";

export interface EventRecorderOptions {
  client: Client;
  clock: Clock;
  logger: Logger;
  /** The event's source.component, for example "deployment-controller". */
  component: string;
  /** The event's source.host, which kubelets set. */
  host?: string;
}

export interface EventTarget {
  apiVersion: string;
  kind: string;
  name: string;
  namespace?: string;
  uid?: string;
  resourceVersion?: string;
  fieldPath?: string;
}

export interface EventRecorder {
  event(target: EventTarget, type: "Normal" | "Warning", reason: string, message: string): void;
  /** Resolves when everything recorded so far has been sent. */
  flush(): Promise<void>;
}

const similarLimit = 10;
const similarWindowMs = 600_000;
const burst = 25;
const refillMs = 300_000;
const cacheLimit = 4096;

/** The desired state of a stored event. */
interface ObservedEvent {
  target: EventTarget;
  type: string;
  reason: string;
  message: string;
  /** True if the event aggregates similar events. */
  combined: boolean;
  name: string;
  /** Includes occurrences that the rate limit suppressed. */
  count: number;
  firstMs: number;
  lastMs: number;
  /** A create was attempted. It may have succeeded even if its response was lost. */
  mayBeStored: boolean;
}

interface SimilarEvents {
  messages: Set<string>;
  lastMs: number;
}

export function targetOf(object: KubeObject): EventTarget {
  const { name, namespace, uid, resourceVersion } = object.metadata;
  return {
    apiVersion: object.apiVersion ?? "",
    kind: object.kind ?? "",
    name: name ?? "",
    ...(namespace === undefined ? {} : { namespace }),
    ...(uid === undefined ? {} : { uid }),
    ...(resourceVersion === undefined ? {} : { resourceVersion }),
  };
}

export function createEventRecorder(options: EventRecorderOptions): EventRecorder {
  return new CorrelatingRecorder(options);
}

class CorrelatingRecorder implements EventRecorder {
  readonly #options: EventRecorderOptions;
  readonly #observed = new ExpiringMap<ObservedEvent>(cacheLimit, ({ lastMs }) => lastMs + eventTtlMs);
  readonly #similar = new ExpiringMap<SimilarEvents>(cacheLimit, ({ lastMs }) => lastMs + similarWindowMs);
  /** A bucket expires when it is full again. */
  readonly #tokens = new ExpiringMap<{ left: number; atMs: number }>(
    cacheLimit,
    ({ left, atMs }) => atMs + (burst - left) * refillMs,
  );
  readonly #sender: EventSender<ObservedEvent>;
  #sequence: number;

  constructor(options: EventRecorderOptions) {
    this.#options = options;
    // Two components may report on one object in the same millisecond, and their events need different names.
    this.#sequence = crc32(`${options.component}/${options.host ?? ""}`);
    this.#sender = new EventSender(options, (observed) => this.#store(observed));
  }

  event(target: EventTarget, type: "Normal" | "Warning", reason: string, message: string): void {
    const nowMs = this.#options.clock.nowMs();
    const targetKey = [target.kind, target.namespace, target.name, target.uid, target.apiVersion].join("/");
    const similar = `${targetKey}/${type}/${reason}`;
    const combined = this.#shouldCombine(similar, message, nowMs);
    const text = combined ? `(combined from similar events): ${message}` : message;
    const key = combined ? similar : `${similar}/${target.fieldPath ?? ""}/${message}`;
    const observed = this.#observe(key, { target, type, reason, message: text, combined }, nowMs);
    if (this.#allow(`${targetKey}/${type}`, nowMs)) this.#sender.send(observed);
  }

  flush(): Promise<void> {
    return this.#sender.flush();
  }

  /** Returns true if the window has so many distinct messages that this event must be combined. */
  #shouldCombine(key: string, message: string, nowMs: number): boolean {
    const similar = this.#similar.get(key, nowMs) ?? { messages: new Set<string>(), lastMs: nowMs };
    similar.lastMs = nowMs;
    similar.messages.add(message);
    this.#similar.set(key, similar);
    if (similar.messages.size < similarLimit) return false;
    similar.messages.delete(similar.messages.values().next().value!);
    return true;
  }

  #allow(targetKey: string, nowMs: number): boolean {
    const bucket = this.#tokens.get(targetKey, nowMs) ?? { left: burst, atMs: nowMs };
    bucket.left = Math.min(burst, bucket.left + Math.max(0, nowMs - bucket.atMs) / refillMs);
    bucket.atMs = nowMs;
    this.#tokens.set(targetKey, bucket);
    if (bucket.left < 1) return false;
    bucket.left--;
    return true;
  }

  #observe(
    key: string,
    event: Pick<ObservedEvent, "target" | "type" | "reason" | "message" | "combined">,
    nowMs: number,
  ): ObservedEvent {
    const observed = this.#observed.get(key, nowMs) ?? {
      ...event,
      name: eventName(event.target, nowMs, this.#sequence++),
      count: 0,
      firstMs: nowMs,
      lastMs: nowMs,
      mayBeStored: false,
    };
    observed.count++;
    observed.lastMs = nowMs;
    observed.target = event.target;
    observed.message = event.message;
    this.#observed.set(key, observed);
    return observed;
  }

  async #store(observed: ObservedEvent): Promise<void> {
    if (observed.mayBeStored && (await this.#patchCount(observed))) return;
    observed.mayBeStored = true;
    await this.#create(observed);
  }

  /** Returns false if the stored event no longer exists. */
  async #patchCount({ target, name, count, lastMs, message }: ObservedEvent): Promise<boolean> {
    const patch = { count, lastTimestamp: timestamp(lastMs), message };
    try {
      await this.#options.client.patch(events, namespaceOf(target), name, "strategic", patch);
    } catch (error) {
      if (error instanceof StatusError && error.code === 404) return false;
      throw error;
    }
    return true;
  }

  async #create(observed: ObservedEvent): Promise<void> {
    const { target, type, reason, message, combined, name, count, firstMs, lastMs } = observed;
    const { client, component, host } = this.#options;
    const event = {
      apiVersion: "v1",
      kind: "Event",
      metadata: { name, namespace: namespaceOf(target) },
      involvedObject: { ...target },
      reason,
      message,
      source: { component, ...(host === undefined ? {} : { host }) },
      firstTimestamp: timestamp(firstMs),
      lastTimestamp: timestamp(lastMs),
      count,
      type,
      eventTime: null,
      // client-go omits both from combined events.
      reportingComponent: combined ? "" : component,
      reportingInstance: combined ? "" : (host ?? ""),
    };
    await client.create(events, event);
  }
}

/** `sequence` distinguishes events created in the same millisecond. */
export function eventName(target: EventTarget, nowMs: number, sequence: number): string {
  const suffix = (BigInt(nowMs) * 1_000_000n + BigInt(sequence % 1_000_000)).toString(16);
  const name = `${target.name}.${suffix}`;
  // The object's name may be too long, or contain characters that an event's name must not.
  return dnsSubdomainErrors(name).length === 0 ? name : `${target.kind.toLowerCase()}.${suffix}`;
}

export function namespaceOf(target: EventTarget): string {
  return target.namespace || "default";
}

/** Inserts or refreshes an entry, and evicts the least recently set entry if the map is full. */
export function setBounded<V>(map: Map<string, V>, key: string, value: V): void {
  map.delete(key);
  map.set(key, value);
  if (map.size > cacheLimit) map.delete(map.keys().next().value!);
}
