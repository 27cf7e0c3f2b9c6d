/** Runs the tasks of one key one after another, and those of different keys side by side. */
export class Turns {
  readonly #last = new Map<string, Promise<unknown>>();

  take<T>(key: string, task: () => Promise<T>): Promise<T> {
    const result = (this.#last.get(key) ?? Promise.resolve()).then(task);
    const forget = () => this.#last.get(key) === over && this.#last.delete(key);
    const over: Promise<unknown> = result.then(forget, forget);
    this.#last.set(key, over);
    return result;
  }
}
