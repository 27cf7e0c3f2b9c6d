/**
 * Publishes the DNS endpoint under another CNI, where all nodes answer at the Service's own address. That address is
 * listed in one EndpointSlice, because Cilium drops an address as soon as any slice that lists it is deleted.
 *
 * Nodes before capability 3 publish one slice per node, and recreate it if it is deleted. An upgraded node therefore only
 * marks its slice, and the control plane deletes these slices together when all are marked.
 */
import { ignoreReasons } from "#lib/base/errors.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import type { Informer } from "#kube/client/types.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import {
  createUnlessPresent,
  dnsSlice,
  ensureDnsService,
  isDnsSlice,
  isPublishedBy,
  namespace,
  slices,
} from "./kube-dns.ts";
import type { PublisherOptions } from "./kube-dns.ts";

interface SharedSliceOptions extends PublisherOptions {
  /** Workers may write only their own slice. */
  isWorker?: boolean;
}

const sharedName = "kube-dns";
const obsoleteAnnotation = "trivet.dev/obsolete";
const refreshAnnotation = "trivet.dev/refreshed-at";
/** Cilium handles events in batches, and an update must not share a batch with the deletion that it repairs. */
const refreshDelaysMs = [1000, 10_000];

export function publishSharedSlice(
  options: SharedSliceOptions,
  informer: Informer,
): { close(): Promise<void> } {
  const { client, nodeName, dnsServiceIP, isWorker, clock, logger } = options;
  const reconciler = (name: string, coalesceMs: number, reconcile: () => Promise<void>) =>
    new Reconciler({ name, clock, logger, coalesceMs, resyncMs: 86_400_000 }, reconcile);
  const annotate = async (name: string, annotations: object): Promise<void> => {
    await client.patch(slices, namespace, name, "merge", { metadata: { annotations } });
  };

  const publisher = reconciler("publishing the kube-dns Service", 0, async () => {
    if (!informer.synced) return;
    const perNode = informer.list().filter((each) => isDnsSlice(each) && each.metadata.name !== sharedName);
    const own = perNode.find((each) => isPublishedBy(nodeName, each));
    if (own !== undefined && !isObsolete(own))
      await annotate(own.metadata.name!, { [obsoleteAnnotation]: "true" });
    if (isWorker) return;
    await ensureDnsService(client, dnsServiceIP);
    await createUnlessPresent(client, slices, dnsSlice(sharedName, dnsServiceIP));
    if (!perNode.every(isObsolete)) return;
    for (const { metadata } of perNode)
      await client.delete(slices, namespace, metadata.name!).catch(ignoreReasons("NotFound"));
  });
  const refreshers = (isWorker ? [] : refreshDelaysMs).map((delayMs) =>
    reconciler("refreshing the kube-dns EndpointSlice", delayMs, () =>
      annotate(sharedName, { [refreshAnnotation]: new Date(clock.nowMs()).toISOString() }),
    ),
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

function isObsolete({ metadata }: KubeObject): boolean {
  return metadata.annotations?.[obsoleteAnnotation] !== undefined;
}
