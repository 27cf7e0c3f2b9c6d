/**
 * Holds the certificates of this node's pods. The kubelet loads this folder for the first pod that needs a certificate,
 * and watches its PodCertificateRequests only while there is such a pod.
 */
import { createInformer } from "#kube/client/informer.ts";
import type { Informer } from "#kube/client/types.ts";
import { maxCertificatesPerPod, podSignerName } from "#kube/contracts/pod-certificates.ts";
import { podCertificateRequests } from "#kube/kinds/resources.ts";
import type { PodCertificateRequest } from "#kube/kinds/resources.ts";
import { Semaphore } from "#lib/async/semaphore.ts";
import { resolvesWithin, waitUntil } from "#lib/async/wait.ts";
import type { Metrics } from "#lib/base/metrics.ts";
import { certificateCountOf, usedVolumesOf } from "#node/volumes/pod-volumes.ts";
import type { Pod } from "../types.ts";
import { EarlyRenewal } from "./early-renewal.ts";
import type { EarlyRenewalOptions } from "./early-renewal.ts";
import { PodCertificate } from "./pod-certificate.ts";
import type { PodCertificateOptions } from "./pod-certificate.ts";

export type PodCertificatesOptions = PodCertificateOptions & EarlyRenewalOptions & { metrics: Metrics };

/** A new pod waits this long for its signer, so that a prompt signer causes no FailedMount event. */
const firstResponseMs = 2000;
/** A key rotation waits at most a minute for a worker, which also has to replace its tokens. */
const renewalTimeoutMs = 30_000;

export class PodCertificates {
  readonly #options: PodCertificatesOptions;
  /** By pod UID, and then by VOLUME/INDEX. Identical sources do not share a key. */
  readonly #byPod = new Map<string, Map<string, PodCertificate>>();
  /** By pod UID. A pod has one key in the node's queue at a time, so pods take turns. */
  readonly #keyTurns = new Map<string, Semaphore>();
  #requests: Informer<PodCertificateRequest> | undefined;
  /** Exists while a pod uses the built-in signer. */
  #earlyRenewal: EarlyRenewal | undefined;

  constructor(options: PodCertificatesOptions) {
    this.#options = options;
    options.metrics.gauge(
      "kubelet_podcertificate_states",
      "Number of podCertificate volume sources, by signer and state.",
      () =>
        Array.from(
          Map.groupBy(this.all(), ({ source, state }) => `${source.signerName} ${state}`).values(),
          (group) => ({
            labels: { signer_name: group[0]!.source.signerName, state: group[0]!.state },
            value: group.length,
          }),
        ),
    );
  }

  /** Requests the certificates of the volumes that the pod mounts, unless that has been done or they are too many. */
  async use(pod: Pod): Promise<void> {
    const certificates = this.#byPod.getOrInsert(pod.metadata.uid, new Map());
    const keyTurn = this.#keyTurns.getOrInsert(pod.metadata.uid, new Semaphore(1));
    const responses: Promise<void>[] = [];
    const volumes = certificateCountOf(pod) > maxCertificatesPerPod ? [] : usedVolumesOf(pod);
    for (const { name, projected } of volumes)
      for (const [index, { podCertificate: source }] of (projected?.sources ?? []).entries()) {
        if (source === undefined || certificates.has(`${name}/${index}`)) continue;
        const certificate = new PodCertificate(
          this.#options,
          (this.#requests ??= this.#watch()),
          pod,
          source,
          keyTurn,
        );
        certificates.set(`${name}/${index}`, certificate);
        responses.push(certificate.whenSettled());
      }
    for (const each of certificates.values())
      if (each.source.signerName === podSignerName)
        (this.#earlyRenewal ??= new EarlyRenewal(this.#options)).check(each, pod);
    if (responses.length > 0)
      await resolvesWithin(Promise.all(responses), firstResponseMs, this.#options.clock);
  }

  get(podUid: string, volume: string, index: number): PodCertificate | undefined {
    return this.#byPod.get(podUid)?.get(`${volume}/${index}`);
  }

  all(): PodCertificate[] {
    return this.#byPod
      .values()
      .flatMap((each) => each.values())
      .toArray();
  }

  /** Resolves when no early renewal is in progress, or after a timeout. */
  async whenRenewed(): Promise<void> {
    const { clock } = this.#options;
    await waitUntil(() => !this.#earlyRenewal?.isRenewing, { clock, timeoutMs: renewalTimeoutMs });
  }

  /** Forgets the pod's keys. */
  release(podUid: string): void {
    for (const each of this.#byPod.get(podUid)?.values() ?? []) {
      each.close();
      this.#earlyRenewal?.forget(each);
    }
    this.#byPod.delete(podUid);
    this.#keyTurns.delete(podUid);
    if (this.#earlyRenewal?.isEmpty) {
      this.#earlyRenewal.close();
      this.#earlyRenewal = undefined;
    }
    if (this.#byPod.size > 0) return;
    this.#requests?.stop();
    this.#requests = undefined;
  }

  close(): void {
    for (const uid of this.#byPod.keys()) this.release(uid);
  }

  #watch(): Informer<PodCertificateRequest> {
    const { client, clock, logger, nodeName } = this.#options;
    const fieldSelector = `spec.nodeName=${nodeName}`;
    const informer = createInformer({
      client,
      clock,
      logger,
      resource: podCertificateRequests,
      fieldSelector,
    });
    informer.onChange((object, old) => {
      for (const request of [old ?? [], object ?? []].flat())
        for (const each of this.#byPod.get(request.spec.podUID)?.values() ?? []) each.observe(request);
    });
    return informer;
  }
}
