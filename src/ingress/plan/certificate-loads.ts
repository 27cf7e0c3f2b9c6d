/**
 * Counts the certificates that nginx parses when it loads its configuration. The count needs a limit, because nginx
 * parses a CA bundle or chain again for each location and stream that uses it.
 */
import { sumOf } from "./budgets.ts";
import type { Profile, Stream, Transport } from "./model.ts";

/** The limit for all locations together. At about 0.25 ms per certificate, a configuration loads in 5 seconds. */
export const certificateLoadsMax = 20_000;

export class CertificateLoads {
  readonly #textOf: (file: string) => string;
  readonly #counts = new Map<string, number>();

  constructor(textOf: (file: string) => string) {
    this.#textOf = textOf;
  }

  /** Returns the count per port for a profile, the settings of an nginx location. Retries need a second location. */
  ofProfile({ transport, retryCodes, mirrors = [], externalAuth }: Profile): number {
    return sumOf([transport, retryCodes && transport, externalAuth, ...mirrors], (each) =>
      this.#ofTls(each?.tls),
    );
  }

  ofStream({ certificate, tls }: Pick<Stream, "certificate" | "tls">): number {
    return this.#ofFile(certificate) + this.#ofTls(tls);
  }

  #ofTls(tls: Transport["tls"]): number {
    return this.#ofFile(tls?.verify?.authorities) + this.#ofFile(tls?.certificate);
  }

  #ofFile(file: string | undefined): number {
    if (file === undefined) return 0;
    return this.#counts.getOrInsertComputed(file, () => this.#textOf(file).split("-----BEGIN ").length - 1);
  }
}
