/** Keeps the keys of a worker or witness current: decides when to check in, and stores and installs the result. */
import { needsRenewal } from "#cluster/pki/certificates.ts";
import { readIssuedKeys, writeIssuedKeys, writeIssuedPemFiles } from "#cluster/pki/issued-keys.ts";
import type { IssuedKeys, IssuedRole } from "#cluster/pki/issued-keys.ts";
import { keyUseAt } from "#cluster/pki/phases.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import { unlessAborted } from "#lib/async/unless-aborted.ts";
import { backoffMs } from "#lib/base/backoff.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { equalJson } from "#lib/base/json.ts";
import type { Clock, Logger, Timer } from "#lib/base/ports.ts";
import { sendCheckIn } from "./client.ts";

export interface KeyFollowerOptions {
  dataDir: string;
  role: IssuedRole;
  identity: { name: string; address: string };
  clock: Clock;
  logger: Logger;
}

/** The running node. */
export interface KeyConsumer {
  /** Returns the host:port of the control-plane nodes. */
  endpoints(): readonly string[];
  /** Called at the start and after each change, until it succeeds. The node reports a position only afterwards. */
  install(keys: IssuedKeys): unknown;
  /** Replaces the node's other keys, after the old CAs have been retired. */
  replaceNodeKeys(): unknown;
  /** While this returns true, the node keeps checking in. */
  isCutOff?(): boolean;
  onRevoked(): void;
  onRenewalFailure?(): void;
}

const dayMs = 24 * 60 * 60 * 1000;
const pollBackoff = { initialMs: 1000, maxMs: 15_000 };
/** The backoff starts over after this long without a check-in. */
const quietMs = 60_000;

export class KeyFollower {
  readonly #options: KeyFollowerOptions;
  readonly #closed = new AbortController();
  #keys: IssuedKeys;
  #loop: Reconciler | undefined;
  #isInstalled = false;
  #isForced = false;
  #lastEndpoint: string | undefined;
  #lastCheckInMs = -Infinity;
  #poll: Timer | undefined;
  #polls = 0;

  constructor(options: KeyFollowerOptions) {
    this.#options = options;
    this.#keys = readIssuedKeys(options.dataDir, options.role);
  }

  get keys(): IssuedKeys {
    return this.#keys;
  }

  /** Checks in now, and then daily. */
  start(node: KeyConsumer): void {
    const { clock, logger } = this.#options;
    const options = {
      name: "checking the node's certificate",
      clock,
      logger,
      coalesceMs: 0,
      resyncMs: dayMs,
    };
    this.#loop = new Reconciler(options, () =>
      this.#reconcile(node).catch((error: unknown) => {
        if (this.#closed.signal.aborted) return;
        const { cert, ca } = this.#keys.tls;
        if (this.#isForced || needsRenewal(cert, ca, clock.nowMs())) node.onRenewalFailure?.();
        throw error;
      }),
    );
    this.checkNow();
  }

  checkNow(): void {
    this.#polls = 0;
    this.#loop?.trigger();
  }

  /** Call this whenever the cluster rejects the node or is unreachable. Repeated calls back off. */
  checkSoon(): void {
    const { clock } = this.#options;
    if (this.#closed.signal.aborted) return;
    if (clock.monotonicMs() - this.#lastCheckInMs > quietMs) this.#polls = 0;
    this.#poll ??= clock.setTimer(backoffMs(pollBackoff, this.#polls++), () => {
      this.#poll = undefined;
      this.#loop?.trigger();
    });
  }

  /** Renews the certificate even if it is not due. */
  renewNow(): void {
    this.#isForced = true;
    this.checkNow();
  }

  async close(): Promise<void> {
    this.#closed.abort();
    this.#poll?.cancel();
    await this.#loop?.close();
  }

  async #reconcile(node: KeyConsumer): Promise<void> {
    const { role, identity, clock } = this.#options;
    const { signal } = this.#closed;
    // An installation can fail because the keys are outdated, so the node checks in regardless.
    const error = await this.#install(node).then(() => undefined, errorMessage);
    this.#poll?.cancel();
    this.#poll = undefined;
    this.#lastCheckInMs = clock.monotonicMs();
    const rank = (endpoint: string): number => (endpoint === this.#lastEndpoint ? 0 : 1);
    const { status, endpoint, keys } = await sendCheckIn(
      { address: identity.address, role, keys: this.#keys, force: this.#isForced, error, signal },
      [...new Set(node.endpoints())].toSorted((a, b) => rank(a) - rank(b)),
    );
    if (status === "revoked") return node.onRevoked();
    this.#lastEndpoint = endpoint;
    this.#store(keys);
    if (error !== undefined) throw new Error(error);
    const isRotating = keys.position.phase !== "done";
    if (isRotating && status === "confirmed") this.#polls = 0;
    if (!this.#isInstalled) this.checkNow();
    else if (isRotating || status === "unconfirmed" || node.isCutOff?.()) this.checkSoon();
  }

  async #install(node: KeyConsumer): Promise<void> {
    if (this.#isInstalled) return;
    const { dataDir, role } = this.#options;
    const keys = this.#keys;
    const work = async (): Promise<void> => {
      writeIssuedPemFiles(dataDir, role, keys.tls);
      await node.install(keys);
      if (keyUseAt(keys.position).nodeKeys > keyUseAt(keys.installed).nodeKeys) await node.replaceNodeKeys();
    };
    await unlessAborted(work(), this.#closed.signal);
    this.#store({ ...keys, installed: keys.position });
    this.#isInstalled = true;
  }

  #store(keys: IssuedKeys): void {
    const { dataDir, logger } = this.#options;
    const old = this.#keys;
    if (equalJson(keys, old)) return;
    writeIssuedKeys(dataDir, keys);
    this.#keys = keys;
    if (!equalJson([keys.tls, keys.position], [old.tls, old.position])) this.#isInstalled = false;
    if (!equalJson(keys.position, old.position))
      logger.info("entered a phase of the key rotation", { ...keys.position });
    if (keys.tls.cert === old.tls.cert) return;
    this.#isForced = false;
    logger.info("renewed certificates", { hasNewKey: keys.tls.key !== old.tls.key });
  }
}
