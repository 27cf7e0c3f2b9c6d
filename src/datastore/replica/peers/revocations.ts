/**
 * Decides whether a peer certificate belongs to a removed node. Each removal raises the epoch of the node's name, and a
 * node that joins under that name gets the new epoch in all its certificates. Only an earlier epoch is rejected, and a
 * key that a witness has replaced. A replica that lags therefore accepts every current member, whatever its key and
 * its member ID have become.
 */
import { hash } from "node:crypto";
import type { X509Certificate } from "node:crypto";
import * as v from "valibot";
import type { Backend, KeyValue } from "#lib/backend/backend.ts";
import { prefixEnd } from "#lib/backend/key-range.ts";
import { tryParseJson } from "#lib/base/validate.ts";

/** The cluster keeps one record for each node name here. */
export const credentialPrefix = "/trivet/node-credentials/";

const recordSchema = v.object({
  keyHash: v.optional(v.string()),
  formerKeyHashes: v.optional(v.array(v.string())),
  memberGroup: v.optional(v.string()),
  sinceMs: v.number(),
  epoch: v.optional(v.number()),
});
type NameRecord = v.InferOutput<typeof recordSchema>;

const retryIntervalMs = 1000;

export class Revocations {
  /** Only the names with an epoch or with former keys. */
  readonly #records = new Map<string, NameRecord>();
  #onChange: (() => void) | undefined;

  has(name: string, certificate: X509Certificate): boolean {
    const record = this.#records.get(name);
    if (record === undefined) return false;
    const keyHash = hash("sha256", certificate.publicKey.export({ format: "der", type: "spki" }));
    if (record.formerKeyHashes?.includes(keyHash)) return true;
    const epoch = /(?:^|, )DNS:epoch_(\d+)/.exec(certificate.subjectAltName ?? "")?.[1] ?? 0;
    if (Number(epoch) >= epochOf(record)) return false;
    // The registered key identifies the name's current machine, even in a certificate that states no epoch.
    return keyHash !== record.keyHash;
  }

  onChange(callback: () => void): void {
    this.#onChange = callback;
  }

  /** Needs no quorum. A spare has no data, and knows the records only once it has reached another member. */
  async follow(backend: Backend, isStopped: () => boolean): Promise<void> {
    if (isStopped()) return;
    const retry = () => void setTimeout(() => void this.follow(backend, isStopped), retryIntervalMs).unref();
    const range = { key: credentialPrefix, end: prefixEnd(credentialPrefix) };
    try {
      const { kvs, revision } = await backend.range({ ...range, serializable: true });
      this.#update(kvs);
      backend.watch(
        { ...range, fromRevision: revision + 1 },
        { onEvents: (events) => this.#update(events.map(({ kv }) => kv)), onEnd: retry },
      );
    } catch {
      retry();
    }
  }

  #update(kvs: readonly KeyValue[]): void {
    for (const { key, value } of kvs) {
      const [name, record] = [key.slice(credentialPrefix.length), tryParseJson(recordSchema, value)];
      if (record !== undefined && (epochOf(record) > 0 || record.formerKeyHashes))
        this.#records.set(name, record);
      else this.#records.delete(name);
    }
    if (kvs.length > 0) this.#onChange?.();
  }
}

/** Whether the record says that the node was removed, and that no other has joined under its name. */
export function isRemoval(record: unknown): boolean {
  return v.is(recordSchema, record) && record.keyHash === undefined && record.memberGroup === undefined;
}

/** The epoch is the time of the name's last removal, or 0 if there was none. */
export function epochOf(record: unknown): number {
  if (!v.is(recordSchema, record)) return 0;
  return isRemoval(record) ? record.sinceMs : (record.epoch ?? 0);
}

/** Returns the SANs that state an epoch in a peer certificate. No node name contains an underscore. */
export function epochHosts(epoch = 0): string[] {
  return epoch === 0 ? [] : [`epoch_${epoch}`];
}
