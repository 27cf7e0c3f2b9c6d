/**
 * Starts the cluster DNS server, which runs on every node in place of CoreDNS. It wires together the informers for
 * Services, EndpointSlices and Namespaces, the settings and the forwarder. frontend.ts has its sockets.
 */
import type { Metrics } from "#lib/base/metrics.ts";
import type { Clock, Logger, Random } from "#lib/base/ports.ts";
import { createInformer } from "#kube/client/informer.ts";
import { systemRandom } from "#lib/async/system-clock.ts";
import type { Client, Informer } from "#kube/client/types.ts";
import { canonicalAddress } from "#kube/kinds/canonical-address.ts";
import * as resources from "#kube/kinds/resources.ts";
import { waitUntil } from "#lib/async/wait.ts";
import { Forwarder, cacheForOneSecond } from "./forwarder.ts";
import type { Upstreams } from "./forwarder.ts";
import type { MessageHandler } from "./listener.ts";
import { dnsMeter } from "./meter.ts";
import { createResolver } from "./resolver.ts";
import type { ResolverOptions } from "./resolver.ts";
import type { SearchPaths } from "./search-paths.ts";
import { watchSearchPaths } from "./search-paths.ts";
import { watchSettings } from "./settings-watch.ts";
import { noSettings, serversFor } from "./settings.ts";
import type { DnsSettings } from "./settings.ts";
import { clusterIPs } from "./zone.ts";
import type { EndpointSlice, Router, Service, ZoneView } from "./zone.ts";

export interface DnsOptions {
  client: Client;
  nodeName: string;
  /** The addresses at which this server answers. It never forwards to them. */
  ownAddresses?: () => readonly string[];
  clusterDomain: string;
  dnsServiceIP: string;
  /** The address at which pods reach the machine that runs them. */
  hostAddress?: string;
  /** The nameservers for names outside the cluster. */
  upstreams: Upstreams;
  /** Where the last valid settings are kept for a start without the API. */
  settingsFile?: string | undefined;
  /** The search domains of the host. */
  hostSearches?: () => Promise<readonly string[]>;
  /** Returns true if the address is on an unreachable node. */
  avoids: (ip: string) => boolean;
  mayForward?: ResolverOptions["mayForward"];
  clock: Clock;
  random?: Random;
  logger: Logger;
  metrics?: Metrics;
}

export interface DnsServer {
  handle: MessageHandler;
  slices: Informer<EndpointSlice>;
  /** Until this resolves, queries may get SERVFAIL. Rejects if the server is closed before it has read the zone. */
  whenSynced(): Promise<void>;
  close(): void;
}

const ttlSeconds = 5;

export function startDns(options: DnsOptions): DnsServer {
  const { clock, logger, clusterDomain, dnsServiceIP } = options;
  const random = options.random ?? systemRandom;
  let settings = noSettings;
  let router: Router | undefined;
  let searchPaths: SearchPaths | undefined;
  const { view, slices, informers } = watchZone(options, () => settings);
  const { upstreams, ownAddresses } = options;
  const meter = options.metrics && dnsMeter(options.metrics);
  const forwarder = new Forwarder({
    upstreams,
    serversFor: (name, routed) => serversFor(name, settings, routed),
    isConfigured: () => settingsWatch.isSettled(),
    isParallel: () => settings.parallelUpstreams,
    ownAddresses,
    clock,
    random,
    logger,
    meter,
  });
  const applySettings = (next: DnsSettings): void => {
    settings = next;
    meter?.registerHostsGauges(next.hosts.addressesOf.size + next.hosts.namesOf.size, clock.nowMs());
    if (next.autopath) {
      const hostSearches = options.hostSearches && cacheForOneSecond(options.hostSearches, clock);
      searchPaths ??= watchSearchPaths({ ...options, hostSearches });
    } else {
      searchPaths?.stop();
      searchPaths = undefined;
    }
  };
  const settingsWatch = watchSettings(options, applySettings, (next) => (router = next));
  const handle = createResolver({
    view,
    zone: { clusterDomain, dnsServiceIP, hostAddress: options.hostAddress, ttlSeconds },
    isSynced: () => informers.every((informer) => informer.synced),
    forwarder,
    mayForward: options.mayForward,
    router: () => router,
    searchPathOf: (address) => searchPaths?.of(address),
    clock,
    meter,
    random,
    logger,
  });

  return {
    handle,
    slices,
    async whenSynced() {
      await Promise.all(informers.map((informer) => informer.whenSynced()));
      await waitUntil(() => settingsWatch.isSettled(), { clock, timeoutMs: Infinity });
    },
    close() {
      for (const each of [...informers, settingsWatch, searchPaths]) each?.stop();
      forwarder.close();
    },
  };
}

/** Starts the informers from which the cluster zone is served. */
function watchZone({ client, clock, logger, avoids }: DnsOptions, settings: () => DnsSettings) {
  const common = { client, clock, logger };
  const services = createInformer<Service>({
    ...common,
    resource: resources.services,
    indexes: { address: clusterIPs },
  });
  const slices = createInformer<EndpointSlice>({
    ...common,
    resource: resources.endpointSlices,
    indexes: {
      service: ({ metadata }) => [`${metadata.namespace}/${metadata.labels?.["kubernetes.io/service-name"]}`],
      address: (slice) => (slice.endpoints ?? []).flatMap(({ addresses }) => addresses.map(canonicalAddress)),
    },
  });
  const namespaces = createInformer({ ...common, resource: resources.namespaces });
  const view: ZoneView = {
    service: (namespace, name) => services.get(`${namespace}/${name}`),
    slices: (namespace, service) => slices.byIndex("service", `${namespace}/${service}`),
    namespaceExists: (namespace) => namespaces.get(namespace) !== undefined,
    servicesByAddress: (ip) => services.byIndex("address", ip),
    slicesByAddress: (ip) => slices.byIndex("address", ip),
    avoids,
    hosts: () => settings().hosts,
    aliases: () => settings().aliases,
  };
  return { view, slices, informers: [services, slices, namespaces] };
}
