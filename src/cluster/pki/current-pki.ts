import type { NodePki } from "./pki.ts";

/** Holds the keys and certificates that a control-plane node uses. Clients read them for each new connection. */
export class CurrentPki {
  #pki: NodePki;
  #isInstalled = true;
  readonly #installers = new Set<(pki: NodePki) => unknown>();

  constructor(pki: NodePki) {
    this.#pki = pki;
  }

  get pki(): NodePki {
    return this.#pki;
  }

  /** False until every component uses `pki`. */
  get isInstalled(): boolean {
    return this.#isInstalled;
  }

  /**
   * Calls `install` after each renewal and in each phase of a rotation, and again if any installation fails. A rotation
   * waits for its promise. Returns a function that unsubscribes.
   */
  onChange(install: (pki: NodePki) => unknown): () => void {
    this.#installers.add(install);
    return () => this.#installers.delete(install);
  }

  /** The installations run concurrently, because some need a quorum that depends on another. */
  async replace(pki: NodePki): Promise<void> {
    this.#pki = pki;
    this.#isInstalled = false;
    const installations = Array.from(this.#installers, async (install) => install(pki));
    await Promise.allSettled(installations);
    await Promise.all(installations);
    this.#isInstalled = true;
  }
}
