/** The phases that copy the data, stop the source's workloads, and create them in Trivet. See DESIGN.md. */
import { existsSync } from "node:fs";
import { errorMessage, hasReason } from "#lib/base/errors.ts";
import { removeDurably } from "#lib/host/files.ts";
import { findExecutable } from "#lib/host/paths.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { readSetting } from "#kube/client/cluster-settings.ts";
import type { Client } from "#kube/client/types.ts";
import { installationOf } from "#migration/hosts/distributions.ts";
import { readCluster } from "#migration/objects/read-cluster.ts";
import { requireNoConflicts, writeStage } from "#migration/objects/writer.ts";
import { barrierOwner, raiseBarrier } from "#migration/pause/barrier.ts";
import { findBlockers, planPause, withoutPause } from "#migration/pause/pause-plan.ts";
import { runningPodsExcept, stopApplications, stopPodsExcept } from "#migration/pause/pause.ts";
import { Inventory } from "#migration/plan/inventory.ts";
import type { MigrationPlan } from "#migration/plan/plan.ts";
import { planMigration } from "#migration/plan/planner.ts";
import type { ClusterSnapshot } from "#migration/plan/snapshot.ts";
import { uncopiedPaths } from "#migration/plan/uncopied-paths.ts";
import { toggleAddons } from "#ops/admin-client/addons.ts";
import { installPackages } from "#ops/service/preflight.ts";
import { setPool } from "#ops/setup/addresses/pool.ts";
import { prepareHost } from "#ops/setup/start.ts";
import { formatCount } from "#ops/undo/plan/step.ts";
import { closeRestrictedPorts, recordSource } from "./comparison.ts";
import { copyImages } from "./images.ts";
import { MigrationError, planInputsOf, step, withSource, withTarget } from "./migration.ts";
import type { Migration } from "./migration.ts";
import { loadSnapshot, saveSnapshot } from "./sealed-snapshot.ts";
import { servingWorkloads } from "./serving.ts";
import { migrationPaths, saveState } from "./state.ts";
import { formatIrreversible, formatSurvey, surveyClusters } from "./survey.ts";
import type { Survey } from "./survey.ts";
import { copyVolumes, passes, prepareVolumes, substituteVolumes } from "./volumes.ts";

/** If copying and confirming took longer than this, the copies catch up once more before the downtime begins. */
const staleAfterMs = 120_000;

/** Shows the plan, and rejects if anything prevents it. */
export async function reviewPlan(migration: Migration): Promise<Survey> {
  const survey = await surveyClusters(migration, await withSource(migration, readCluster));
  migration.show([
    ...formatSurvey(survey, migration.isVerbose),
    ...formatIrreversible(migration.state.isSameMachine),
    "",
  ]);
  return requireFeasible(survey);
}

export async function copyPhase(migration: Migration): Promise<void> {
  const { state, context, dataDir } = migration;
  let survey = await reviewPlan(migration);
  const startedMs = performance.now();
  await copyWhileRunning(migration, survey);
  if (state.isSameMachine) await prepareHost(context, dataDir);
  const action = state.isSameMachine
    ? `replace ${installationOf(state.distribution)!.title} with Trivet`
    : "start them in Trivet";
  migration.show([...formatIrreversible(state.isSameMachine), ""]);
  await migration.confirm(
    `Stop all applications on the source now, and ${action}?`,
    "the first copy is complete, and nothing was stopped",
  );
  if (performance.now() - startedMs > staleAfterMs) {
    survey = requireFeasible(await surveyClusters(migration, await withSource(migration, readCluster)));
    await copyWhileRunning(migration, survey);
  }
  await recordSource(migration, survey.probes, survey.server);
  // An earlier migration may have been killed before it removed its snapshot.
  removeDurably(migrationPaths(dataDir).snapshot);
}

/** Reads the objects after the applications have stopped changing them, but while webhooks can still convert them. */
export function stopPhase(migration: Migration): Promise<void> {
  const { state, dataDir } = migration;
  return withSource(migration, (source) =>
    step(migration, "stopping the source's applications", async (options) => {
      if (!existsSync(migrationPaths(dataDir).snapshot)) {
        await raiseBarrier(source, state.id);
        const before = await readCluster(source);
        const [blocker] = findBlockers(before);
        if (blocker !== undefined) throw new MigrationError(blocker);
        await stopApplications(source, planPause(before), state.id, options);
        await saveSnapshot(
          migration,
          withoutPause(await readCluster(source), new Inventory(before.objects).list("Pod")),
        );
      } else if ((await barrierOwner(source)) !== state.id) throw sourceResumed();
      await stopPodsExcept(source, planPause(await loadSnapshot(migration)).spared, options);
      return "stopped";
    }),
  );
}

export async function syncPhase(migration: Migration): Promise<void> {
  const snapshot = await loadSnapshot(migration);
  const { plan, hosts, images } = requireFeasible(await surveyClusters(migration, snapshot));
  migration.state.uncopiedPaths = uncopiedPaths(snapshot, plan);
  await prepareVolumes(migration, plan.volumes, hosts);
  await copyVolumes(migration, plan.volumes, hosts, passes.final);
  await copyImages(migration, images, hosts.source);
  await requireStopped(migration, snapshot);
}

export async function writePhase(migration: Migration): Promise<void> {
  const { state, problems } = migration;
  const snapshot = await loadSnapshot(migration);
  if (!state.isSameMachine)
    await requireStopped(migration, snapshot).catch((error: unknown) => {
      // The source is no longer needed, and its barrier outlasts an outage.
      if (!hasReason(error, "ServiceUnavailable", "Timeout")) throw error;
    });
  await withTarget(migration, async (client) => {
    await step(migration, "creating the objects in Trivet", async (options) => {
      const plan = planMigration({
        ...planInputsOf(migration),
        source: await substituteVolumes(migration, client, snapshot),
        target: await readCluster(client),
      });
      requireNoConflicts(plan);
      await closeRestrictedPorts(migration, client);
      await configureTarget(migration, client, plan, options.onProgress);
      problems.push(...(await writeStage(client, plan, "configuration", options)));
      problems.push(...(await writeStage(client, plan, "workloads", options)));
      return formatCount(plan.copies.length, "object");
    });
  });
}

function requireFeasible(survey: Survey): Survey {
  if (survey.blockers[0] !== undefined) throw survey.blockers[0];
  requireNoConflicts(survey.plan);
  return survey;
}

async function copyWhileRunning(migration: Migration, { plan, hosts, images }: Survey): Promise<void> {
  migration.state.options.node = plan.nodeNames;
  migration.state.serving = servingWorkloads(plan);
  saveState(migration);
  if (plan.volumes.length > 0 && findExecutable("rsync") === undefined)
    await step(migration, "installing rsync", ({ onProgress }) => installPackages(["rsync"], onProgress));
  await copyImages(migration, images, hosts.source);
  await step(migration, "creating volumes", () => prepareVolumes(migration, plan.volumes, hosts));
  for (const pass of [passes.live, passes.verify]) await copyVolumes(migration, plan.volumes, hosts, pass);
}

function requireStopped(migration: Migration, snapshot: ClusterSnapshot): Promise<void> {
  return withSource(migration, async (source) => {
    const running = await runningPodsExcept(source, planPause(snapshot).spared);
    if (running.length > 0 || (await barrierOwner(source)) !== migration.state.id) throw sourceResumed();
  });
}

function sourceResumed(): Error {
  return new MigrationError(
    "the source has been resumed since it was stopped, so the migration must be aborted",
  );
}

/** A failure is only reported, because the applications are down and most of them will work regardless. */
async function configureTarget(
  migration: Migration,
  client: Client,
  { settings }: MigrationPlan,
  warn: (text: string) => void,
): Promise<void> {
  const { dataDir, state, problems } = migration;
  if (settings.loadBalancerPool.length > 0) {
    state.previousPool ??= (await readSetting(client, clusterSettings.loadBalancerPool)) ?? "";
    saveState(migration);
    const pool = [...new Set([...state.previousPool.split(","), ...settings.loadBalancerPool])]
      .filter(Boolean)
      .join();
    await setPool(dataDir, pool, warn).catch((error: unknown) =>
      problems.push({
        objects: [],
        cause: `The load balancer pool was not set: ${errorMessage(error)}`,
        remedy: `Run "trivet enable loadbalancer ${pool}".`,
      }),
    );
  }
  const { failures } = await toggleAddons(dataDir, { enable: settings.addons });
  for (const failure of failures)
    problems.push({
      objects: [],
      cause: `An add-on failed to start: ${failure}`,
      remedy: 'See "trivet addons".',
    });
}
