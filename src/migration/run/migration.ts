/** What the phases of a migration share: the request, the state, and access to both clusters. */
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import type { Placement } from "#storage/local/plan/calls.ts";
import { parsePlacement } from "#storage/local/plan/placement.ts";
import type { OperationContext } from "#lib/async/progress.ts";
import { hostTimeZone } from "#lib/host/time-zone.ts";
import { acquireProcessLock, requireFreeProcessLock } from "#lib/host/process-lock.ts";
import type { ApiClient, Client } from "#kube/client/types.ts";
import { namespaces } from "#kube/kinds/resources.ts";
import { clusterStorage, offlineStorage } from "#migration/data/storage.ts";
import type { Storage } from "#migration/data/storage.ts";
import { installationOf } from "#migration/hosts/distributions.ts";
import { withSourceClient } from "#migration/objects/source-client.ts";
import type { WriteOptions } from "#migration/objects/writer.ts";
import type { Problem } from "#migration/plan/plan.ts";
import type { PlanInputs } from "#migration/plan/planner.ts";
import { sanitize } from "#migration/plan/report.ts";
import { withCluster } from "#ops/admin-client/node-access.ts";
import { withDataDirectory } from "#ops/reset/data-directory.ts";
import type { MigrationOptions, MigrationState } from "./state.ts";

export interface MigrationRequest {
  context: OperationContext;
  dataDir: string;
  /** "microk8s", "k3s", or the path of a kubeconfig. */
  from: string | undefined;
  options: MigrationOptions;
  /** Lets an abort proceed while Trivet does not respond. */
  isForced: boolean;
  isVerbose: boolean;
  /** Applies to each wait separately, but not to copying. */
  timeoutMs: number;
  /** Receives reports for the user. */
  show(lines: readonly string[]): void;
  /** Rejects with `refusal` unless the user agrees. */
  confirm(question: string, refusal: string): Promise<void>;
}

export interface Migration extends Omit<MigrationRequest, "from" | "options"> {
  state: MigrationState;
  storage: Storage;
  placement: Placement;
  /** What went wrong in this run without stopping it. */
  problems: Problem[];
}

export class MigrationError extends Error {
  override name = "MigrationError";
}

/** The request's flags override those of earlier runs. */
export function createMigration(request: MigrationRequest, saved: MigrationState): Migration {
  const { dataDir, from } = request;
  const kubeconfig = from === undefined ? saved.kubeconfig : kubeconfigOf(from);
  const state = { ...saved, kubeconfig, options: { ...saved.options, ...request.options } };
  const placement = parsePlacement(state.options.volumeParameter);
  if (typeof placement === "string") throw new MigrationError(`invalid --volume-parameter: ${placement}`);
  if (placement.replicas !== undefined)
    throw new MigrationError("invalid --volume-parameter: a migration cannot create replicated volumes");
  const storage = state.isSameMachine ? offlineStorage(dataDir) : clusterStorage(dataDir);
  return { ...request, state, storage, placement, problems: [] };
}

export function isLocalSource(from: string): from is "microk8s" | "k3s" {
  return from === "microk8s" || from === "k3s";
}

export function kubeconfigOf(from: string): string {
  const installation = isLocalSource(from) ? installationOf(from) : undefined;
  const path = installation?.kubeconfig ?? resolve(from);
  if (existsSync(path)) return path;
  throw new MigrationError(
    installation === undefined
      ? `${path} does not exist: --from takes microk8s, k3s or the path of a kubeconfig`
      : `${installation.title} is not installed on this machine (${path} does not exist): for other machines, pass their kubeconfig to --from`,
  );
}

/** Checks the cluster's identity, because a kubeconfig's current context can change between runs. */
export function withSource<T>({ state }: Migration, use: (client: ApiClient) => Promise<T>): Promise<T> {
  return withSourceClient({ path: state.kubeconfig, context: state.options.context }, async (client) => {
    if ((await clusterIdOf(client)) !== state.sourceId)
      throw new MigrationError(
        `${state.kubeconfig} is not the cluster that this migration was started from: correct --from or --context`,
      );
    return use(client);
  });
}

export function withTarget<T>(
  { dataDir }: { dataDir: string },
  use: (client: ApiClient) => Promise<T>,
): Promise<T> {
  return withCluster("migrate", dataDir, use);
}

export async function clusterIdOf(client: Client): Promise<string> {
  return (await client.get(namespaces, undefined, "kube-system")).metadata.uid;
}

/** Runs one step of the progress display. `work` may return the outcome to print. */
export function step(
  { context, timeoutMs }: Pick<Migration, "context" | "timeoutMs">,
  title: string,
  work: (options: WriteOptions) => Promise<string | void>,
): Promise<void> {
  return context.progress.step(
    title,
    async (report) => (await work({ timeoutMs, onProgress: (text) => report(sanitize(text)) })) ?? "done",
  );
}

/** A dry run only checks that the lock is free. */
export async function withMigrationLock<T>(
  dataDir: string,
  work: () => Promise<T>,
  { dryRun = false } = {},
): Promise<T> {
  const lock = { directory: dataDir, name: "migrate", conflict: 'another "trivet migrate" is running' };
  if (dryRun) {
    requireFreeProcessLock(lock);
    return work();
  }
  using _ = await acquireProcessLock(lock);
  return await withDataDirectory(dataDir, work);
}

export function planInputsOf({ state }: Migration): Omit<PlanInputs, "source"> {
  const { options, volumes, isSameMachine, timeZone } = state;
  return {
    isSameMachine,
    timeZone,
    hostTimeZone: hostTimeZone(),
    nodeNames: options.node,
    keepExisting: options.keepExisting,
    volumeNodes: Object.fromEntries(volumes.map(({ volume, sourceNode }) => [volume, sourceNode])),
  };
}
