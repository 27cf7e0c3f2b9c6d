/** The benchmarks' datastore client interface, and its implementation for an in-process replica. */
import type { Backend } from "#lib/backend/backend.ts";
import { StatusError } from "#lib/base/errors.ts";
import { prefixEnd } from "#lib/backend/key-range.ts";

export interface Client {
  /** Resolves once the write is durable on a quorum. */
  put(key: string, value: Uint8Array): Promise<void>;
  /** Puts all keys in one transaction. etcd allows at most 128. */
  putAll(keys: string[], value: Uint8Array): Promise<void>;
  /** Does a linearizable read of one key. Rejects if the key does not exist. */
  get(key: string): Promise<void>;
  listKeys(prefix: string): Promise<string[]>;
  /**
   * Once resolved, delivers in order every value that is put under the prefix. Returns a function that cancels the
   * watch.
   */
  watch(prefix: string, onValue: (value: Uint8Array) => void): Promise<() => void>;
}

export type WriteClient = Pick<Client, "put" | "listKeys">;

/** Calls the replica directly, as Trivet's API server does. */
export function backendClient(backend: Backend): Client {
  return {
    async put(key, value) {
      await backend.transact({ compare: [], success: [{ type: "put", key, value }], failure: [] });
    },
    async putAll(keys, value) {
      const success = keys.map((key) => ({ type: "put" as const, key, value }));
      await backend.transact({ compare: [], success, failure: [] });
    },
    async get(key) {
      if ((await backend.range({ key })).kvs.length !== 1) throw keyNotFound(key);
    },
    async listKeys(prefix) {
      const { kvs } = await backend.range({ key: prefix, end: prefixEnd(prefix), keysOnly: true });
      return kvs.map(({ key }) => key);
    },
    async watch(prefix, onValue) {
      const fromRevision = (await backend.readRevision()) + 1;
      const watch = backend.watch(
        { key: prefix, end: prefixEnd(prefix), fromRevision },
        {
          onEvents(events) {
            for (const { kv } of events) onValue(kv.value);
          },
          onEnd(error) {
            if (error !== undefined) throw error;
          },
        },
      );
      return () => watch.cancel();
    },
  };
}

export function keyNotFound(key: string): StatusError {
  return new StatusError("NotFound", `key ${key} not found`);
}
