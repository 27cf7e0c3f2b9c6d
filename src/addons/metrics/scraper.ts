/**
 * Periodically scrapes each kubelet's /stats/summary through the API server proxy. It keeps the last two samples per
 * node, which is enough to compute rates. An unreachable node is omitted once its samples are stale.
 */
import { Reconciler } from "#lib/async/reconciler.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import type { ApiClient } from "#kube/client/types.ts";
import type { NodeMetricsObject } from "#kube/kinds/metrics/node-metrics.ts";
import type { ObjectMeta } from "#kube/kinds/object.ts";
import type { PodMetricsObject } from "#kube/kinds/metrics/pod-metrics.ts";
import { nodes, pods } from "#kube/kinds/resources.ts";
import { nodeMetricsOf, podMetricsOf } from "./usage.ts";
import type { SummarySample } from "./usage.ts";
import { readStatsSummary } from "./stats-summary.ts";

/** The same interval as in upstream's metrics-server. */
const intervalMs = 15_000;
/** A rate needs two samples, so the second scrape follows quickly. */
const initialIntervalMs = 2_000;
/** Samples older than this are not served. */
const staleMs = 60_000;
const maxConcurrentScrapes = 8;

export interface ScraperOptions {
  client: ApiClient;
  clock: Clock;
  logger: Logger;
}

export class Scraper {
  readonly #options: ScraperOptions;
  #samples = new Map<string, { before: SummarySample | undefined; now: SummarySample }>();
  #nodes = new Map<string, ObjectMeta>();
  #pods = new Map<string, { node: string | undefined; metadata: ObjectMeta }>();
  readonly #failingNodes = new Set<string>();
  readonly #loop: Reconciler;

  constructor(options: ScraperOptions) {
    this.#options = options;
    const { clock, logger } = options;
    const backoff = { initialMs: intervalMs, maxMs: intervalMs };
    const onFailure = (error: unknown) => logger.warn("failed to scrape metrics", { error: String(error) });
    this.#loop = new Reconciler({ clock, backoff, onFailure }, async () => {
      await this.#scrapeAll();
      return this.#freshSamplePairs().length === 0 ? initialIntervalMs : intervalMs;
    });
    void this.#loop.runNow();
  }

  nodeMetrics(): NodeMetricsObject[] {
    return this.#freshSamplePairs().flatMap(({ name, before, now }) => {
      const metadata = this.#nodes.get(name);
      const metrics = metadata === undefined ? undefined : nodeMetricsOf(metadata, before, now);
      return metrics === undefined ? [] : [metrics];
    });
  }

  /** The namespace "" means all namespaces. A node is believed only about its own pods. */
  podMetrics(namespace: string): PodMetricsObject[] {
    const metadata = (uid: string, node: string): ObjectMeta | undefined => {
      const known = this.#pods.get(uid);
      if (known?.node !== node) return undefined;
      return namespace === "" || known.metadata.namespace === namespace ? known.metadata : undefined;
    };
    return this.#freshSamplePairs().flatMap(({ name, before, now }) =>
      podMetricsOf((uid) => metadata(uid, name), before, now),
    );
  }

  close(): Promise<void> {
    return this.#loop.close();
  }

  #freshSamplePairs(): { name: string; before: SummarySample; now: SummarySample }[] {
    const oldestMs = this.#options.clock.monotonicMs() - staleMs;
    return [...this.#samples].flatMap(([name, { before, now }]) =>
      before === undefined || now.monotonicMs < oldestMs ? [] : [{ name, before, now }],
    );
  }

  async #scrapeAll(): Promise<void> {
    const { client } = this.#options;
    const [nodeList, podList] = await Promise.all([client.list(nodes), client.list(pods)]);
    this.#nodes = new Map(nodeList.items.map(({ metadata }) => [metadata.name, trimMetadata(metadata)]));
    this.#pods = new Map(
      podList.items.map(({ metadata, spec }) => [
        metadata.uid,
        { node: spec?.nodeName, metadata: trimMetadata(metadata) },
      ]),
    );
    for (const name of this.#samples.keys()) if (!this.#nodes.has(name)) this.#samples.delete(name);
    const names = [...this.#nodes.keys()];
    const workers = Array.from({ length: Math.min(maxConcurrentScrapes, names.length) }, async () => {
      for (let name = names.pop(); name !== undefined; name = names.pop()) await this.#scrapeNode(name);
    });
    await Promise.all(workers);
  }

  async #scrapeNode(name: string): Promise<void> {
    const { client, clock, logger } = this.#options;
    try {
      const summary = await readStatsSummary(client, name, "only_cpu_and_memory=true");
      const now = { summary, timeMs: clock.nowMs(), monotonicMs: clock.monotonicMs() };
      this.#samples.set(name, { before: this.#samples.get(name)?.now, now });
      this.#failingNodes.delete(name);
    } catch (error) {
      // Log only the first failure. The node's conditions report an ongoing outage.
      if (!this.#failingNodes.has(name))
        logger.warn("failed to scrape node metrics", { node: name, error: String(error) });
      this.#failingNodes.add(name);
    }
  }
}

/** Keeps only the metadata that metrics objects expose, to save memory. */
function trimMetadata({ name, namespace, labels }: ObjectMeta): ObjectMeta {
  return {
    ...(name === undefined ? {} : { name }),
    ...(namespace === undefined ? {} : { namespace }),
    ...(labels === undefined ? {} : { labels }),
  };
}
