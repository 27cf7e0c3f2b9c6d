/**
 * Obtains and renews the certificate of one `podCertificate` source. Every request has a new key, which exists only in
 * this process and in the pod's tmpfs. A restarted kubelet therefore starts with a new request.
 */
import { X509Certificate } from "node:crypto";
import type { KeyObject } from "node:crypto";
import type { EventRecorder } from "#kube/client/event-recorder.ts";
import type { Client, Informer } from "#kube/client/types.ts";
import { goQuote } from "#kube/kinds/go/strconv.ts";
import { podCertificateRequests, serviceAccounts } from "#kube/kinds/resources.ts";
import type { PodCertificateRequest } from "#kube/kinds/resources.ts";
import type { PodCertificateProjection } from "#kube/kinds/types/core-v1.d.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import type { Semaphore } from "#lib/async/semaphore.ts";
import { errorMessage } from "#lib/base/errors.ts";
import type { Clock, Logger, Random } from "#lib/base/ports.ts";
import { certificatesOf } from "../plan/certificate-files.ts";
import type { Credential } from "../plan/certificate-files.ts";
import { recordPodEvent } from "../pod/events.ts";
import type { Pod } from "../types.ts";
import { createKeyRequest } from "./key-request.ts";
import type { KeyRequest, RequestForKey } from "./key-request.ts";

export interface PodCertificateOptions {
  client: Client;
  clock: Clock;
  logger: Logger;
  random: Random;
  recorder: EventRecorder;
  requestForKey: RequestForKey;
  nodeName: string;
  /** Undefined until the node is registered. */
  nodeUid: () => string | undefined;
  /** Called when a certificate of this pod has been issued or refused. */
  onResponse: (podUid: string) => void;
}

interface Issued extends Credential {
  /** These two are wall-clock times. */
  refreshAtMs: number;
  notAfterMs: number;
  /** The reasons of the events that were recorded for this certificate. */
  warnings: Set<string>;
}

interface Pending {
  /** NAMESPACE/NAME. The UID tells this request from another of that name, whose key the node does not hold. */
  key: string;
  uid: string;
  privateKey: KeyObject;
  /** Once the watch has delivered the request, its absence means that it was deleted. */
  wasWatched: boolean;
}

const minuteMs = 60_000;
const renewalJitterMs = 5 * minuteMs;
const overdueAfterMs = 10 * minuteMs;
/** The wall clock can jump, so it is read at least this often. */
const checkIntervalMs = minuteMs;
/** The minimum time between two requests, by the reason for the second. */
const spacingMs = {
  deletedOrOutdated: 10_000,
  /** The API server accepts no earlier renewal time, so this only slows down a node whose clock is ahead. */
  due: 5 * minuteMs,
  neverWatched: 10 * minuteMs,
};

export class PodCertificate {
  readonly pod: Pod;
  readonly source: PodCertificateProjection;
  readonly #options: PodCertificateOptions;
  readonly #requests: Informer<PodCertificateRequest>;
  /** Shared by the certificates of one pod. */
  readonly #keyTurn: Semaphore;
  readonly #loop: Reconciler;
  readonly #settled = Promise.withResolvers<void>();
  readonly #abort = new AbortController();
  /** Kept until the API server accepts a request, because an RSA key for each retry would cost seconds of CPU. */
  #nextKey: KeyRequest | undefined;
  #issued: Issued | undefined;
  #pending: Pending | undefined;
  /** A refusal is final. */
  #refusal: { state: "denied" | "failed"; message: string } | undefined;
  #isOutdated = false;
  /** The monotonic time of the latest request. */
  #requestedMs = -Infinity;

  constructor(
    options: PodCertificateOptions,
    requests: Informer<PodCertificateRequest>,
    pod: Pod,
    source: PodCertificateProjection,
    keyTurn: Semaphore,
  ) {
    this.pod = pod;
    this.source = source;
    this.#options = options;
    this.#requests = requests;
    this.#keyTurn = keyTurn;
    const onFailure = (error: unknown, isRepeat: boolean): void =>
      options.logger[isRepeat ? "debug" : "warn"]("failed to request a pod certificate; will retry", {
        pod: `${pod.metadata.namespace}/${pod.metadata.name}`,
        error: errorMessage(error),
      });
    const backoff = { initialMs: 200, maxMs: checkIntervalMs };
    this.#loop = new Reconciler({ clock: options.clock, backoff, onFailure }, () => this.#reconcile());
    void this.#loop.runNow();
  }

  /** The latest credential, even if it has expired or its renewal was refused. */
  get credential(): Credential | undefined {
    return this.#issued;
  }

  /** The reason why there is no credential. */
  get problem(): string {
    return this.#refusal?.message ?? "credential bundle is not issued yet";
  }

  /** The label of the metric. */
  get state(): string {
    const nowMs = this.#options.clock.nowMs();
    if (this.#refusal !== undefined) return this.#refusal.state;
    if (this.#issued === undefined) return "not_yet_issued";
    if (nowMs > this.#issued.notAfterMs) return "expired";
    return nowMs > this.#issued.refreshAtMs + overdueAfterMs ? "overdue_for_refresh" : "fresh";
  }

  /** Resolves at the first response of the signer, or on `close`. */
  whenSettled(): Promise<void> {
    return this.#settled.promise;
  }

  /** Renews the current certificate before its time. It has no effect on a renewal that is in progress. */
  renew(): void {
    if (this.#issued === undefined || this.#isOutdated) return;
    this.#isOutdated = true;
    this.#loop.trigger();
  }

  /** Call it for each request that the watch adds, changes or removes. */
  observe({ metadata }: PodCertificateRequest): void {
    if (this.#pending?.uid !== metadata.uid) return;
    this.#pending.wasWatched = true;
    void this.#loop.runNow();
  }

  close(): void {
    void this.#loop.close();
    this.#abort.abort();
    this.#settled.resolve();
  }

  async #reconcile(): Promise<number> {
    const isWaiting = this.#readResponse();
    this.#warnAboutAge();
    if (isWaiting || this.#refusal !== undefined) return checkIntervalMs;
    const leftMs = this.#untilNextRequestMs();
    if (leftMs > 0) return Math.min(Math.ceil(leftMs), checkIntervalMs);
    await this.#request();
    // The watch may have delivered the response already.
    return 0;
  }

  #untilNextRequestMs(): number {
    const { clock } = this.#options;
    const after = (ms: number): number => this.#requestedMs + ms - clock.monotonicMs();
    if (this.#pending?.wasWatched === false) return after(spacingMs.neverWatched);
    if (this.#pending !== undefined || this.#issued === undefined || this.#isOutdated)
      return after(spacingMs.deletedOrOutdated);
    return Math.max(after(spacingMs.due), this.#issued.refreshAtMs - clock.nowMs());
  }

  async #request(): Promise<void> {
    const { client, clock, nodeName, nodeUid, requestForKey } = this.#options;
    const { namespace, name, uid } = this.pod.metadata;
    const { signerName, keyType, maxExpirationSeconds, userAnnotations } = this.source;
    const nodeUID = nodeUid();
    if (nodeUID === undefined) throw new Error("the node is not registered yet");
    const account = await client.get(
      serviceAccounts,
      namespace,
      this.pod.spec.serviceAccountName || "default",
    );
    const { privateKey, stub } = (this.#nextKey ??= await this.#keyTurn.use(() =>
      createKeyRequest(keyType, requestForKey, this.#abort.signal),
    ));
    if (this.#loop.isClosed) return;
    const { metadata } = await client.create<PodCertificateRequest>(podCertificateRequests, {
      apiVersion: "certificates.k8s.io/v1",
      kind: "PodCertificateRequest",
      metadata: {
        namespace,
        generateName: "req-",
        ownerReferences: [{ apiVersion: "v1", kind: "Pod", name, uid }],
      },
      spec: {
        signerName,
        podName: name,
        podUID: uid,
        serviceAccountName: account.metadata.name,
        serviceAccountUID: account.metadata.uid,
        nodeName,
        nodeUID,
        stubPKCS10Request: stub,
        ...(maxExpirationSeconds !== undefined && { maxExpirationSeconds }),
        ...(userAnnotations && { unverifiedUserAnnotations: userAnnotations }),
      },
    });
    this.#pending = {
      key: `${namespace}/${metadata.name}`,
      uid: metadata.uid,
      privateKey,
      wasWatched: false,
    };
    this.#nextKey = undefined;
    this.#requestedMs = clock.monotonicMs();
  }

  /** Returns true if the request exists and has no response yet. */
  #readResponse(): boolean {
    const pending = this.#pending;
    const request = pending && this.#requests.get(pending.key);
    if (pending === undefined || request?.metadata.uid !== pending.uid) return false;
    pending.wasWatched = true;
    const { conditions, certificateChain = "", beginRefreshAt, notAfter } = request.status ?? {};
    const outcome = conditions?.[0];
    if (outcome === undefined) return true;
    const chain = certificatesOf(certificateChain).join("");
    if (outcome.type !== "Issued") this.#refuse(pending.key, outcome);
    // Only a mutating webhook that replaced the stub can cause this.
    else if (!new X509Certificate(chain).checkPrivateKey(pending.privateKey))
      this.#refuse(pending.key, {
        type: "Failed",
        reason: "KeyMismatch",
        message: "the certificate is for another key",
      });
    else
      this.#issued = {
        key: pending.privateKey.export({ type: "pkcs8", format: "pem" }),
        chain,
        refreshAtMs: Date.parse(beginRefreshAt!) + this.#options.random.integer(renewalJitterMs),
        notAfterMs: Date.parse(notAfter!),
        warnings: new Set(),
      };
    this.#pending = undefined;
    this.#isOutdated = false;
    this.#settled.resolve();
    this.#options.onResponse(this.pod.metadata.uid);
    return false;
  }

  #refuse(requestKey: string, outcome: { type: string; reason?: string; message?: string }): void {
    const state = outcome.type === "Denied" ? "denied" : "failed";
    const [reason, message] = [
      `reason=${goQuote(outcome.reason ?? "")}`,
      `message=${goQuote(outcome.message ?? "")}`,
    ];
    this.#refusal = {
      state,
      message: `PodCertificateRequest was permanently ${state}: ${reason} ${message}`,
    };
    const text = `PodCertificateRequest ${requestKey} ${state === "denied" ? "was denied" : "failed"}, ${reason}, ${message}`;
    recordPodEvent(this.#options, this.pod, "Warning", outcome.type, text);
  }

  #warnAboutAge(): void {
    if (this.#issued === undefined) return;
    const { refreshAtMs, notAfterMs, warnings } = this.#issued;
    for (const [afterMs, reason, message] of [
      [refreshAtMs + overdueAfterMs, "CertificateOverdueForRefresh", "PodCertificate refresh overdue"],
      [notAfterMs, "CertificateExpired", "PodCertificate expired"],
    ] as const) {
      if (this.#options.clock.nowMs() <= afterMs || warnings.has(reason)) continue;
      warnings.add(reason);
      recordPodEvent(this.#options, this.pod, "Warning", reason, message);
    }
  }
}
