/** Publishes the trust bundle and answers PodCertificateRequests, while this node is the leader. */
import { unlessMissing } from "#addons/manager/custom/dynamic-client.ts";
import type { RunningAddon } from "#addons/manager/addon.ts";
import { signWorkload } from "#cluster/pki/certificates.ts";
import type { Trust } from "#cluster/pki/trust.ts";
import { createInformer } from "#kube/client/informer.ts";
import type { Client, Informer } from "#kube/client/types.ts";
import { podBundleName, podSignerName } from "#kube/contracts/pod-certificates.ts";
import * as resources from "#kube/kinds/resources.ts";
import type { PodCertificateRequest } from "#kube/kinds/resources.ts";
import { timestamp } from "#kube/kinds/time.ts";
import { WorkQueue } from "#lib/async/work-queue.ts";
import type { Backend } from "#lib/backend/backend.ts";
import { errorMessage, hasReason } from "#lib/base/errors.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import { PodAuthorities } from "./authorities.ts";
import { findBundle, publishBundle } from "./bundle.ts";
import { isPending, reviewRequest } from "./review.ts";
import type { RequestContext } from "./review.ts";

export interface SignerOptions {
  client: Client;
  backend: Backend;
  trust(): Trust;
  /** Returns a function that unsubscribes. */
  onKeysChange(callback: () => void): () => void;
  clusterDomain: string;
  clock: Clock;
  logger: Logger;
}

export function startSigner(options: SignerOptions): RunningAddon {
  let signer: Signer | undefined;
  let closing: Promise<unknown> = Promise.resolve();
  const stop = (): void => {
    closing = Promise.all([closing, signer?.close()]).then(() => undefined);
    signer = undefined;
  };
  const unsubscribe = options.backend.onLeadership(({ leading, term }) => {
    stop();
    if (leading) signer = new Signer(options, term);
  });
  return {
    report: () => ({ error: signer?.error, notes: [] }),
    async close() {
      unsubscribe();
      stop();
      await closing;
    },
  };
}

/** The other keys of the queue are NAMESPACE/NAME of a request. */
const bundleKey = podBundleName;
const workerCount = 4;
/** How often the bundle is checked for a CA certificate that is about to expire. */
const resyncMs = 24 * 60 * 60 * 1000;

/** Lives for one term, which fences its writes. */
class Signer {
  readonly #options: SignerOptions;
  readonly #fenceTerm: number;
  readonly #authorities: PodAuthorities;
  readonly #queue: WorkQueue;
  readonly #requests: Informer<PodCertificateRequest>;
  readonly #subscriptions = new DisposableStack();
  readonly #workers: Promise<void>[];
  readonly #errors = new Map<string, string>();

  constructor(options: SignerOptions, term: number) {
    const { client, backend, clock, logger } = options;
    this.#options = options;
    this.#fenceTerm = term;
    this.#authorities = new PodAuthorities(backend, () => options.trust());
    this.#queue = new WorkQueue({ clock, backoffFirstMs: 100, backoffLimitMs: 10_000 });
    this.#requests = createInformer({
      client,
      resource: resources.podCertificateRequests,
      fieldSelector: `spec.signerName=${podSignerName}`,
      transform: withoutCertificate,
      clock,
      logger,
    });
    this.#requests.onChange((request) => {
      if (request && isPending(request))
        this.#queue.add(`${request.metadata.namespace}/${request.metadata.name}`);
    });
    const bundles = createInformer({
      client,
      resource: resources.clusterTrustBundles,
      fieldSelector: `metadata.name=${podBundleName}`,
      clock,
      logger,
    });
    const checkBundle = (): void => this.#queue.add(bundleKey);
    bundles.onChange(checkBundle);
    this.#subscriptions.defer(options.onKeysChange(checkBundle));
    this.#subscriptions.defer(() => bundles.stop());
    checkBundle();
    this.#workers = Array.from({ length: workerCount }, () => this.#work());
  }

  get error(): string | undefined {
    return this.#errors.get(bundleKey) ?? this.#errors.values().next().value;
  }

  async close(): Promise<void> {
    this.#subscriptions.dispose();
    this.#requests.stop();
    this.#queue.close();
    await Promise.all(this.#workers);
  }

  async #work(): Promise<void> {
    for (let key; (key = await this.#queue.take()) !== undefined; this.#queue.done(key))
      try {
        await (key === bundleKey ? this.#publish() : this.#answer(key));
        this.#errors.delete(key);
        this.#queue.forget(key);
      } catch (error) {
        this.#queue.addRateLimited(key);
        // One failure is normal after a conflict, and at the start of a rotation.
        if (this.#queue.failures(key) < 3) continue;
        const action = key === bundleKey ? "publish ClusterTrustBundle" : "answer PodCertificateRequest";
        this.#errors.set(key, `failed to ${action} ${key}: ${errorMessage(error)}`);
        this.#options.logger.warn(`failed to ${action}`, { name: key, error: errorMessage(error) });
      }
  }

  async #publish(): Promise<void> {
    const { client, clock } = this.#options;
    const options = { fenceTerm: this.#fenceTerm };
    await publishBundle(client, this.#authorities, await findBundle(client), clock.nowMs(), options);
    this.#queue.addAfter(bundleKey, resyncMs);
  }

  async #answer(key: string): Promise<void> {
    const request = this.#requests.get(key);
    if (request === undefined || !isPending(request)) return;
    const status = await this.#decide(request);
    // The resourceVersion keeps the certificate from a request that a rotation has deleted meanwhile.
    await unlessMissing(
      this.#options.client.update(
        resources.podCertificateRequests,
        { ...request, status },
        { subresource: "status", fenceTerm: this.#fenceTerm },
      ),
    );
  }

  async #decide(request: PodCertificateRequest): Promise<NonNullable<PodCertificateRequest["status"]>> {
    const [context, issuer] = await Promise.all([this.#readContext(request), this.#authorities.issuer()]);
    const nowMs = this.#options.clock.nowMs();
    const concluded = (type: string, reason: string, message: string) => ({
      conditions: [{ type, status: "True", reason, message, lastTransitionTime: timestamp(nowMs) }],
    });
    const verdict = reviewRequest(request, context, nowMs);
    if (verdict.type === "Denied") return concluded("Denied", verdict.reason, verdict.message);
    const { certificate, refreshMs } = verdict;
    try {
      return {
        ...concluded("Issued", "Issued", `issued for ${certificate.uri}`),
        certificateChain:
          (await signWorkload(issuer, request.spec.stubPKCS10Request, certificate)) + issuer.chain,
        notBefore: timestamp(certificate.notBeforeMs),
        beginRefreshAt: timestamp(refreshMs),
        notAfter: timestamp(certificate.notAfterMs),
      };
    } catch (error) {
      if (hasReason(error, "BadRequest")) return concluded("Failed", "InvalidRequest", error.message);
      throw error;
    }
  }

  /** Reads from the API and not from a cache, because a denial is final. */
  async #readContext({ metadata: { namespace }, spec }: PodCertificateRequest): Promise<RequestContext> {
    const { client, clusterDomain } = this.#options;
    const [pod, serviceAccount, node, services] = await Promise.all([
      unlessMissing(client.get(resources.pods, namespace, spec.podName)),
      unlessMissing(client.get(resources.serviceAccounts, namespace, spec.serviceAccountName)),
      unlessMissing(client.get(resources.nodes, undefined, spec.nodeName)),
      client.list(resources.services, { namespace }),
    ]);
    return { pod, serviceAccount, node, services: services.items, clusterDomain };
  }
}

function withoutCertificate(request: PodCertificateRequest): PodCertificateRequest {
  delete request.metadata.managedFields;
  delete request.status?.certificateChain;
  return request;
}
