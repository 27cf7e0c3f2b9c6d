/**
 * Runs the application failover drill in a lab, a simulated cluster on one machine. One node loses power while a client
 * on another node connects to every Service. The node's power is always restored, even if the drill fails or is
 * interrupted.
 */
import { waitUntil } from "#lib/async/wait.ts";
import type { Lab } from "../lab.ts";
import { monotonicMs } from "../processes.ts";
import { chooseDrillNodes } from "./node-selection.ts";
import type { DrillNodes } from "./node-selection.ts";
import { DrillClient } from "./client.ts";
import { isReady, readClusterStatus, readSnapshot, withApi } from "./cluster.ts";
import type { Snapshot } from "./cluster.ts";
import { diagnose } from "./diagnosis.ts";
import type { Diagnosis } from "./diagnosis.ts";
import { countFailed, intervalMs, isMeasurementComplete, isHealthy, outageOf } from "./outages.ts";
import type { Outage } from "./outages.ts";
import { deploySamples } from "./samples.ts";
import { chooseTargets, findTrafficRestriction, podsOf } from "./targets.ts";
import type { Target, Unmeasured } from "./targets.ts";

export interface ServiceReport extends Outage {
  name: string;
  /** The node of each endpoint before the fault. */
  endpoints: string[];
  /** The connections to a recovered Service that failed while the node was restarting. */
  failedOnReturn: number;
  /** Set if the Service did not recover. */
  diagnosis?: Diagnosis;
}

export interface DrillReport {
  node: string;
  wasLeader: boolean;
  client: string;
  /** How long the node had no power. */
  offMs: number;
  interrupted: boolean;
  readyAgain: boolean;
  services: ServiceReport[];
  unmeasured: Unmeasured[];
}

export interface DrillOptions {
  /** The path of the `trivet` launcher. */
  launcher: string;
  /** The node to power off. Defaults to the leader. */
  node?: string | undefined;
  /** Deploys the sample applications first, with their single-replica pods on that node. */
  samples: boolean;
  /** The node stays off at least this long. */
  watchMs: number;
  /** A Service that still fails after this time, or after `watchMs` if that is longer, counts as not recovered. */
  timeoutMs: number;
  /**
   * Aborts the drill. Before the power cut, the drill rejects with the reason. After it, a partial report is returned.
   */
  signal?: AbortSignal;
  progress?: (message: string) => void;
}

/**
 * A Service is measured only if, before the fault, this many consecutive connections succeed within
 * `maxWarmupAttempts`.
 */
const warmupSuccesses = 20;
const maxWarmupAttempts = 60;
const readyTimeoutSeconds = 180;
const podsTimeoutMs = 20_000;

export async function drill(lab: Lab, options: DrillOptions): Promise<DrillReport> {
  const { signal, progress } = options;
  const nodes = await prepare(lab, options);
  const before = await withApi(lab, readSnapshot);
  const { targets, unmeasured } = chooseTargets(before);
  const client = await DrillClient.start(lab.host(nodes.client), targets);
  try {
    progress?.(`a client on ${nodes.client} connects to each Service ten times a second`);
    const stable = await findStableTargets(client, targets, signal);
    for (const target of targets)
      if (!stable.includes(target)) unmeasured.push(describeUnstable(before, target));
    if (stable.length === 0)
      throw new Error(
        `no Service is reachable from ${nodes.client}, even before the fault: see \`lab status\``,
      );

    // Check again, because the leader may have changed or another node may have failed meanwhile.
    const { victim, wasLeader } = await selectNodes(lab, nodes.victim);
    signal?.throwIfAborted();
    progress?.(`${victim}${wasLeader ? ", the leader," : ""} loses power`);
    const { services, offMs, interrupted } = await measureOutage(
      lab,
      victim,
      client,
      stable,
      options,
    ).finally(() => restorePower(lab, victim, signal));
    progress?.(`${victim} has power again`);
    const { readyAgain, failed } = await measureRestart(lab, victim, client, stable, options);
    for (const [index, service] of services.entries())
      if (service.outageMs !== null) service.failedOnReturn = failed[index]!;
    return {
      node: victim,
      wasLeader,
      client: nodes.client,
      offMs,
      interrupted,
      readyAgain,
      services,
      unmeasured,
    };
  } finally {
    client.stop();
  }
}

/** Returns the targets that are reachable before the fault. Allows time for a new endpoint's proxy rules to apply. */
export async function findStableTargets(
  client: DrillClient,
  targets: readonly Target[],
  signal?: AbortSignal,
): Promise<Target[]> {
  const isStable = (target: Target): boolean => isHealthy(client.attempts(target), warmupSuccesses);
  await client.until(
    () => targets.every((target) => isStable(target) || client.attempts(target).length >= maxWarmupAttempts),
    signal,
  );
  signal?.throwIfAborted();
  return targets.filter(isStable);
}

async function prepare(lab: Lab, { node, samples, signal, progress }: DrillOptions): Promise<DrillNodes> {
  const nodes = await selectNodes(lab, node === undefined ? undefined : lab.host(node).name);
  if (samples) {
    progress?.(`samples: web on each node; app (a Deployment) and db (a StatefulSet) on ${nodes.victim}`);
    await withApi(lab, (api) => deploySamples(api, nodes.victim, signal));
  }
  return nodes;
}

async function selectNodes(lab: Lab, node: string | undefined): Promise<DrillNodes> {
  const { highAvailability } = await withApi(lab, readClusterStatus);
  return chooseDrillNodes(lab.status(), highAvailability, node, lab.dir);
}

function describeUnstable(cluster: Snapshot, { name, service }: Target): Unmeasured {
  const hint = findTrafficRestriction(cluster, service) ?? "check its targetPort";
  return { name, reason: `connections failed before the fault; ${hint}` };
}

async function measureOutage(
  lab: Lab,
  victim: string,
  client: DrillClient,
  targets: readonly Target[],
  { watchMs, timeoutMs, signal }: DrillOptions,
): Promise<Pick<DrillReport, "services" | "offMs" | "interrupted">> {
  const faultMs = monotonicMs();
  await lab.kill(victim, { power: true });
  const deadlineMs = Math.max(watchMs, timeoutMs);
  await client.until(
    () =>
      client.knownUntilMs >= faultMs + watchMs &&
      targets.every((target) => isMeasurementComplete(client.attempts(target, faultMs), deadlineMs)),
    signal,
  );
  const offMs = Math.round(monotonicMs() - faultMs);
  const interrupted = signal?.aborted === true;
  const services = targets.map((target): ServiceReport => ({
    name: target.name,
    endpoints: target.endpoints,
    ...outageOf(client.attempts(target, faultMs)),
    failedOnReturn: 0,
  }));
  if (!interrupted && services.some(({ outageMs }) => outageMs === null)) {
    const cluster = await withApi(lab, readSnapshot).catch((error: Error) => error);
    for (const [index, service] of services.entries()) {
      if (service.outageMs !== null) continue;
      service.diagnosis =
        cluster instanceof Error
          ? {
              cause: `the API server is not responding either (${cluster.message})`,
              remedy: "See `lab status`.",
            }
          : diagnose(cluster, targets[index]!.service, victim);
    }
  }
  return { services, offMs, interrupted };
}

async function restorePower(lab: Lab, victim: string, signal?: AbortSignal): Promise<void> {
  try {
    await lab.start(victim);
  } catch (error) {
    if (signal?.aborted !== true) throw error;
    // Ctrl-C in a terminal also kills the commands that were reconnecting the node, so boot it again.
    await lab.powerOn(victim);
    await lab.start(victim);
  }
}

/**
 * Counts failures while the node restarts. The host is reachable before its pods are, and must not get their traffic.
 */
async function measureRestart(
  lab: Lab,
  victim: string,
  client: DrillClient,
  targets: readonly Target[],
  { launcher, signal }: DrillOptions,
): Promise<{ readyAgain: boolean; failed: number[] }> {
  const fromMs = client.knownUntilMs;
  const waitReady = [launcher, "status", "--wait-ready", "--timeout", String(readyTimeoutSeconds)];
  const readyAgain =
    signal?.aborted !== true &&
    (await lab.run(victim, waitReady, { timeoutMs: 2000 * readyTimeoutSeconds })).code === 0;
  if (readyAgain)
    await waitUntil(() => signal?.aborted === true || arePodsReady(lab, targets), {
      timeoutMs: podsTimeoutMs,
    });
  const untilMs = monotonicMs() + warmupSuccesses * intervalMs;
  await client.until(() => client.knownUntilMs >= untilMs, signal);
  return { readyAgain, failed: targets.map((target) => countFailed(client.attempts(target, fromMs))) };
}

/** Returns false if the API is unavailable, because an error would discard the measurements. */
function arePodsReady(lab: Lab, targets: readonly Target[]): Promise<boolean> {
  return withApi(lab, readSnapshot).then(
    (cluster) => targets.every(({ service }) => podsOf(cluster, service).every(isReady)),
    () => false,
  );
}
