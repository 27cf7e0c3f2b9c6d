/**
 * Updates the WireGuard directory (the list of nodes and their public keys) in the datastore, on a control-plane node.
 * Every read and write also updates the node's cache.
 */
import type { Backend } from "#lib/backend/backend.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { Clock } from "#lib/base/ports.ts";
import { listRemovedNodes } from "#cluster/pki/removed-nodes.ts";
import { updateStored, readStored } from "#cluster/state/stored-json.ts";
import { directorySchema, emptyDirectory, entryOf, nextDirectory, withEntry } from "./directory.ts";
import type { Directory, Entry, Report } from "./directory.ts";
import type { DirectoryCache } from "./directory-cache.ts";

const storeKey = "/trivet/wireguard";

export class Registrar {
  readonly #backend: Backend;
  readonly #cache: DirectoryCache;
  /** The pod and Service CIDRs. */
  readonly #clusterCidrs: readonly string[];
  readonly #clock: Clock;

  constructor(backend: Backend, cache: DirectoryCache, clusterCidrs: readonly string[], clock: Clock) {
    this.#backend = backend;
    this.#cache = cache;
    this.#clusterCidrs = clusterCidrs;
    this.#clock = clock;
  }

  async refresh(): Promise<void> {
    await this.#change(({ nodes }) => nodes);
  }

  /** Creates the entry of a joining node. */
  async admit(name: string, role: Entry["role"], address: string): Promise<void> {
    await this.#put({ name, role, addresses: [address], misses: [] });
  }

  /** Writes this node's entry, unless the node was removed. A removed node can still write to an external datastore. */
  async putOwn(entry: Entry): Promise<void> {
    if ((await listRemovedNodes(this.#backend)).some(({ name }) => name === entry.name))
      throw new StatusError("Forbidden", `node "${entry.name}" was removed from this cluster`);
    await this.#put(entry);
  }

  async #put(entry: Entry): Promise<void> {
    await this.#change(({ nodes }) => withEntry(nodes, entry, this.#clusterCidrs));
  }

  /** Updates the entry of a node that was already admitted. */
  async report(name: string, report: Report): Promise<void> {
    await this.#change((current) => {
      const role = entryOf(current, name)?.role;
      if (role === undefined)
        throw new StatusError("Forbidden", `there is no node "${name}" in this cluster`);
      return withEntry(current.nodes, { name, role, ...report }, this.#clusterCidrs);
    });
  }

  has(name: string): boolean {
    return entryOf(this.#cache.directory, name) !== undefined;
  }

  async remove(name: string): Promise<void> {
    await this.#change(({ nodes }) => nodes.filter((each) => each.name !== name));
  }

  async #change(change: (current: Directory) => Entry[]): Promise<void> {
    // Read the cached version before the datastore. If it is then higher than the stored one, the datastore was
    // restored from a backup.
    const cachedVersion = this.#cache.directory.version;
    const applyChange = (current = emptyDirectory): Directory => {
      const raised = current.version < cachedVersion ? { ...current, version: cachedVersion + 1 } : current;
      return nextDirectory(raised, change(raised), this.#clock.nowMs());
    };
    let result = (await readStored(this.#backend, storeKey, directorySchema)) ?? emptyDirectory;
    if (applyChange(result) !== result)
      await updateStored(
        this.#backend,
        storeKey,
        directorySchema,
        (current) => (result = applyChange(current)),
      );
    this.#cache.update(result);
  }
}
