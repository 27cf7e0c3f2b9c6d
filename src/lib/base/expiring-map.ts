/**
 * A cache of limited size whose entries expire. It needs no timer, because each read first drops expired entries. Its
 * size therefore follows the recent load, and does not creep towards the limit.
 */
export class ExpiringMap<Value> {
  /** Ordered from the least to the most recently set. */
  readonly #entries = new Map<string, Value>();
  readonly #sizeMax: number;
  readonly #expiresMs: (value: Value) => number;

  /** `expiresMs` returns the last time at which an entry is needed. */
  constructor(sizeMax: number, expiresMs: (value: Value) => number) {
    this.#sizeMax = sizeMax;
    this.#expiresMs = expiresMs;
  }

  /** Includes expired entries that were set after an entry that has not expired yet. */
  get size(): number {
    return this.#entries.size;
  }

  get(key: string, nowMs: number): Value | undefined {
    for (const [oldestKey, oldest] of this.#entries) {
      if (nowMs <= this.#expiresMs(oldest)) break;
      this.#entries.delete(oldestKey);
    }
    const value = this.#entries.get(key);
    return value !== undefined && nowMs <= this.#expiresMs(value) ? value : undefined;
  }

  /** Evicts the least recently set entry if the map is full. */
  set(key: string, value: Value): void {
    this.#entries.delete(key);
    this.#entries.set(key, value);
    if (this.#entries.size > this.#sizeMax) this.#entries.delete(this.#entries.keys().next().value!);
  }
}
