/**
 * Runs where the replica leads: gets the certificates that Ingresses and Gateways ask for, one at a time, and renews them when
 * a third of their life is left. It never replaces a certificate that somebody else has put into a Secret.
 */
import { X509Certificate } from "node:crypto";
import { targetOf } from "#client/event-recorder.ts";
import type { EventRecorder } from "#client/event-recorder.ts";
import { Reconciler } from "#client/reconciler.ts";
import type { WriteOptions } from "#client/types.ts";
import { keyPairOf } from "../control/certificates.ts";
import { builtIn, fieldManager } from "../control/resources.ts";
import type { Ports, Watched } from "../control/watched.ts";
import { acmeAnnotation, ownKey } from "../names.ts";
import type { CertificateWish } from "../plan/draft.ts";
import { namespaceOf } from "../plan/view.ts";
import type { Objects } from "../plan/view.ts";
import { accountKey, keyField, newAccount } from "./account.ts";
import { orderCertificate } from "./order.ts";
import type { AcmeServer } from "./session.ts";

const letsEncrypt = "https://acme-v02.api.letsencrypt.org/directory";
/** Let's Encrypt allows five failed checks of a hostname in an hour. */
const pauseFirstMs = 300_000;
const pauseLimitMs = 6 * 3_600_000;

export class Issuer {
  readonly #ports: Ports;
  readonly #watched: Watched;
  readonly #events: EventRecorder;
  readonly #options: WriteOptions;
  readonly #reconciler: Reconciler;
  readonly #stop = new AbortController();
  #wishes: readonly CertificateWish[] = [];
  /** By what was ordered, and where: a change of either is tried at once. Also after a success, against loops. */
  readonly #pauses = new Map<string, { pauseMs: number; untilMs: number }>();

  constructor(ports: Ports, watched: Watched, events: EventRecorder, term: number) {
    this.#ports = ports;
    this.#watched = watched;
    this.#events = events;
    this.#options = { fieldManager, fenceTerm: term };
    const timing = { name: "getting certificates", gatherMs: 100, resyncMs: pauseFirstMs };
    this.#reconciler = new Reconciler({ ...ports, ...timing }, () => this.#issueAll());
  }

  follow(wishes: readonly CertificateWish[]): void {
    this.#wishes = wishes;
    if (wishes.length > 0) this.#reconciler.trigger();
  }

  close(): Promise<void> {
    this.#stop.abort();
    return this.#reconciler.close();
  }

  async #issueAll(): Promise<void> {
    const { clock } = this.#ports;
    const server = this.#server();
    const nameOf = (wish: CertificateWish): string =>
      JSON.stringify([secretKeyOf(wish), wish.hostnames, server]);
    const wanted = new Set(this.#wishes.map(nameOf));
    for (const name of this.#pauses.keys()) if (!wanted.has(name)) this.#pauses.delete(name);
    for (const wish of this.#wishes) {
      const last = this.#pauses.get(nameOf(wish));
      if ((last && clock.monotonicMs() < last.untilMs) || !this.#isDue(wish, server)) continue;
      const key = await this.#accountKey();
      let pauseMs = pauseFirstMs;
      const tell = (type: "Normal" | "Warning", reason: string, message: string): void =>
        this.#events.event(targetOf(wish.owner), type, reason, `Secret ${wish.secretName}: ${message}`);
      try {
        await this.#issue(wish, server, key);
        tell("Normal", "CertificateIssued", `a certificate for ${wish.hostnames.join(", ")}`);
      } catch (error) {
        if (this.#stop.signal.aborted) return;
        pauseMs = Math.min(last ? 2 * last.pauseMs : pauseFirstMs, pauseLimitMs);
        tell("Warning", "AcmeFailed", `${(error as Error).message}; next try in ${pauseMs / 60_000} minutes`);
      }
      this.#pauses.set(nameOf(wish), { pauseMs, untilMs: clock.monotonicMs() + pauseMs });
    }
  }

  #server(): AcmeServer {
    const settings = this.#watched.informerOf("ConfigMap")?.get(ownKey) as Objects["ConfigMap"] | undefined;
    const { "acme-directory": directory, "acme-email": email, "acme-ca": authorities } = settings?.data ?? {};
    return { directory: directory || letsEncrypt, email, authorities };
  }

  #secret(key: string): Objects["Secret"] | undefined {
    return this.#watched.informerOf("Secret")?.get(key) as Objects["Secret"] | undefined;
  }

  #isDue(wish: CertificateWish, { directory }: AcmeServer): boolean {
    const secret = this.#secret(secretKeyOf(wish));
    if (secret === undefined) return true;
    const issuedBy = secret.metadata.annotations?.[acmeAnnotation];
    if (issuedBy === undefined) return false;
    const pair = keyPairOf(secret);
    if (issuedBy !== directory || typeof pair === "string") return true;
    const { validFromDate, validToDate } = new X509Certificate(pair.chain);
    const [fromMs, toMs] = [validFromDate.getTime(), validToDate.getTime()];
    const isOld = this.#ports.clock.nowMs() > toMs - (toMs - fromMs) / 3;
    return isOld || !wish.hostnames.every((each) => pair.hostnames.includes(each));
  }

  async #accountKey(): Promise<string> {
    if (this.#secret(accountKey) === undefined) {
      const created = await this.#ports.client.create(builtIn.Secret, newAccount(), this.#options);
      this.#watched.informerOf("Secret")?.apply(created);
    }
    return this.#secret(accountKey)?.data?.[keyField] ?? "";
  }

  async #issue(wish: CertificateWish, server: AcmeServer, account: string): Promise<void> {
    const { client } = this.#ports;
    const resourceVersion = this.#secret(secretKeyOf(wish))?.metadata.resourceVersion;
    const { chain, key } = await orderCertificate(server, account, wish.hostnames, this.#stop.signal);
    const [namespace, name] = [namespaceOf(wish.owner), wish.secretName];
    const metadata = { namespace, name, annotations: { [acmeAnnotation]: server.directory } };
    const stringData = { "tls.crt": chain, "tls.key": key };
    const secret = { apiVersion: "v1", kind: "Secret", type: "kubernetes.io/tls", metadata, stringData };
    const renewal = { metadata: { ...metadata, resourceVersion }, stringData };
    const stored = await (resourceVersion === undefined
      ? client.create(builtIn.Secret, secret, this.#options)
      : client.patch(builtIn.Secret, namespace, name, "merge", renewal, this.#options));
    this.#watched.informerOf("Secret")?.apply(stored);
  }
}

function secretKeyOf({ owner, secretName }: CertificateWish): string {
  return `${namespaceOf(owner)}/${secretName}`;
}
