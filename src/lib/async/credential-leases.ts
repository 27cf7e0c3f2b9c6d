/**
 * Keeps the requests of a token open only while the token is confirmed again and again. A notification could not replace
 * this: it would never reach a node that is cut off from the cluster. Nothing runs while no request is open.
 */
import { Credential } from "#lib/base/credential.ts";
import type { Clock } from "#lib/base/ports.ts";
import { retry, sleep, withTimeout } from "./wait.ts";

/** A request outlives its token's last confirmation by at most the sum, which must stay below two seconds. */
const intervalMs = 250;
const timeoutMs = 1500;

export class CredentialLeases {
  readonly #clock: Clock;
  readonly #isValid: (token: string) => Promise<boolean>;
  readonly #credentials = new Map<string, Credential>();

  /** `isValid` must use no cache. Its errors are retried briefly, for example during a leader election. */
  constructor(clock: Clock, isValid: (token: string) => Promise<boolean>) {
    this.#clock = clock;
    this.#isValid = isValid;
  }

  /** The caller must have just verified the token, and must subscribe to the credential before it does any I/O. */
  acquire(token: string): Credential {
    let credential = this.#credentials.get(token);
    if (credential === undefined) {
      this.#credentials.set(token, (credential = new Credential()));
      void this.#renewWhileInUse(token, credential);
    }
    return credential;
  }

  async #renewWhileInUse(token: string, credential: Credential): Promise<void> {
    do await sleep(intervalMs, { clock: this.#clock });
    while (credential.isInUse && (await this.#confirm(token)));
    this.#credentials.delete(token);
    credential.revoke();
  }

  async #confirm(token: string): Promise<boolean> {
    const isValid = retry(() => this.#isValid(token), { clock: this.#clock, timeoutMs }).catch(() => false);
    return (await withTimeout(isValid, timeoutMs, this.#clock)) ?? false;
  }
}
