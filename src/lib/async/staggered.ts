/** Races alternatives with staggered starts, as Happy Eyeballs (RFC 8305) does with addresses. */

/**
 * Each attempt starts when the previous one has failed or has run for `headStartMs`. Resolves to the first success. The
 * other attempts are aborted, and discarded if they still succeed. Rejects with an AggregateError if all fail.
 */
export async function firstToSucceed<Choice, Result>(
  choices: readonly Choice[],
  options: {
    headStartMs: number;
    attempt: (choice: Choice, signal: AbortSignal) => Promise<Result>;
    discard: (result: Result) => void;
  },
): Promise<Result> {
  const attempts: Promise<Result>[] = [];
  const inFlight = new Set<AbortController>();
  const decided = Promise.withResolvers<void>();
  let isDecided = false;
  const run = async (choice: Choice): Promise<Result> => {
    const abort = new AbortController();
    inFlight.add(abort);
    const result = await options.attempt(choice, abort.signal).finally(() => inFlight.delete(abort));
    if (isDecided) {
      options.discard(result);
      throw new Error("another attempt succeeded first");
    }
    isDecided = true;
    decided.resolve();
    for (const other of inFlight) other.abort();
    return result;
  };
  for (const choice of choices) {
    if (isDecided) break;
    const attempt = run(choice);
    attempts.push(attempt);
    const headStart = Promise.withResolvers<void>();
    const timer = setTimeout(headStart.resolve, options.headStartMs);
    await Promise.race([Promise.allSettled([attempt]), headStart.promise, decided.promise]);
    clearTimeout(timer);
  }
  return Promise.any(attempts);
}
