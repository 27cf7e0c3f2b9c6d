/**
 * Keeps this node's data keys in sync with the cluster's keyring. The node opens its box (the data keys, encrypted to
 * its node key), or requests one and waits. Once it has the keys, it grants other nodes' requests. Joining, losing a
 * node key and replacing a node key therefore all use the same path.
 */
import { hash, randomBytes } from "node:crypto";
import { keyUseAt } from "#cluster/pki/phases.ts";
import type { Trust } from "#cluster/pki/trust.ts";
import type { Backend } from "#lib/backend/backend.ts";
import { FatalError, StatusError } from "#lib/base/errors.ts";
import { prefixEnd } from "#lib/backend/key-range.ts";
import type { Clock, Logger, Timer } from "#lib/base/ports.ts";
import type { DataKeys, Transformer } from "../transformer.ts";
import { objectsPrefix } from "../transformer.ts";
import type { KeyFiles } from "./key-files.ts";
import type { Keyring, Recipient, StoredKeyring } from "./keyring.ts";
import { hasValidProof, readKeyring, recipientOf, requestKeys, writeKeyring } from "./keyring.ts";
import { sealBox, randomSecret } from "#lib/crypto/sealed-box.ts";

export interface KeyManagerOptions {
  /** The underlying backend, without encryption. */
  backend: Backend;
  transformer: Transformer;
  files: KeyFiles;
  node: string;
  /** Returns the cluster's keys, with which a node proves that it may receive the data keys. */
  trust(): Trust;
  /**
   * True if this node creates the cluster. Encryption is then on from the start, unless the datastore already has
   * objects.
   */
  isFounder: boolean;
  /** Returns the names of all members except witnesses. */
  controlPlane(): Promise<string[]>;
  clock: Clock;
  logger: Logger;
}

const retryMs = 2000;
/** How long to wait for another node to grant a request before lost keys may be discarded. */
const keyRequestTimeoutMs = 30_000;

export class KeyManager {
  /** The reason why this node does not have the keys, if it does not. */
  problem: Error | undefined;
  readonly #options: KeyManagerOptions;
  /** Refreshes are serialized. Callers that arrive during a refresh share the next one. */
  #lastRefresh: Promise<unknown> = Promise.resolve();
  #nextRefresh: Promise<void> | undefined;
  #keys: DataKeys;
  #loaded: StoredKeyring | undefined;
  #retry: Timer | undefined;
  #requestedMs: number | undefined;
  #isClosed = false;

  constructor(options: KeyManagerOptions) {
    this.#options = options;
    this.#keys = options.files.open();
  }

  /** The revision of the keyring that the transformer currently writes with. */
  get revision(): number {
    return this.#loaded?.revision ?? 0;
  }

  get keyring(): Keyring | undefined {
    return this.#loaded?.keyring;
  }

  /**
   * Resolves once the keys are loaded. Rejects with ServiceUnavailable if another node may still provide them, and with
   * FatalError if none can.
   */
  async started(): Promise<void> {
    if (this.#loaded === undefined) await this.refresh();
  }

  /** Resolves once this node has loaded every keyring change that was acknowledged before the call. */
  refresh(): Promise<void> {
    if (this.#nextRefresh !== undefined) return this.#nextRefresh;
    const next = (this.#nextRefresh = this.#lastRefresh.then(() => {
      this.#nextRefresh = undefined;
      return this.#reconcile();
    }));
    this.#lastRefresh = Promise.allSettled([next]);
    return next;
  }

  /** Starts a refresh and retries it until it succeeds. Call this whenever the keyring may have changed. */
  refreshInBackground(): void {
    this.#retry?.cancel();
    if (this.#isClosed) return;
    this.refresh().catch((error: Error) => {
      if (this.#isClosed) return;
      this.#options.logger.warn("failed to load encryption keys; retrying", { error: error.message });
      this.#retry?.cancel();
      this.#retry = this.#options.clock.setTimer(retryMs, () => this.refreshInBackground());
    });
  }

  /** Returns all keys needed to read this node's copy of the datastore. Works without quorum. */
  async dataKeys(): Promise<DataKeys> {
    const { keyring } = await readKeyring(this.#options.backend, { serializable: true });
    this.#loadKeys(keyring);
    if (!this.#hasAllKeys(keyring)) throw this.#missingKeysError(await this.#otherHolders(keyring));
    return this.#keys;
  }

  /**
   * Creates a new key for writing Secrets and shares it with current members only. The first key is not created until
   * every control-plane node can receive it. Until then, this rejects with a ServiceUnavailable error that names the
   * missing nodes.
   */
  async addKey(): Promise<void> {
    await this.#updateKeyring(async (keyring = { keys: [], holders: [] }) => {
      const nodes = await this.#options.controlPlane();
      const members = keyring.holders.filter(({ node }) => nodes.includes(node));
      const isReady = keyring.keys.length > 0 || this.#unregistered(keyring, nodes).length === 0;
      // Write the keyring even if it is unchanged, because the watch event prompts the other nodes to register.
      return isReady ? this.#withNewKey(keyring.keys, this.#recipientsAmong(members)) : keyring;
    });
    if (this.keyring?.current !== undefined) return;
    const unregistered = this.#unregistered(this.keyring, await this.#options.controlPlane());
    if (unregistered.length === 0) return this.addKey();
    throw new StatusError(
      "ServiceUnavailable",
      `cannot enable encryption until ${unregistered.join(", ")} can receive the key: every control-plane node must be running`,
    );
  }

  /** Writes Secrets in plaintext from now on. */
  async disable(): Promise<void> {
    await this.#updateKeyring(async (keyring) => keyring && { ...keyring, current: undefined });
  }

  close(): void {
    this.#isClosed = true;
    this.#retry?.cancel();
  }

  async #updateKeyring(
    change: (keyring: Keyring | undefined) => Promise<Keyring | undefined>,
  ): Promise<void> {
    for (let isDone = false; !isDone;) {
      await this.refresh();
      const stored = { ...this.#loaded!, requests: [] };
      const changed = await change(stored.keyring);
      isDone = changed === undefined || (await writeKeyring(this.#options.backend, stored, changed));
    }
    await this.refresh();
  }

  async #reconcile(): Promise<void> {
    const { backend, files, transformer } = this.#options;
    for (;;) {
      const stored = await readKeyring(backend);
      this.#loadKeys(stored.keyring);
      const desired = this.#hasAllKeys(stored.keyring)
        ? await this.#desiredKeyring(stored)
        : await this.#handleMissingKeys(stored);
      if (desired !== undefined) {
        await writeKeyring(backend, stored, desired);
        continue;
      }
      transformer.useKeys(this.#keys, stored.keyring?.current);
      this.#loaded = stored;
      this.problem = undefined;
      files.clearDiscardMarker();
      if (Object.keys(this.#keys).length === 0) return;
      files.saveCopy(this.#keys);
      files.removeReplacedKeys();
      return files.removeDefaultKey();
    }
  }

  /**
   * Returns the keyring to write, or undefined if no change is needed. Entries that this node cannot verify cause no
   * write, because their nodes may be in another phase of a key rotation, and would write them again.
   */
  async #desiredKeyring({ keyring, requests }: StoredKeyring): Promise<Keyring | undefined> {
    if (keyring === undefined) return (await this.#isNewCluster()) ? this.#firstKeyring() : undefined;
    const trust = this.#options.trust();
    const self = this.#self();
    const isHolder = keyring.holders.some(({ proof }) => proof === self.proof);
    if (isHolder && !requests.some((each) => hasValidProof(trust, each))) return undefined;
    const granted = sealFor(this.#keys, this.#recipientsAmong(requests));
    const kept = keyring.holders.filter((holder) => granted.every((each) => each.node !== holder.node));
    return { ...keyring, holders: [...kept, ...granted] };
  }

  async #isNewCluster(): Promise<boolean> {
    if (!this.#options.isFounder || this.#loaded !== undefined) return false;
    const objects = { key: objectsPrefix, end: prefixEnd(objectsPrefix), countOnly: true };
    return (await this.#options.backend.range(objects)).count === 0;
  }

  #firstKeyring(): Keyring {
    return this.#withNewKey([], [this.#self()]);
  }

  #withNewKey(keys: Keyring["keys"], holders: readonly Recipient[]): Keyring {
    const id = randomBytes(8).toString("hex");
    return {
      keys: [...keys, { id, createdMs: this.#options.clock.nowMs() }],
      current: id,
      holders: sealFor({ ...this.#keys, [id]: randomSecret() }, holders),
    };
  }

  /** Returns the entries of other nodes that may receive keys, and this node's own. */
  #recipientsAmong(entries: readonly Recipient[]): Recipient[] {
    const [self, trust] = [this.#self(), this.#options.trust()];
    return [...entries.filter((each) => each.node !== self.node && hasValidProof(trust, each)), self];
  }

  #unregistered(keyring: Keyring | undefined, nodes: readonly string[]): string[] {
    const holders = keyring?.holders.filter((each) => hasValidProof(this.#options.trust(), each)) ?? [];
    return nodes.filter((name) => holders.every(({ node }) => node !== name));
  }

  #loadKeys(keyring: Keyring | undefined): void {
    if (this.#hasAllKeys(keyring)) return;
    this.#keys = { ...this.#keys, ...this.#options.files.open(keyring?.holders.map((each) => each.box)) };
  }

  #hasAllKeys(keyring: Keyring | undefined): boolean {
    return keyring?.keys.every(({ id }) => id in this.#keys) ?? true;
  }

  /**
   * Requests the missing keys and rejects with an explanation. If the administrator has allowed discarding them,
   * returns a new keyring instead.
   */
  async #handleMissingKeys(stored: StoredKeyring): Promise<Keyring> {
    const { files, clock, logger } = this.#options;
    const others = await this.#otherHolders(stored.keyring);
    this.#requestedMs ??= clock.monotonicMs();
    if (
      files.mayDiscardKeys &&
      (others.length === 0 || clock.monotonicMs() - this.#requestedMs > keyRequestTimeoutMs)
    ) {
      logger.warn("discarding the lost encryption keys");
      const fresh = this.#firstKeyring();
      return { ...fresh, current: stored.keyring?.current && fresh.current };
    }
    const problem = (this.problem = this.#missingKeysError(others));
    if (others.length > 0) await this.#requestKeys(stored);
    throw problem;
  }

  /** The node's old box is kept until a new one replaces it, so restoring the old node key still works. */
  async #requestKeys({ keyring, requests }: StoredKeyring): Promise<void> {
    const { backend, files, node, logger } = this.#options;
    const hadKey = files.hasKey;
    const self = this.#self();
    if (requests.some(({ proof }) => proof === self.proof)) return;
    if (keyring?.holders.some((each) => each.node === node))
      logger.warn(
        `this node's encryption key ${hadKey ? "has changed" : "is lost"}; requesting the data keys from other nodes`,
        {
          path: files.path,
        },
      );
    await requestKeys(backend, self);
  }

  #missingKeysError(others: readonly string[]): Error {
    const { path, hasKey } = this.#options.files;
    const problem = hasKey ? `${path} cannot decrypt the cluster's Secrets` : `${path} is missing`;
    if (others.length > 0)
      return new StatusError(
        "ServiceUnavailable",
        `waiting for the encryption keys from ${others.join(" or ")}, because ${problem}`,
      );
    return new FatalError(
      "badDataDir",
      `the encryption key is ${hasKey ? "wrong" : "lost"}: ${problem}; restore the correct file, restore the keys ` +
        'from a backup ("trivet restore FILE --keys-only --yes"), or see "trivet encryption discard"',
    );
  }

  async #otherHolders(keyring: Keyring | undefined): Promise<string[]> {
    const nodes = await this.#options.controlPlane();
    const holders = keyring?.holders.map(({ node }) => node) ?? [];
    return holders.filter((node) => node !== this.#options.node && nodes.includes(node));
  }

  /** First replaces a node key that a key rotation has outdated, so that no new proof names it. */
  #self(): Recipient {
    const { node, files } = this.#options;
    const trust = this.#options.trust();
    const { nodeKeys } = keyUseAt(trust.position);
    // A generation's number is not unique, because a restored cluster counts again.
    const authority = trust.newest.predecessors?.[nodeKeys - 1]?.cluster ?? trust.newest.cluster.certificate;
    if (nodeKeys > 1) files.replaceKey(hash("sha256", authority).slice(0, 16));
    return recipientOf(trust, node, files.key().publicKey);
  }
}

function sealFor(keys: DataKeys, recipients: readonly Recipient[]): Keyring["holders"] {
  return recipients.map((each) => ({ ...each, box: sealBox(keys, each.publicKey) }));
}
