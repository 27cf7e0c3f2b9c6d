/** Provides the CAs of pod certificates: one for each generation of the cluster's keys. See DESIGN.md. */
import { createHash, createPublicKey, X509Certificate } from "node:crypto";
import type { Authorities } from "#cluster/pki/authorities.ts";
import { createAuthority, crossSign, daysLeft, renewDays } from "#cluster/pki/certificates.ts";
import { deriveKey, matchesKey } from "#cluster/pki/derived-key.ts";
import { keyUseAt } from "#cluster/pki/phases.ts";
import type { Position } from "#cluster/pki/phases.ts";
import type { KeyAndCertificate } from "#cluster/pki/signing.ts";
import type { Trust } from "#cluster/pki/trust.ts";
import { readRotation } from "#cluster/rotation/records.ts";
import type { Backend } from "#lib/backend/backend.ts";
import { StatusError } from "#lib/base/errors.ts";
import { splitBundle } from "#lib/tls/credentials.ts";

export interface Issuer extends KeyAndCertificate {
  /** The certificates that follow a pod's own. */
  chain: string;
}

/** The step of a rotation after which no pending request can be from a holder of the old keys. */
export const pendingRequestsStep = "pending pod certificate requests";
const authorityDays = 3650;

export class PodAuthorities {
  readonly #backend: Backend;
  readonly #trust: () => Trust;
  #issuer: Issuer | undefined;

  constructor(backend: Backend, trust: () => Trust) {
    this.#backend = backend;
    this.#trust = trust;
  }

  /** Returns the CA that signs now. */
  async issuer(): Promise<Issuer> {
    const { generations, newest } = await this.#read();
    const generation = generations[0];
    const key = keyOf(newest, generation);
    if (this.#issuer?.key === key) return this.#issuer;
    const authority = await authorityOf(key);
    // The cross-certificate satisfies a peer that has not read the new bundle yet.
    const chain =
      generation === 1
        ? ""
        : await crossSign(await authorityOf(keyOf(newest, generation - 1)), authority.certificate);
    return (this.#issuer = { ...authority, chain });
  }

  /** Returns the trusted CAs, the issuer first. It keeps the usable certificates of `published`, which anyone may have written. */
  async bundle(published: string, nowMs: number): Promise<string> {
    const { generations, newest } = await this.#read();
    const certificates = generations.map(async (generation) => {
      const key = keyOf(newest, generation);
      const usable = splitBundle(published).find(
        (each) =>
          matchesKey(each, key) &&
          new X509Certificate(each).verify(createPublicKey(key)) &&
          daysLeft(each, nowMs) > renewDays,
      );
      return usable ?? (await authorityOf(key)).certificate;
    });
    return (await Promise.all(certificates)).join("");
  }

  /** Follows the cluster's record and not this node's position, so that a new leader never goes back a phase. */
  async #read(): Promise<{ generations: Generations; newest: Authorities }> {
    const rotation = await readRotation(this.#backend);
    const { position, newest } = this.#trust();
    if (rotation !== undefined && rotation.generation > position.generation)
      throw new StatusError("ServiceUnavailable", "this node has not received the cluster's new keys yet");
    // After a restore, the record can be older than the keys.
    const progress = rotation?.generation === position.generation ? rotation : { ...position, replaced: [] };
    return { generations: trustedGenerations(progress), newest };
  }
}

/** The first one signs. */
type Generations = [number, ...number[]];

function trustedGenerations(progress: Position & { replaced: readonly string[] }): Generations {
  const { generation, phase, isImmediate, replaced } = progress;
  if (isImmediate)
    return phase === "done" || replaced.includes(pendingRequestsStep)
      ? [generation]
      : [generation - 1, generation];
  const { signer, accepted } = keyUseAt(progress);
  return [signer, ...accepted.filter((each) => each !== signer)];
}

/** Of an earlier generation, a node keeps only the ServiceAccount key. */
function keyOf(newest: Authorities, generation: number): string {
  return deriveKey((newest.predecessors?.[generation - 1] ?? newest).serviceAccountKey, "pod");
}

function authorityOf(key: string): Promise<KeyAndCertificate> {
  // Some clients find an issuer by its name alone, so the name depends on the key.
  const publicKey = createPublicKey(key).export({ format: "der", type: "spki" });
  const id = createHash("sha256").update(publicKey).digest("hex").slice(0, 8);
  return createAuthority(`trivet-pod-ca-${id}`, authorityDays, key);
}
