/** Tracks the requests that a credential has opened, so that revoking it also terminates its watches and streams. */
import { PendingMap } from "./pending-map.ts";

/** An authenticator keeps one instance for each thing that it can revoke, such as a token or a signing key. */
export class Credential {
  readonly #aborts = new PendingMap<() => void>();
  #nextId = 0;
  #isRevoked = false;

  get isRevoked(): boolean {
    return this.#isRevoked;
  }

  get isInUse(): boolean {
    return this.#aborts.size > 0;
  }

  /** Calls `abort` at revocation, or immediately if that has happened. Returns a function that unsubscribes. */
  onRevoke(abort: () => void): () => void {
    const id = this.#nextId++;
    if (this.#isRevoked) abort();
    else this.#aborts.add(id, abort);
    return () => void this.#aborts.take(id);
  }

  /** Final and idempotent. */
  revoke(): void {
    this.#isRevoked = true;
    for (const abort of this.#aborts.takeAll()) abort();
  }
}

/** Links a network request to its credential. The listener creates and ends it, and the authenticator binds it. */
export class RequestLifetime {
  #abort: (() => void) | undefined;
  #credential: Credential | undefined;
  #unsubscribe: (() => void) | undefined;

  /** `abort` resets the request's stream, or closes its connection. */
  constructor(abort: () => void) {
    this.#abort = abort;
  }

  /** A handler subscribes to this if its work outlives the request. */
  get credential(): Credential | undefined {
    return this.#credential;
  }

  bindTo(credential: Credential): void {
    this.#credential = credential;
    this.#unsubscribe = this.#abort && credential.onRevoke(this.#abort);
  }

  /** Called when the response is complete or the client has disconnected, which may precede `bindTo`. */
  end(): void {
    this.#abort = undefined;
    this.#unsubscribe?.();
  }
}
