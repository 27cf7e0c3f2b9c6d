/**
 * Limits a node to one temporary snapshot at a time, and shares it between readers. With a directory destination, every
 * control-plane node reads each volume at about the same time, and each further snapshot would freeze the volume again.
 */

/** Creates the snapshot, passes it to `lend`, and removes it when `lend` resolves. */
type Provider<S> = (lend: (snapshot: S) => Promise<void>) => Promise<void>;

interface Entry<S> {
  readers: number;
  created: Promise<S>;
  /** Resolves when the snapshot has been removed. */
  release(): Promise<void>;
}

export class SharedSnapshots<S> {
  readonly #entries = new Map<string, Entry<S>>();
  #queue: Promise<unknown> = Promise.resolve();

  /** Calls `provide` unless a snapshot with this key exists or is queued. The last reader waits for its removal. */
  async read<T>(key: string, provide: Provider<S>, use: (snapshot: S) => Promise<T>): Promise<T> {
    const entry = this.#entries.getOrInsertComputed(key, () => this.#enqueue(provide));
    entry.readers++;
    try {
      return await use(await entry.created);
    } finally {
      if (--entry.readers === 0) {
        this.#entries.delete(key);
        await entry.release();
      }
    }
  }

  #enqueue(provide: Provider<S>): Entry<S> {
    const created = Promise.withResolvers<S>();
    const released = Promise.withResolvers<void>();
    const removed = this.#queue.then(() =>
      provide((snapshot) => {
        created.resolve(snapshot);
        return released.promise;
      }),
    );
    this.#queue = removed.catch(created.reject);
    return {
      readers: 0,
      created: created.promise,
      release() {
        released.resolve();
        return removed;
      },
    };
  }
}
