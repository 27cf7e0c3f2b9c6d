/** Fills the ring of curves while the dashboard is enabled: every Ready node's /stats/summary, and this API server's requests. */
import type { Node } from "kubernetes-types/core/v1.d.ts";
import type { Clock, Logger, Timer } from "#base/ports.ts";
import type { ApiClient } from "#client/types.ts";
import type { KubeObject } from "#kinds/object.ts";
import { forEachAtOnce } from "#undo/objects.ts";
import type { Reading } from "./curve-ring.ts";
import { CurveRing } from "./curve-ring.ts";

export interface SamplerOptions {
  client: ApiClient;
  clock: Clock;
  logger: Logger;
  requestTotals: Readonly<{ requests: number; failures: number; seconds: number }>;
}

interface Stats {
  cpu?: { usageCoreNanoSeconds?: number };
  memory?: { workingSetBytes?: number };
  network?: { rxBytes?: number; txBytes?: number };
}

interface Summary {
  node?: Stats;
  pods?: (Stats & { podRef?: { namespace?: string; name?: string } })[];
}

/** The whole summary would have every node walk through its pods' volumes, also while nobody looks. */
const countersOnly = "only_cpu_and_memory=true&with_network=true";
const intervalMs = 30_000;
/** A rate needs two readings, and a curve two rates: the first ones come soon. */
const firstIntervalsMs = [2_000, 3_000, 10_000];
/** A little more than an hour: 2 KiB for each pod. */
const slots = 128;
const subjectsMax = 4_000;

export class Sampler {
  /** By "api", "node/NAME" and "pod/NAMESPACE/NAME". */
  readonly ring = new CurveRing(slots, subjectsMax);
  readonly #options: SamplerOptions;
  readonly #intervalsMs = [...firstIntervalsMs];
  #totals: SamplerOptions["requestTotals"];
  #timer: Timer | undefined;
  #closed = false;

  constructor(options: SamplerOptions) {
    this.#options = options;
    this.#totals = { ...options.requestTotals };
    void this.#turn();
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
  }

  async #turn(): Promise<void> {
    const { client, clock, logger } = this.#options;
    const readings = new Map<string, { reading: Reading; atMs: number }>();
    const note = (key: string, reading: Reading) => readings.set(key, { reading, atMs: clock.monotonicMs() });
    // What does not answer has a gap in its curves, and its problem elsewhere.
    const missed = (error: unknown) =>
      logger.debug("the dashboard misses a reading", { error: String(error) });
    note("api", this.#requests());
    const names = await this.#readyNodes().catch(missed);
    await forEachAtOnce(names ?? [], (name) =>
      client
        .getPath(`/api/v1/nodes/${encodeURIComponent(name)}/proxy/stats/summary`, { query: countersOnly })
        .then((answer) => {
          const { node = {}, pods = [] } = answer as Summary;
          note(`node/${name}`, readingOf(node));
          for (const pod of pods) note(`pod/${pod.podRef?.namespace}/${pod.podRef?.name}`, readingOf(pod));
        })
        .catch(missed),
    );
    if (this.#closed) return;
    this.ring.add(clock.nowMs(), readings);
    this.#timer = clock.setTimer(this.#intervalsMs.shift() ?? intervalMs, () => void this.#turn());
  }

  async #readyNodes(): Promise<string[]> {
    const nodes = { group: "", version: "v1", plural: "nodes" };
    const { items } = await this.#options.client.list<KubeObject & Pick<Node, "status">>(nodes, {
      resourceVersion: "0",
    });
    return items
      .filter(({ status }) =>
        status?.conditions?.some((each) => each.type === "Ready" && each.status === "True"),
      )
      .map(({ metadata }) => metadata.name ?? "");
  }

  #requests(): Reading {
    const [before, now] = [this.#totals, { ...this.#options.requestTotals }];
    this.#totals = now;
    const latency = (now.seconds - before.seconds) / (now.requests - before.requests);
    return { requests: now.requests, failures: now.failures, latency };
  }
}

function readingOf({ cpu, memory, network }: Stats): Reading {
  return {
    cpu: (cpu?.usageCoreNanoSeconds ?? NaN) / 1e9,
    memory: memory?.workingSetBytes,
    received: network?.rxBytes,
    sent: network?.txBytes,
  };
}
