/**
 * Runs the ingress add-on on a control-plane node. Every such node plans and serves the routing table, so that updates
 * do not wait for a leader election. The leader also runs the controllers that write the plan, and orders certificates.
 */
import type { AddonContext, RunningAddon } from "#addons/manager/addon.ts";
import { AddonSession } from "#control-plane/manager/addon-session.ts";
import type { Backend } from "#lib/backend/backend.ts";
import { AcmeIssuer } from "../acme/issuer.ts";
import { readLedger } from "../acme/ledger.ts";
import { PendingCertificates } from "../acme/pending.ts";
import { feedPath } from "../names.ts";
import { namespaceOf } from "../plan/view.ts";
import { certificateMetrics, certificateWarnings } from "./certificate-health.ts";
import type { CertificateState } from "./certificate-health.ts";
import { TableFeed } from "./feed.ts";
import { decideDefaultClass, gatewayClassController, installCrds } from "./install.ts";
import { Planner } from "./planner.ts";
import type { PlannerOptions } from "./planner.ts";
import { fieldManager } from "./resources.ts";
import { seniorityController } from "./seniority-record.ts";
import { serviceController } from "./services.ts";
import { statusController } from "./statuses.ts";
import { warningController } from "./warnings.ts";

export interface ServerOptions extends PlannerOptions, Pick<AddonContext, "addRoute"> {
  onLeadership: Backend["onLeadership"];
}

export async function startServer(options: ServerOptions): Promise<RunningAddon> {
  await installCrds(options.client);
  await decideDefaultClass(options.client);
  const planner = new Planner(options);
  const feed = new TableFeed(options.clock);
  planner.onPlan(({ table }) => feed.publish(table));
  const removeRoute = options.addRoute({
    path: feedPath,
    methods: ["GET"],
    access: "nodes and administrators",
    handler: async (request) => feed.handle(request),
  });
  const pending = new PendingCertificates(options, planner.cache);
  let endTerm: (() => Promise<void>) | undefined;
  let termsEnded: Promise<unknown> | undefined;
  const unsubscribe = options.onLeadership(({ leading, term }) => {
    termsEnded = Promise.all([termsEnded, endTerm?.()]).then(() => undefined);
    planner.setLeader(leading);
    endTerm = leading ? startTerm(options, planner, pending, term) : undefined;
  });
  return {
    report: () => ({ error: planner.latest?.errors.join("; ") || undefined, notes: [] }),
    warnings: () => certificateWarnings(certificateStateOf(planner), options.clock.nowMs()),
    metrics: () => certificateMetrics(certificateStateOf(planner)),
    async close() {
      unsubscribe();
      removeRoute();
      feed.close();
      await Promise.all([planner.close(), termsEnded, endTerm?.()]);
      planner.cache.stop();
    },
  };
}

/** Starts the leader's work. The returned function stops it, and cleans up if the add-on has been disabled. */
function startTerm(
  { client, clock, logger }: ServerOptions,
  planner: Planner,
  pending: PendingCertificates,
  term: number,
): () => Promise<void> {
  const deps = { client, clock, logger };
  const session = new AddonSession(
    { ...deps, view: planner.cache.view, fenceTerm: term, fieldManager },
    [statusController, warningController, serviceController, seniorityController, gatewayClassController].map(
      (controllerFor) => controllerFor(planner),
    ),
  );
  const issuer = new AcmeIssuer(deps, planner.cache, session.recorder(fieldManager), term, pending);
  if (planner.latest) issuer.update(planner.latest.desiredCertificates);
  const unsubscribe = planner.onPlan(({ desiredCertificates }) => issuer.update(desiredCertificates));
  return async () => {
    unsubscribe();
    await Promise.all([session.close(), issuer.close()]);
    const final = { latest: planner.planIfDisabled(), onPlan: () => () => undefined };
    for (const controller of [serviceController(final), statusController(final)])
      await session.runOnce(controller).catch((error: unknown) => {
        logger.warn("failed to clean up after the ingress add-on", { error: String(error) });
      });
  };
}

function certificateStateOf({ latest, tlsSecrets, cache }: Planner): CertificateState {
  const { desiredCertificates = [] } = latest ?? {};
  return {
    secrets: tlsSecrets,
    requested: desiredCertificates.map(({ owner, secretName }) => `${namespaceOf(owner)}/${secretName}`),
    failures: readLedger(cache).failures,
  };
}
