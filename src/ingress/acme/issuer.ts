/**
 * Runs on the leader: orders the certificates that Ingresses and Gateways request, and renews them on the schedule of
 * `renewal-info.ts`. Namespaces take turns, one order at a time. A certificate that a user has put into a Secret is never replaced.
 */
import { errorMessage } from "#lib/base/errors.ts";
import { nextBackoffMs } from "#lib/base/backoff.ts";
import { targetOf } from "#kube/client/event-recorder.ts";
import type { EventRecorder } from "#kube/client/event-recorder.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import type { Timer } from "#lib/base/ports.ts";
import type { WriteOptions } from "#kube/client/types.ts";
import { keyPairOf } from "../control/certificates.ts";
import type { DatedKeyPair } from "../control/certificates.ts";
import { builtIn, fieldManager } from "../control/resources.ts";
import type { IngressDeps, ObjectCache } from "../control/object-cache.ts";
import { acmeAnnotation, acmeSignatureAnnotation, ingressKey } from "../names.ts";
import type { DesiredCertificate } from "../plan/draft.ts";
import { namespaceOf } from "../plan/view.ts";
import type { Objects } from "../plan/view.ts";
import { accountKey, keyField, newAccount, signatureOf, thumbprintOf } from "./account.ts";
import { readLedger, writeLedger } from "./ledger.ts";
import type { Ledger } from "./ledger.ts";
import { orderCertificate } from "./order.ts";
import type { IssuedCertificate } from "./order.ts";
import type { PendingCertificates } from "./pending.ts";
import { Quota } from "./quota.ts";
import { certificateIdOf, fetchRenewalWindow, RenewalSchedule } from "./renewal-info.ts";
import type { AcmeServer } from "./session.ts";

const letsEncrypt = "https://acme-v02.api.letsencrypt.org/directory";
/** Let's Encrypt allows five failed validations of a hostname in an hour. */
const orderBackoff = { initialMs: 300_000, maxMs: 6 * 3_600_000 };
const storeBackoff = { initialMs: 1_000, maxMs: 60_000 };
/** These limits keep the issuer's stored state (`ledger.ts`) well below the size limit of a ConfigMap. */
const maxFailures = { perNamespace: 50, total: 500, messageLength: 400 };

/** A certificate to order from a specific ACME server. */
interface Task extends DesiredCertificate {
  /** Identifies the combination of Secret, hostnames and ACME directory. */
  id: string;
  secretKey: string;
  server: AcmeServer;
}

export class AcmeIssuer {
  readonly #deps: IngressDeps;
  readonly #cache: ObjectCache;
  readonly #events: EventRecorder;
  readonly #options: WriteOptions;
  readonly #pending: PendingCertificates;
  readonly #order: typeof orderCertificate;
  readonly #schedule: RenewalSchedule;
  readonly #reconciler: Reconciler;
  readonly #stop = new AbortController();
  #desired: readonly DesiredCertificate[] | undefined;
  #retry: Timer | undefined;
  /**
   * Backoff state by task ID. A success also starts a pause, so that a certificate is never ordered in a tight loop.
   * Changing the ACME settings ends the pause.
   */
  readonly #pauses = new Map<string, { server: string; backoff: object; pauseMs: number; untilMs: number }>();
  /** The last error during this leadership term, by Secret key. */
  readonly #failures = new Map<string, string>();

  constructor(
    deps: IngressDeps,
    cache: ObjectCache,
    events: EventRecorder,
    term: number,
    pending: PendingCertificates,
    { order, fetchWindow } = { order: orderCertificate, fetchWindow: fetchRenewalWindow },
  ) {
    this.#deps = deps;
    this.#cache = cache;
    this.#events = events;
    this.#options = { fieldManager, fenceTerm: term };
    this.#pending = pending;
    this.#order = order;
    this.#schedule = new RenewalSchedule(deps, fetchWindow);
    const timing = { name: "issuing ACME certificates", coalesceMs: 100, resyncMs: orderBackoff.initialMs };
    this.#reconciler = new Reconciler({ ...deps, ...timing }, () => this.#runRound());
  }

  update(desired: readonly DesiredCertificate[]): void {
    if (desired.length > 0 || this.#desired?.length !== 0) this.#reconciler.trigger();
    this.#desired = desired;
  }

  async close(): Promise<void> {
    this.#stop.abort();
    await this.#reconciler.close();
    this.#retry?.cancel();
  }

  /** Gives each namespace one turn. */
  async #runRound(): Promise<void> {
    const { clock } = this.#deps;
    const tasks = this.#tasks();
    const serversByTask = new Map(tasks.map(({ id, server }) => [id, JSON.stringify(server)]));
    for (const [id, { server }] of this.#pauses)
      if (serversByTask.get(id) !== server) this.#pauses.delete(id);
    const issued = tasks.flatMap((task) => this.#validCertificate(task) ?? []);
    if (tasks[0]) await this.#schedule.refresh(tasks[0].server, issued, this.#stop.signal);
    const startMs = clock.monotonicMs();
    const ready = tasks.filter(
      (task) => (this.#pauses.get(task.id)?.untilMs ?? 0) <= startMs && this.#isDue(task),
    );
    for (const group of byNamespace(ready)) {
      await this.#takeTurn(group);
      if (this.#stop.signal.aborted) return;
    }
    const due = tasks.filter((task) => this.#isDue(task));
    await this.#pending.retainOnly(due.map(({ id }) => id));
    await this.#publishFailures(due);
    const nextMs = this.#pauses
      .values()
      .reduce((first, { untilMs }) => (untilMs > startMs ? Math.min(first, untilMs) : first), Infinity);
    this.#retry?.cancel();
    if (nextMs < Infinity)
      this.#retry = clock.setTimer(Math.max(0, nextMs - clock.monotonicMs()), () =>
        this.#reconciler.trigger(),
      );
  }

  /**
   * Writes the namespace's pending certificates (issued, but not yet stored) to their Secrets, and places at most one
   * order. Renewals come first, retries last.
   */
  async #takeTurn(tasks: Task[]): Promise<void> {
    const rankOf = ({ id, secretKey }: Task): number =>
      this.#secret(secretKey) ? 0 : this.#pauses.has(id) ? 2 : 1;
    let quota: Quota | undefined;
    for (const task of tasks.toSorted((a, b) => rankOf(a) - rankOf(b))) {
      const unstored = this.#pending.get(task.id);
      if (unstored && this.#satisfies(keyPairIn(unstored), task)) {
        await this.#store(task, unstored);
        continue;
      }
      try {
        const quotaError = (quota ??= this.#quotaOf(task)).checkOrder(task.hostnames, this.#isRenewal(task));
        if (quotaError !== undefined) {
          this.#fail(task, quotaError);
          continue;
        }
        await this.#store(task, await this.#issue(task));
      } catch (error) {
        if (this.#stop.signal.aborted) return;
        this.#fail(task, errorMessage(error), this.#pause(task, orderBackoff));
      }
      return this.#reconciler.trigger();
    }
  }

  async #issue(task: Task): Promise<IssuedCertificate> {
    const { hostnames } = task;
    const old = this.#validCertificate(task);
    const issued = await this.#order(
      task.server,
      await this.#accountKey(),
      { hostnames, replaces: old && certificateIdOf(old) },
      this.#stop.signal,
      () => this.#updateLedger({ usage: this.#quotaOf(task).withOrder(hostnames, this.#isRenewal(task)) }),
    );
    const pair = keyPairIn(issued);
    if (typeof pair === "string") throw new Error(`the ACME server's response ${pair}`);
    return pair;
  }

  async #store(task: Task, issued: IssuedCertificate): Promise<void> {
    try {
      await this.#pending.save(task.id, issued);
      if (!this.#isRenewal(task))
        await this.#updateLedger({ usage: this.#quotaOf(task).withCertificate(task.hostnames) });
      // A user may have created the Secret during the order.
      if (!this.#isDue(task)) return;
      await this.#writeSecret(task, issued);
    } catch (error) {
      this.#pause(task, storeBackoff);
      return this.#fail(task, `failed to store the issued certificate: ${errorMessage(error)}`);
    }
    this.#pauses.delete(task.id);
    this.#pause(task, orderBackoff);
    this.#recordEvent(
      task,
      "Normal",
      "CertificateIssued",
      `issued a certificate for ${task.hostnames.join(", ")}`,
    );
  }

  async #writeSecret(task: Task, { chain, key }: IssuedCertificate): Promise<void> {
    const { owner, secretName: name, secretKey, server } = task;
    const { client } = this.#deps;
    const resourceVersion = this.#secret(secretKey)?.metadata.resourceVersion;
    const namespace = namespaceOf(owner);
    const annotations = {
      [acmeAnnotation]: server.directory,
      [acmeSignatureAnnotation]: this.#signature(task, chain),
    };
    const metadata = { namespace, name, annotations };
    const stringData = { "tls.crt": chain, "tls.key": key };
    const secret = { apiVersion: "v1", kind: "Secret", type: "kubernetes.io/tls", metadata, stringData };
    const renewal = { metadata: { ...metadata, resourceVersion }, stringData };
    const stored = await (resourceVersion === undefined
      ? client.create(builtIn.Secret, secret, this.#options)
      : client.patch(builtIn.Secret, namespace, name, "merge", renewal, this.#options));
    this.#cache.view.apply(builtIn.Secret, stored);
  }

  /** Starts the task's next backoff pause, and returns its duration. */
  #pause({ id, server }: Task, backoff: typeof orderBackoff): number {
    const last = this.#pauses.get(id);
    const pauseMs = nextBackoffMs(backoff, last?.backoff === backoff ? last.pauseMs : undefined);
    const untilMs = this.#deps.clock.monotonicMs() + pauseMs;
    this.#pauses.set(id, { server: JSON.stringify(server), backoff, pauseMs, untilMs });
    return pauseMs;
  }

  /** Records a failure. Every failed order causes an event. Other errors cause an event only when they change. */
  #fail(task: Task, message: string, pauseMs?: number): void {
    if (pauseMs !== undefined)
      this.#recordEvent(task, "Warning", "AcmeFailed", `${message}; retrying in ${pauseMs / 60_000} minutes`);
    else if (this.#failures.get(task.secretKey) !== message)
      this.#recordEvent(task, "Warning", "AcmeFailed", message);
    this.#failures.set(task.secretKey, message);
  }

  #recordEvent(
    { owner, secretName }: Task,
    type: "Normal" | "Warning",
    reason: string,
    message: string,
  ): void {
    this.#events.event(targetOf(owner), type, reason, `Secret ${secretName}: ${message}`);
  }

  /** A failure, including one of an earlier leader, is listed for as long as its certificate is due. */
  #publishFailures(due: Task[]): Promise<void> {
    const dueKeys = new Set(due.map(({ secretKey }) => secretKey));
    for (const key of this.#failures.keys()) if (!dueKeys.has(key)) this.#failures.delete(key);
    const { failures: published } = readLedger(this.#cache);
    const messageOf = ({ secretKey }: Task): string =>
      this.#failures.get(secretKey) ?? published[secretKey] ?? "";
    const entries = byNamespace(due.filter(messageOf))
      .flatMap((group) => group.slice(0, maxFailures.perNamespace))
      .slice(0, maxFailures.total)
      .map((task) => [task.secretKey, messageOf(task).slice(0, maxFailures.messageLength)] as const);
    return this.#updateLedger({ failures: Object.fromEntries(entries) });
  }

  #updateLedger(change: Partial<Ledger>): Promise<void> {
    return writeLedger(this.#deps.client, this.#cache, change, this.#options);
  }

  #quotaOf({ owner, server }: Task): Quota {
    const { usage } = readLedger(this.#cache);
    return new Quota(usage, this.#settings(), server.directory, namespaceOf(owner), this.#deps.clock.nowMs());
  }

  #tasks(): Task[] {
    const { "acme-directory": directory, "acme-email": email, "acme-ca": authorities } = this.#settings();
    const server = { directory: directory || letsEncrypt, email, authorities };
    return (this.#desired ?? []).map((certificate) => {
      const secretKey = `${namespaceOf(certificate.owner)}/${certificate.secretName}`;
      return {
        ...certificate,
        secretKey,
        server,
        id: JSON.stringify([secretKey, certificate.hostnames, server.directory]),
      };
    });
  }

  #settings(): Record<string, string> {
    return this.#cache.get("ConfigMap", ingressKey)?.data ?? {};
  }

  #secret(key: string): Objects["Secret"] | undefined {
    return this.#cache.get("Secret", key);
  }

  #isDue(task: Task): boolean {
    const secret = this.#secret(task.secretKey);
    if (secret === undefined) return true;
    const issuedBy = secret.metadata.annotations?.[acmeAnnotation];
    if (issuedBy === undefined) return false;
    return issuedBy !== task.server.directory || !this.#satisfies(keyPairOf(secret), task);
  }

  #satisfies(pair: DatedKeyPair | string, { hostnames }: Task): boolean {
    if (typeof pair === "string") return false;
    const needsRenewal = this.#deps.clock.nowMs() > this.#schedule.renewalTimeMs(pair);
    return !needsRenewal && hostnames.every((each) => pair.hostnames.includes(each));
  }

  /** Returns the Secret's certificate if it is marked as issued by the task's server, and has not expired. */
  #validCertificate({ secretKey, server }: Task): DatedKeyPair | undefined {
    const secret = this.#secret(secretKey);
    if (secret?.metadata.annotations?.[acmeAnnotation] !== server.directory) return undefined;
    const pair = keyPairOf(secret);
    return typeof pair !== "string" && pair.notAfterMs > this.#deps.clock.nowMs() ? pair : undefined;
  }

  /** Whether this cluster ordered the Secret's certificate, for the same namespace and hostnames. */
  #isRenewal(task: Task): boolean {
    const pair = this.#validCertificate(task);
    const signature = this.#secret(task.secretKey)?.metadata.annotations?.[acmeSignatureAnnotation];
    return pair !== undefined && Boolean(signature) && signature === this.#signature(task, pair.chain);
  }

  /** Empty while there is no account. */
  #signature({ owner, hostnames, server }: Task, chain: string): string {
    const key = this.#secret(accountKey)?.data?.[keyField];
    return key ? signatureOf(key, [server.directory, namespaceOf(owner), hostnames.toSorted(), chain]) : "";
  }

  async #accountKey(): Promise<string> {
    if (this.#secret(accountKey) === undefined) {
      const created = await this.#deps.client.create(builtIn.Secret, newAccount(), this.#options);
      this.#cache.view.apply(builtIn.Secret, created);
    }
    const secret = this.#secret(accountKey);
    if (thumbprintOf(secret) === undefined)
      throw new Error(
        `Secret ${accountKey} has no valid key in ${keyField}: delete it to create a new ACME account`,
      );
    return secret?.data?.[keyField] ?? "";
  }
}

function byNamespace(tasks: Task[]): Task[][] {
  return [...Map.groupBy(tasks, ({ owner }) => namespaceOf(owner)).values()];
}

function keyPairIn({ chain, key }: IssuedCertificate): DatedKeyPair | string {
  return keyPairOf({ metadata: {}, data: { "tls.crt": chain, "tls.key": key } });
}
