/**
 * Runs the ingress controller on a control-plane node. After each relevant change it computes a plan: the routing table
 * for the nodes' nginx proxies, and the objects' statuses. Every control-plane node does so, so that updates do not
 * wait for a leader election. The leader also writes the statuses, orders certificates, and stores seniority (which
 * namespace claimed each hostname first).
 */
import type { AddonContext, RunningAddon } from "#addons/manager/addon.ts";
import { enabledAddonsIn } from "#addons/manager/state.ts";
import type { Backend } from "#lib/backend/backend.ts";
import type { MetricFamily } from "#lib/base/exposition.ts";
import { BurstTrigger } from "#lib/async/burst-trigger.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import { addonsName, settingsNamespace } from "#kube/contracts/settings.ts";
import { AcmeIssuer } from "../acme/issuer.ts";
import { readLedger } from "../acme/ledger.ts";
import { PendingCertificates } from "../acme/pending.ts";
import { feedPath, ingressKey, sliceManager } from "../names.ts";
import { plan } from "../plan/plan.ts";
import type { Plan } from "../plan/plan.ts";
import { keyOf, namespaceOf } from "../plan/view.ts";
import type { Kind, View } from "../plan/view.ts";
import { ServiceReconciler } from "./service-reconciler.ts";
import { certificateMetrics, certificateWarnings } from "./certificate-health.ts";
import type { CertificateState } from "./certificate-health.ts";
import { TableFeed } from "./feed.ts";
import { decideDefaultClass, installCrds, installGatewayClass } from "./install.ts";
import { TrackingView } from "./tracking-view.ts";
import { StatusReporter } from "./status-reporter.ts";
import { seniorityRecordKey, SeniorityRecorder, storedSeniority } from "./seniority-record.ts";
import { ObjectCache } from "./object-cache.ts";
import type { OnChange } from "./object-cache.ts";

export interface ControllerOptions extends Pick<AddonContext, "client" | "clock" | "logger" | "addRoute"> {
  onLeadership: Backend["onLeadership"];
  isReserved: View["isReserved"];
  clusterDomain: string;
  hasExternalProxy?: boolean;
}

const dayMs = 86_400_000;
const kindsWithStatus: readonly Kind[] = [
  "Ingress",
  "GatewayClass",
  "Gateway",
  "HTTPRoute",
  "GRPCRoute",
  "TLSRoute",
  "BackendTLSPolicy",
];

export async function startController(options: ControllerOptions): Promise<RunningAddon> {
  await installCrds(options.client);
  await decideDefaultClass(options.client);
  return new Controller(options);
}

class Controller implements RunningAddon {
  readonly #options: ControllerOptions;
  readonly #cache: ObjectCache;
  readonly #feed: TableFeed;
  readonly #pending: PendingCertificates;
  readonly #planner: Reconciler;
  readonly #burst: BurstTrigger;
  readonly #installer: Reconciler;
  readonly #subscriptions = new DisposableStack();
  #latest: { view: TrackingView; plan: Plan } | undefined;
  #leaderTasks:
    | {
        reporter: StatusReporter;
        services: ServiceReconciler;
        issuer: AcmeIssuer;
        recorder: SeniorityRecorder;
      }
    | undefined;
  #leaderTasksClosed: Promise<unknown> = Promise.resolve();

  constructor(options: ControllerOptions) {
    const { clock, logger } = options;
    this.#options = options;
    this.#feed = new TableFeed(clock);
    const timing = { clock, logger, coalesceMs: 0, resyncMs: dayMs };
    this.#planner = new Reconciler({ ...timing, name: "computing the ingress routing table" }, async () =>
      this.#plan(),
    );
    this.#burst = new BurstTrigger(clock, () => this.#planner.trigger());
    this.#installer = new Reconciler({ ...timing, name: "installing the GatewayClass" }, async () => {
      const resource = this.#cache.resourceOf("GatewayClass");
      if (resource) await installGatewayClass(options.client, resource);
    });
    this.#cache = new ObjectCache(options, this.#onChange);
    this.#pending = new PendingCertificates(options, this.#cache);
    this.#subscriptions.defer(
      options.addRoute({
        path: feedPath,
        methods: ["GET"],
        access: "nodes and administrators",
        handler: async (request) => this.#feed.handle(request),
      }),
    );
    this.#subscriptions.defer(
      options.onLeadership(({ leading, term }) => this.#onLeadershipChange(leading ? term : undefined)),
    );
  }

  report(): { trouble: string | undefined; notes: string[] } {
    return { trouble: this.#latest?.plan.errors.join("; ") || undefined, notes: [] };
  }

  warnings(): string[] {
    return certificateWarnings(this.#certificateState(), this.#options.clock.nowMs());
  }

  metrics(): MetricFamily[] {
    return certificateMetrics(this.#certificateState());
  }

  async close(): Promise<void> {
    this.#subscriptions.dispose();
    this.#burst.cancel();
    this.#feed.close();
    await Promise.all([
      this.#planner.close(),
      this.#installer.close(),
      this.#leaderTasksClosed,
      this.#leaderTasks?.issuer.close(),
      this.#leaderTasks?.recorder.close(),
    ]);
    try {
      const last = this.#planIfDisabled();
      await Promise.all([
        this.#leaderTasks?.reporter.close(last?.reports),
        this.#leaderTasks?.services.close(last?.staleServices),
      ]);
    } catch (error) {
      this.#options.logger.warn("failed to remove proxy addresses from statuses", { error: String(error) });
    }
    this.#cache.stop();
  }

  readonly #onChange: OnChange = (kind, object, old) => {
    const changed = object ?? old;
    if (changed === undefined && kind === "GatewayClass") this.#installer.trigger();
    if (changed === undefined || this.#latest === undefined) this.#planner.trigger();
    else if (this.#latest.view.dependsOn(kind, object, old)) this.#burst.trigger(`${kind} ${keyOf(changed)}`);
    else if (
      kindsWithStatus.includes(kind) ||
      kind === "Endpoints" ||
      keyOf(changed) === seniorityRecordKey ||
      changed.metadata.labels?.[sliceManager.label] === sliceManager.value
    )
      this.#updateLeaderTasks();
    else if (kind === "ConfigMap" && keyOf(changed) === ingressKey) this.#updateLeaderTasks();
  };

  #plan(): void {
    if (!this.#cache.isSynced) return;
    const view = new TrackingView(this.#cache, this.#options.isReserved, this.#latest?.view);
    // The leader uses its last plan, which may contain hostname claims that are not stored yet.
    const seniority = (this.#leaderTasks && this.#latest?.plan.seniority) ?? storedSeniority(view);
    const { clusterDomain, hasExternalProxy } = this.#options;
    const next = plan(view, { seniority, clusterDomain, hasExternalProxy });
    // The plan may have started to watch more objects.
    if (!this.#cache.isSynced) return;
    this.#latest = { view, plan: next };
    this.#cache.retainWhole(view.wholeObjects);
    this.#feed.publish(this.#latest.plan.table);
    this.#updateLeaderTasks();
  }

  #certificateState(): CertificateState {
    const { desiredCertificates = [] } = this.#latest?.plan ?? {};
    return {
      secrets: [...(this.#latest?.view.tlsSecrets ?? [])],
      requested: desiredCertificates.map(({ owner, secretName }) => `${namespaceOf(owner)}/${secretName}`),
      failures: readLedger(this.#cache).failures,
    };
  }

  #updateLeaderTasks(): void {
    if (this.#latest === undefined) return;
    this.#leaderTasks?.reporter.update(this.#latest.plan);
    this.#leaderTasks?.recorder.update(this.#latest.plan.seniority);
    this.#leaderTasks?.services.update(this.#latest.plan);
    this.#leaderTasks?.issuer.update(this.#latest.plan.desiredCertificates);
  }

  #onLeadershipChange(term: number | undefined): void {
    const [earlier, last] = [this.#leaderTasksClosed, this.#leaderTasks];
    if (last)
      this.#leaderTasksClosed = Promise.all([
        earlier,
        last.reporter.close(),
        last.services.close(),
        last.issuer.close(),
        last.recorder.close(),
      ]).then(() => undefined);
    this.#leaderTasks = undefined;
    // A former leader plans from the stored order of hostname claims again.
    if (term === undefined) return this.#planner.trigger();
    const reporter = new StatusReporter(this.#options, this.#cache, term);
    const recorder = new SeniorityRecorder(this.#options, this.#cache, term);
    const args = [this.#options, this.#cache, reporter.events, term] as const;
    this.#leaderTasks = {
      reporter,
      services: new ServiceReconciler(...args),
      issuer: new AcmeIssuer(...args, this.#pending),
      recorder,
    };
    this.#updateLeaderTasks();
  }

  /** If the add-on has been disabled, returns a plan without proxies, which clears the addresses from all statuses. */
  #planIfDisabled(): Plan | undefined {
    const state = this.#cache.informerOf("ConfigMap")?.get(`${settingsNamespace}/${addonsName}`);
    if (!this.#cache.isSynced || enabledAddonsIn(state).has("ingress")) return undefined;
    const view = new TrackingView(this.#cache, this.#options.isReserved);
    return plan(view, { hasProxies: false, seniority: storedSeniority(view) });
  }
}
