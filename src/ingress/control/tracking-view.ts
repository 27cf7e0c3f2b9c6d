/**
 * Provides the cluster's objects to one computation of the ingress routing table (a plan). It tracks which objects were
 * read, so that changes to other objects do not trigger a new plan.
 */
import { hash } from "node:crypto";
import { rootCertificates } from "node:tls";
import { equalJson } from "#lib/base/json.ts";
import type { IndexedInformer } from "#kube/client/informer.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { endpointSlices } from "#kube/kinds/resources.ts";
import { accountKey, thumbprintOf } from "../acme/account.ts";
import { keyOf, oldestFirst } from "../plan/view.ts";
import type { DataKind, KeyPair, Kind, Objects, View } from "../plan/view.ts";
import { trustAnchorsIn, keyPairOf } from "./certificates.ts";
import { serviceOf } from "./object-cache.ts";
import type { ObjectCache } from "./object-cache.ts";

export class TrackingView implements View {
  /** The Secrets whose certificates the plan has read. */
  readonly tlsSecrets = new Set<Objects["Secret"]>();
  /** The informers of the objects whose whole data the plan has read. */
  readonly wholeObjects = new Set<IndexedInformer>();
  readonly isReserved: View["isReserved"];
  readonly #cache: ObjectCache;
  readonly #lists = new Map<Kind, KubeObject[]>();
  readonly #readKeys = new Set<string>();
  /** Converted CA bundles by their text. Each plan inherits those that the previous plan used. */
  readonly #anchors = new Map<string, string | undefined>();
  readonly #previousAnchors: ReadonlyMap<string, string | undefined>;

  constructor(cache: ObjectCache, isReserved: View["isReserved"], previous?: TrackingView) {
    this.#previousAnchors = previous ? previous.#anchors : new Map();
    this.#cache = cache;
    this.isReserved = isReserved;
  }

  list<K extends Kind>(kind: K): Objects[K][] {
    const all = (): KubeObject[] => this.#cache.list(kind).sort(oldestFirst);
    return this.#lists.getOrInsertComputed(kind, all) as Objects[K][];
  }

  get<K extends Kind>(kind: K, key: string): Objects[K] | undefined {
    this.#readKeys.add(`${kind} ${key}`);
    return this.#cache.get(kind, key);
  }

  dataOf(kind: DataKind, key: string): Record<string, string> | undefined {
    const object = this.get(kind, key);
    if (object === undefined) return undefined;
    const informer = this.#cache.watchWhole(kind, object);
    this.wholeObjects.add(informer);
    return (informer.get(key) as Objects[DataKind] | undefined)?.data;
  }

  slicesOf(serviceKey: string): Objects["EndpointSlice"][] {
    this.#readKeys.add(`EndpointSlice ${serviceKey}`);
    return this.#cache.view.byIndex(endpointSlices, "service", serviceKey);
  }

  keyPairOf(secret: Objects["Secret"]): KeyPair | string {
    this.tlsSecrets.add(secret);
    return keyPairOf(secret);
  }

  trustAnchorsIn(text: string): string | undefined {
    return this.#anchors.getOrInsertComputed(text, () =>
      this.#previousAnchors.has(text) ? this.#previousAnchors.get(text) : trustAnchorsIn(text),
    );
  }

  publicCaBundle(): string {
    return `${rootCertificates.join("\n")}\n`;
  }

  digest(text: string): string {
    return hash("sha256", text).slice(0, 32);
  }

  acmeThumbprint(): string | undefined {
    return thumbprintOf(this.get("Secret", accountKey));
  }

  /** Returns true if this change could alter the plan. */
  dependsOn(kind: Kind, object: KubeObject | undefined, old: KubeObject | undefined): boolean {
    const isRead = (each: KubeObject | undefined): boolean =>
      each !== undefined &&
      this.#readKeys.has(`${kind} ${kind === "EndpointSlice" ? serviceOf(each) : keyOf(each)}`);
    if (!this.#lists.has(kind) && !isRead(object) && !isRead(old)) return false;
    return object === undefined || old === undefined || !equalJson(planInputsOf(object), planInputsOf(old));
  }
}

/** Returns the fields that a plan reads. Only Node and Service statuses are inputs; other statuses are its output. */
function planInputsOf({
  metadata: { labels, annotations, uid, generation },
  status,
  ...rest
}: KubeObject): object {
  const isRead = rest.kind === "Node" || rest.kind === "Service";
  return { labels, annotations, uid, generation, ...rest, ...(isRead && { status }) };
}
