/**
 * Tracks the objects of one resource whose latest value cannot be decrypted. A request that would include such an
 * object fails, as in upstream, because a controller would treat an omitted object as deleted.
 */
import type { KeyValue } from "#lib/backend/backend.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { StatusCause } from "#lib/base/errors.ts";
import { internalError, qualifiedResourceName } from "#lib/base/status.ts";
import type { GroupResource } from "#lib/base/status.ts";

const maxCauses = 100;

export class UnreadableObjects {
  readonly #failures = new Map<string, Error>();

  get size(): number {
    return this.#failures.size;
  }

  /** Records or clears the key's failure. Returns true if the value is unreadable. */
  track({ key, failure }: Pick<KeyValue, "key" | "failure">): boolean {
    if (failure !== undefined) this.#failures.set(key, failure);
    else if (this.#failures.size > 0) this.#failures.delete(key);
    return failure !== undefined;
  }

  clear(): void {
    this.#failures.clear();
  }

  /** Returns the next unreadable object in round-robin order. */
  next(): { key: string; failure: Error } | undefined {
    for (const [key, failure] of this.#failures) {
      this.#failures.delete(key);
      this.#failures.set(key, failure);
      return { key, failure };
    }
    return undefined;
  }

  /** Throws an internal error if this object is unreadable. */
  check(key: string): void {
    const failure = this.#failures.get(key);
    if (failure !== undefined) throw internalError(failure);
  }

  /** Throws an error that names the unreadable objects under `prefix`. `name` limits the check to that name. */
  checkPrefix(resource: GroupResource, prefix: string, name: string | undefined): void {
    if (this.#failures.size === 0) return;
    const causes: StatusCause[] = [...this.#failures.keys()]
      .filter((key) => key.startsWith(prefix) && (name === undefined || key.endsWith(`/${name}`)))
      .sort()
      .slice(0, maxCauses)
      .map((key) => ({
        reason: "UnexpectedServerResponse",
        field: key,
        message: `StorageError: corrupt object, Code: 7, Key: ${key}, ResourceVersion: 0, AdditionalErrorMsg: data from the storage is not transformable revision=0: ${this.#failures.get(key)?.message}`,
      }));
    if (causes.length > 0) throw storageReadError(resource, causes);
  }
}

function storageReadError(resource: GroupResource, causes: StatusCause[]): StatusError {
  const others = causes.length > 1 ? ` (and ${causes.length - 1} more)` : "";
  const message = `failed to read one or more ${qualifiedResourceName(resource)} from the storage: ${causes[0]?.message}${others}`;
  if (causes.length === maxCauses)
    causes.push({ reason: "FieldValueTooMany", message: "too many errors, the list is truncated" });
  return new StatusError("StorageReadError", message, {
    details: {
      name: "list",
      ...(resource.group && { group: resource.group }),
      kind: resource.resource,
      causes,
    },
  });
}

export function unreadableError(key: string, failure: Error): Error {
  return internalError(`unable to transform key "${key}": ${failure.message}`);
}
