/**
 * Renews a certificate of the built-in signer as soon as its CA no longer signs, or its pod's Services have changed.
 * The API gives a signer no way to ask for that.
 */
import { X509Certificate } from "node:crypto";
import { createInformer } from "#kube/client/informer.ts";
import type { Client, Informer } from "#kube/client/types.ts";
import { dnsNamesOf, podBundleName } from "#kube/contracts/pod-certificates.ts";
import { clusterTrustBundles } from "#kube/kinds/resources.ts";
import type { ClusterTrustBundle } from "#kube/kinds/resources.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import { certificatesOf } from "../plan/certificate-files.ts";
import type { Pod, Service } from "../types.ts";
import type { PodCertificate } from "./pod-certificate.ts";

export interface EarlyRenewalOptions {
  client: Client;
  clock: Clock;
  logger: Logger;
  services: Informer<Service>;
  clusterDomain: string;
}

/**
 * The first renewal may have started before the change. If the second is outdated too, the signer disagrees with this
 * node, and more requests would not help.
 */
const maxRenewals = 2;
const coalesceMs = 200;

export class EarlyRenewal {
  readonly #options: EarlyRenewalOptions;
  readonly #bundles: Informer<ClusterTrustBundle>;
  readonly #loop: Reconciler;
  readonly #unsubscribe: () => void;
  /** The latest version of each certificate's pod. */
  readonly #pods = new Map<PodCertificate, Pod>();
  /** For each outdated certificate: what it should contain, and the chains that did not. */
  readonly #outdated = new Map<PodCertificate, { wanted: string; chains: Set<string> }>();

  constructor(options: EarlyRenewalOptions) {
    const { client, clock, logger, services } = options;
    this.#options = options;
    this.#loop = new Reconciler(
      { name: "check of pod certificates", clock, logger, coalesceMs },
      async () => {
        for (const [certificate, pod] of this.#pods) this.check(certificate, pod);
      },
    );
    const fieldSelector = `metadata.name=${podBundleName}`;
    this.#bundles = createInformer({ client, clock, logger, resource: clusterTrustBundles, fieldSelector });
    this.#bundles.onChange(() => this.#loop.trigger());
    this.#unsubscribe = services.onChange((service, old) => {
      const { namespace } = (service ?? old)!.metadata;
      if (this.#pods.values().some(({ metadata }) => metadata.namespace === namespace)) this.#loop.trigger();
    });
  }

  get isEmpty(): boolean {
    return this.#pods.size === 0;
  }

  get isRenewing(): boolean {
    return this.#outdated.values().some(({ chains }) => chains.size <= maxRenewals);
  }

  /** Call it whenever the pod or the certificate has changed. The certificate is watched from then on. */
  check(certificate: PodCertificate, pod: Pod): void {
    const { services, clusterDomain } = this.#options;
    this.#pods.set(certificate, pod);
    const chain = certificate.credential?.chain;
    const [issuer] = certificatesOf(this.#bundles.get(podBundleName)?.spec.trustBundle ?? "");
    if (chain === undefined || issuer === undefined || !services.synced) return;
    const names = dnsNamesOf(pod, services.list(pod.metadata.namespace), clusterDomain).join();
    const leaf = new X509Certificate(chain);
    if (namesIn(leaf) === names && leaf.verify(new X509Certificate(issuer).publicKey))
      return void this.#outdated.delete(certificate);
    const wanted = issuer + names;
    const earlier = this.#outdated.get(certificate);
    const chains = earlier?.wanted === wanted ? earlier.chains : new Set<string>();
    this.#outdated.set(certificate, { wanted, chains });
    if (chains.size <= maxRenewals && chains.add(chain).size <= maxRenewals) certificate.renew();
  }

  forget(certificate: PodCertificate): void {
    this.#pods.delete(certificate);
    this.#outdated.delete(certificate);
  }

  close(): void {
    this.#unsubscribe();
    this.#bundles.stop();
    void this.#loop.close();
  }
}

function namesIn({ subjectAltName = "" }: X509Certificate): string {
  return subjectAltName
    .split(", ")
    .flatMap((each) => (each.startsWith("DNS:") ? each.slice("DNS:".length) : []))
    .sort()
    .join();
}
