/**
 * Publishes the DNS endpoint under another CNI, where all nodes answer at the Service's own address. That address is
 * listed in one EndpointSlice, because Cilium drops an address as soon as any slice that lists it is deleted.
 */
import { Reconciler } from "#lib/async/reconciler.ts";
import type { Informer } from "#kube/client/types.ts";
import {
  createUnlessPresent,
  dnsSlice,
  ensureDnsService,
  isDnsSlice,
  namespace,
  slices,
} from "./kube-dns.ts";
import type { PublisherOptions } from "./kube-dns.ts";

export const sharedName = "kube-dns";
const refreshAnnotation = "trivet.dev/refreshed-at";
/** Cilium handles events in batches, and an update must not share a batch with the deletion that it repairs. */
const refreshDelaysMs = [1000, 10_000];

/** For control-plane nodes, because a worker may write only a slice of its own. */
export function publishSharedSlice(
  options: PublisherOptions,
  informer: Informer,
): { close(): Promise<void> } {
  const { client, dnsServiceIP, clock, logger } = options;
  const reconciler = (name: string, coalesceMs: number, reconcile: () => Promise<void>) =>
    new Reconciler({ name, clock, logger, coalesceMs, resyncMs: 86_400_000 }, reconcile);
  const publisher = reconciler("publishing the kube-dns Service", 0, async () => {
    if (!informer.synced) return;
    await ensureDnsService(client, dnsServiceIP);
    await createUnlessPresent(client, slices, dnsSlice(sharedName, dnsServiceIP));
  });
  const refreshers = refreshDelaysMs.map((delayMs) =>
    reconciler("refreshing the kube-dns EndpointSlice", delayMs, async () => {
      const annotations = { [refreshAnnotation]: new Date(clock.nowMs()).toISOString() };
      await client.patch(slices, namespace, sharedName, "merge", { metadata: { annotations } });
    }),
  );
  const refresh = () => refreshers.forEach((each) => each.trigger());

  informer.onChange((slice, old) => {
    if (!isDnsSlice((slice ?? old)!)) return;
    publisher.trigger();
    if (slice === undefined) refresh();
  });
  informer.whenSynced().then(
    () => {
      publisher.trigger();
      // The previous process may have exited between a deletion and its refresh.
      if (informer.get(`${namespace}/${sharedName}`) !== undefined) refresh();
    },
    () => logger.debug("the DNS server stopped before it listed the EndpointSlices"),
  );
  return {
    close: async () => {
      await Promise.all([publisher, ...refreshers].map((each) => each.close()));
    },
  };
}
