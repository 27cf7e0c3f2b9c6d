import type { NodePki } from "./pki.ts";

/** Holds the keys and certificates that a control-plane node uses. Clients read them for each new connection. */
export class CurrentPki {
  #pki: NodePki;
  readonly #initial: NodePki | undefined;
  /** What each subscriber is known to use. A late subscriber may have read the keys before their last change. */
  readonly #installed = new Map<(pki: NodePki) => unknown, NodePki | undefined>();

  constructor(pki: NodePki) {
    // During a rotation, the previous process may have stopped in the middle of an installation.
    this.#initial = pki.trust.position.phase === "done" ? pki : undefined;
    this.#pki = pki;
  }

  get pki(): NodePki {
    return this.#pki;
  }

  /** False until every component uses `pki`. */
  get isInstalled(): boolean {
    return this.#installed.values().every((each) => each === this.#pki);
  }

  /**
   * Calls `install` after each renewal and in each phase of a rotation, and again if any installation fails. A rotation
   * waits for its promise. Returns a function that unsubscribes.
   */
  onChange(install: (pki: NodePki) => unknown): () => void {
    this.#installed.set(install, this.#initial);
    return () => this.#installed.delete(install);
  }

  /** The installations run concurrently, because some need a quorum that depends on another. */
  async replace(pki: NodePki): Promise<void> {
    this.#pki = pki;
    const installations = Array.from(this.#installed.keys(), async (install) => {
      await install(pki);
      if (this.#installed.has(install)) this.#installed.set(install, pki);
    });
    await Promise.allSettled(installations);
    await Promise.all(installations);
  }
}
