/**
 * Stores objects with optimistic concurrency. Provides create, consistent and cached reads, and upstream's
 * GuaranteedUpdate, which first tries the cached state and retries with the latest state if that was stale. It handles
 * keys, bytes and revisions, and has no kind-specific logic.
 */
import { StatusError } from "#lib/base/errors.ts";
import type { Backend, Operation } from "#lib/backend/backend.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { deepEqual } from "#kube/kinds/equality.ts";
import { Entry } from "./cache/entry.ts";
import type { WatchHub } from "./cache/watch-hub.ts";
import { objectKey } from "./registry.ts";
import type { StoredResource, Companions } from "./registry.ts";
import { alreadyExistsError, conflictError, modifiedMessage, notFoundError } from "#lib/base/status.ts";
import type { GroupResource } from "#lib/base/status.ts";

export interface ObjectLocation {
  stored: StoredResource;
  groupResource: GroupResource;
  namespace: string;
  name: string;
}

/** Performs a write instead of the backend, so that it can add operations to the transaction. */
export type Writer = Pick<Backend, "transact">;

export interface WriteControl {
  /** Rejects the write unless this is still the leader's Raft term. */
  fenceTerm?: number | undefined;
  dryRun?: boolean;
  /** See `Transaction.obeysQuota`. It does not apply to an object that is being deleted. */
  obeysQuota?: boolean;
  /** Receives the revision of each committed write, for the audit author index. */
  authorRecorder?: { wrote(revision: number): void } | undefined;
}

export interface UpdateDecision {
  type: "put" | "delete";
  object: KubeObject;
  companions?: Companions | undefined;
  writer?: Writer | undefined;
}

/** The state that is passed to `decide`. `object` is a copy that it may modify. */
export interface CurrentState {
  object: KubeObject;
  revision: number;
  entry: Entry;
}

/** One writer wins each round, so this many concurrent writers of one object all succeed. */
const maxAttempts = 1000;
/** Limits the attempts that fail although the object is unchanged, because of conflicts on its companion keys. */
const maxCompanionConflicts = 32;

/** A value to be reserved with a new object, such as a Service IP, was just taken. The caller must allocate again. */
export class ReservationTaken extends Error {
  override name = "ReservationTaken";
}

export class ObjectStore {
  readonly #backend: Backend;
  readonly #hub: WatchHub;

  constructor(backend: Backend, hub: WatchHub) {
    this.#backend = backend;
    this.#hub = hub;
  }

  /** Returns the latest state, which reflects every acknowledged write. */
  async readNewest(location: ObjectLocation): Promise<Entry | undefined> {
    await this.#hub.waitForNewest();
    return this.read(location);
  }

  /** Returns a state that is at least as new as the cache. Only an evicted value needs a promise. */
  read({ stored, namespace, name }: ObjectLocation): Entry | undefined | Promise<Entry | undefined> {
    const listed = stored.cache.findServed(objectKey(stored, namespace, name));
    return listed && this.#hub.reader.readLatest(stored.cache, listed);
  }

  /** Returns undefined if the object is not in memory. Only `readNewest` can tell that it does not exist. */
  cached({ stored, namespace, name }: ObjectLocation): Entry | undefined {
    return stored.cache.findServed(objectKey(stored, namespace, name))?.resident;
  }

  /** Stores a new object. Throws AlreadyExists if the name is taken. */
  async create(
    location: ObjectLocation,
    object: KubeObject,
    control: WriteControl & { companions?: Companions | undefined; writer?: Writer | undefined },
  ): Promise<Entry> {
    const key = objectKey(location.stored, location.namespace, location.name);
    const value = location.stored.codec.withVersion(object.apiVersion).encode(object);
    if (control.dryRun === true) {
      const existing = await this.readNewest(location);
      if (existing !== undefined) throw nameTakenError(location, existing);
      return this.#entryOf(location, key, value, Number(object.metadata.resourceVersion ?? 0));
    }
    const result = await (control.writer ?? this.#backend).transact({
      compare: [{ key, operator: "=", target: "create", number: 0 }, ...(control.companions?.compare ?? [])],
      success: [{ type: "put", key, value }, ...(control.companions?.operations ?? [])],
      failure: [],
      obeysQuota: control.obeysQuota === true,
      ...(control.fenceTerm === undefined ? {} : { fenceTerm: control.fenceTerm }),
    });
    if (!result.succeeded) {
      const existing = await this.readNewest(location);
      if (control.companions === undefined || existing !== undefined)
        throw nameTakenError(location, existing);
      throw new ReservationTaken();
    }
    control.authorRecorder?.wrote(result.revision);
    return this.#writtenEntry(location, key, value, result.revision);
  }

  /**
   * Updates or deletes an object. `decide` receives the current state (undefined if the object is missing and
   * `mayCreate` is set) and returns the write. It is called again after a conflict, and also if it threw on a stale
   * state. A put that changes nothing is skipped, unless the stored version or encryption key is outdated.
   */
  async update(
    location: ObjectLocation,
    control: WriteControl & { mayCreate?: boolean },
    decide: (current: CurrentState | undefined) => Promise<UpdateDecision> | UpdateDecision,
  ): Promise<{ entry: Entry; deleted: boolean; created: boolean; revision: number }> {
    const key = objectKey(location.stored, location.namespace, location.name);
    let current = location.stored.cache.find(key)?.resident;
    let isFresh = false;
    if (current === undefined) {
      current = await this.readNewest(location);
      isFresh = true;
    }
    for (
      let attempt = 0, companionConflicts = 0;
      attempt < maxAttempts && companionConflicts < maxCompanionConflicts;
      attempt++
    ) {
      if (current === undefined && control.mayCreate !== true) {
        throw notFoundError(location.groupResource, location.name);
      }
      let decision: UpdateDecision;
      try {
        decision = await decide(
          current === undefined
            ? undefined
            : { object: current.decode(), revision: current.revision, entry: current },
        );
      } catch (error) {
        if (isFresh) throw error;
        const newest = await this.readNewest(location);
        isFresh = true;
        if (newest?.revision === current?.revision) throw error;
        current = newest;
        continue;
      }
      const written = await this.#write(location, key, current, decision, control, isFresh);
      if (written !== undefined) return { ...written, created: current === undefined };
      const attemptedRevision = current?.revision;
      current = await this.readNewest(location);
      if (current?.revision === attemptedRevision) companionConflicts++;
      isFresh = true;
    }
    throw conflictError(location.groupResource, location.name, modifiedMessage);
  }

  /** Returns undefined on a conflict. */
  async #write(
    location: ObjectLocation,
    key: string,
    current: Entry | undefined,
    decision: UpdateDecision,
    control: WriteControl,
    isFresh: boolean,
  ): Promise<{ entry: Entry; deleted: boolean; revision: number } | undefined> {
    const revision = current?.revision ?? 0;
    const codec = location.stored.codec.withVersion(decision.object.apiVersion);
    const value = codec.encode(decision.object);
    if (
      decision.type === "put" &&
      current !== undefined &&
      (current.codec !== codec || current.mayEqual(value)) &&
      sameObject(current, decision.object) &&
      // A deletion keeps the stored version, so repeating it changes nothing.
      !(current.hasOutdatedVersion && codec === location.stored.codec) &&
      !(await this.#backend.hasOutdatedEncryption?.(key))
    ) {
      if (isFresh || control.dryRun === true) return { entry: current, deleted: false, revision };
      const newest = await this.readNewest(location);
      return newest?.revision === revision ? { entry: current, deleted: false, revision } : undefined;
    }
    if (control.dryRun === true) {
      return {
        entry: this.#entryOf(location, key, value, revision),
        deleted: decision.type === "delete",
        revision,
      };
    }
    const operation: Operation =
      decision.type === "put" ? { type: "put", key, value } : { type: "delete", key };
    const result = await (decision.writer ?? this.#backend).transact({
      compare: [
        { key, operator: "=", target: "mod", number: revision },
        ...(decision.companions?.compare ?? []),
      ],
      success: [operation, ...(decision.companions?.operations ?? [])],
      failure: [],
      obeysQuota: control.obeysQuota === true && decision.object.metadata.deletionTimestamp === undefined,
      ...(control.fenceTerm === undefined ? {} : { fenceTerm: control.fenceTerm }),
    });
    if (!result.succeeded) return undefined;
    control.authorRecorder?.wrote(result.revision);
    const isDelete = decision.type === "delete";
    return {
      // A deleted object is returned with its last resourceVersion, as in upstream.
      entry: isDelete
        ? this.#entryOf(location, key, value, revision)
        : this.#writtenEntry(location, key, value, result.revision),
      deleted: isDelete,
      revision: result.revision,
    };
  }

  /** Returns the entry for a committed write. The watch cache often has it before the write returns. */
  #writtenEntry(location: ObjectLocation, key: string, value: Buffer, revision: number): Entry {
    const cached = location.stored.cache.find(key)?.resident;
    return cached?.revision === revision ? cached : this.#entryOf(location, key, value, revision);
  }

  #entryOf(location: ObjectLocation, key: string, value: Buffer, revision: number): Entry {
    const codec = location.stored.codec.of(value);
    const item = revision === 0 ? codec.itemWithoutRevision(value) : codec.item(value, revision);
    return new Entry(codec, { key, namespace: location.namespace, name: location.name }, item, revision);
  }
}

function nameTakenError(location: ObjectLocation, existing: Entry | undefined): StatusError {
  const error = alreadyExistsError(location.groupResource, location.name);
  if (existing?.decode().metadata.deletionTimestamp === undefined) return error;
  return new StatusError(error.reason, `object is being deleted: ${error.message}`, {
    details: error.details ?? {},
  });
}

function sameObject(current: Entry, object: KubeObject): boolean {
  const before = current.decode();
  const { resourceVersion: _before, ...metadataBefore } = before.metadata;
  const { resourceVersion: _after, ...metadataAfter } = object.metadata;
  return strictEqual({ ...before, metadata: metadataBefore }, { ...object, metadata: metadataAfter });
}

/** Compares serialized forms: unlike in `deepEqual`, an empty list differs from a missing one. */
function strictEqual(left: unknown, right: unknown): boolean {
  return deepEqual(left, right) && JSON.stringify(left).length === JSON.stringify(right).length;
}
