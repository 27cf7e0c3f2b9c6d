/**
 * A `Backend` that encrypts the values that it writes to another backend and decrypts the values that it reads.
 * Unencrypted values pass through unchanged. A value that cannot be decrypted is returned with its `failure` and does
 * not block other values. Transaction comparisons see the stored ciphertext.
 */
import type {
  Backend,
  Compare,
  KeyValue,
  Operation,
  OperationResult,
  RangeResult,
  Transaction,
  TransactionResult,
  Watch,
  WatchRequest,
  WatchSink,
} from "#lib/backend/backend.ts";
import { internalError } from "#lib/base/status.ts";
import { Decrypter } from "./decrypter.ts";
import type { InFlightWrite } from "./decrypter.ts";
import type { KeyManager } from "./own/key-manager.ts";
import { keyringKey, keyringPrefix } from "./own/keyring.ts";
import { OrderedSink } from "./ordered-sink.ts";
import type { Transformer } from "./transformer.ts";

export class EncryptedBackend implements Backend {
  readonly #inner: Backend;
  readonly #transformer: Transformer;
  readonly #keys: KeyManager;
  readonly #decrypter: Decrypter;

  constructor(stored: Backend, transformer: Transformer, keys: KeyManager) {
    this.#inner = stored;
    this.#transformer = transformer;
    this.#keys = keys;
    this.#decrypter = new Decrypter(transformer, () => keys.refresh());
  }

  readonly range: Backend["range"] = async (request) => {
    await this.#keys.started();
    return this.#decryptRange(await this.#inner.range(request));
  };

  transact(transaction: Transaction): Promise<TransactionResult> {
    const canPassThrough =
      transaction.success.every(this.#canPassThrough) && transaction.failure.every(this.#canPassThrough);
    return canPassThrough ? this.#inner.transact(transaction) : this.#transactEncrypted(transaction);
  }

  /**
   * Detects keyring changes through the watch that feeds the caches. A separate watch would add cost to every write.
   */
  watch(request: WatchRequest, sink: WatchSink): Watch {
    const ordered = new OrderedSink(sink);
    if (request.end === "\0") this.#keys.refreshInBackground();
    return ordered.attach(
      this.#inner.watch(request, {
        onEvents: (events, revision) => {
          let [arePlain, sizeBytes] = [true, 0];
          for (const { kv, previous } of events) {
            if (kv.key.startsWith(keyringPrefix)) this.#keys.refreshInBackground();
            sizeBytes += kv.value.length + (previous?.value.length ?? 0);
            arePlain &&= this.#isPlain(kv) && (previous === undefined || this.#isPlain(previous));
          }
          ordered.add(arePlain ? events : this.#decrypter.decryptEvents(events), revision, sizeBytes);
        },
        onEnd: (error) => ordered.end(error),
      }),
    );
  }

  async hasOutdatedEncryption(key: string): Promise<boolean> {
    if (!this.#transformer.covers(key)) return false;
    const [kv] = (await this.#inner.range({ key, serializable: true })).kvs;
    return kv !== undefined && this.#transformer.isOutdated(key, kv.value);
  }

  readonly readRevision: Backend["readRevision"] = () => this.#inner.readRevision();
  readonly compact: Backend["compact"] = (revision) => this.#inner.compact(revision);
  readonly status: Backend["status"] = () => this.#inner.status();
  readonly onLeadership: Backend["onLeadership"] = (callback) => this.#inner.onLeadership(callback);
  readonly close: Backend["close"] = () => this.#inner.close();

  get leases(): Backend["leases"] {
    return this.#inner.leases;
  }

  #isPlain({ key, value }: KeyValue): boolean {
    return !this.#transformer.mustDecrypt(key, value);
  }

  readonly #canPassThrough = (operation: Operation): boolean =>
    operation.type === "put"
      ? operation.previous !== true && !this.#transformer.covers(operation.key)
      : operation.type === "delete" && operation.previous !== true;

  /**
   * Commits only if the keyring is unchanged since this node read it, so a lagging node cannot write with an old key
   * after a rotation.
   */
  async #transactEncrypted(transaction: Transaction): Promise<TransactionResult> {
    await this.#keys.started();
    for (;;) {
      const { revision } = this.#keys;
      const keyringUnchanged: Compare = { key: keyringKey, operator: "=", target: "mod", number: revision };
      const writes: InFlightWrite[] = [];
      const { compare, success, failure } = this.#encryptTransaction(transaction, writes);
      const pending = this.#inner.transact({
        ...transaction,
        compare: [keyringUnchanged],
        success: [{ type: "txn", txn: { compare, success, failure } }],
        failure: [],
      });
      const { results, revision: after } = await this.#decrypter.whileWriting(writes, pending);
      if (results[0]?.type === "txn") {
        const result = { ...results[0].result, revision: after };
        return result.results.every(hasNoValue) ? result : this.#decryptResult(result);
      }
      await this.#keys.refresh();
    }
  }

  /** Encrypts the transaction's puts and appends them to `writes`. */
  #encryptTransaction(transaction: Transaction, writes: InFlightWrite[]): Transaction {
    const encrypt = (operation: Operation): Operation => {
      if (operation.type === "txn")
        return { type: "txn", txn: this.#encryptTransaction(operation.txn, writes) };
      if (operation.type !== "put" || operation.ignoreValue === true) return operation;
      try {
        const { key, value: plain } = operation;
        const stored = this.#transformer.encrypt(key, plain);
        writes.push({ key, plain, stored });
        return { ...operation, value: stored };
      } catch (error) {
        throw internalError(error);
      }
    };
    const { success, failure } = transaction;
    return { ...transaction, success: success.map(encrypt), failure: failure.map(encrypt) };
  }

  async #decryptResult(result: TransactionResult): Promise<TransactionResult> {
    const plain = async (each: OperationResult): Promise<OperationResult> => {
      if (each.type === "txn") return { ...each, result: await this.#decryptResult(each.result) };
      if (each.type === "range") return { ...each, result: await this.#decryptRange(each.result) };
      if (each.type === "delete")
        return { ...each, previous: await this.#decrypter.decryptAll(each.previous) };
      return each.previous ? { ...each, previous: await this.#decrypter.decrypt(each.previous) } : each;
    };
    return { ...result, results: await Promise.all(result.results.map(plain)) };
  }

  async #decryptRange(result: RangeResult): Promise<RangeResult> {
    return { ...result, kvs: await this.#decrypter.decryptAll(result.kvs) };
  }
}

function hasNoValue(result: OperationResult): boolean {
  return result.type === "put" && result.previous === undefined;
}
