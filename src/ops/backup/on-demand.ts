/**
 * Starts the backups of a control-plane node. The code for schedules is loaded lazily, when the cluster has a policy or
 * the first request arrives.
 */
import type { ApiServer } from "#apiserver/server/server.ts";
import { routeName, stateSecret } from "./addresses.ts";
import { DailyBackups } from "./daily.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { Lazy } from "#lib/async/on-demand.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { valueIn } from "#kube/contracts/config-key.ts";
import type { NodeStatus } from "#ops/status/node-status.ts";
import { cachedSettings } from "#apiserver/registry/cached-settings.ts";
import { storedOf } from "#apiserver/registry/stored.ts";
import { json, withStatusErrors } from "#cluster/state/management-route.ts";
import type { BackupService, BackupServiceOptions } from "./service.ts";

export interface NodeBackups {
  status(): Pick<NodeStatus, "backups" | "dailyBackups">;
  metrics(): string;
  /** The last step of a key rotation: seals the policy again, which makes a scheduled backup due. */
  reseal(): Promise<void>;
  close(): Promise<void>;
}

/** The API server must be ready. */
export function startBackups(
  api: Pick<ApiServer, "addRoute" | "registry">,
  options: BackupServiceOptions,
): NodeBackups {
  let loaded: BackupService | undefined;
  const service = new Lazy(
    async () => (loaded = await (await import("./service.ts")).startBackupService(options)),
  );
  const { cache } = storedOf(api.registry.builtIn("", "secrets"));
  const key = `${cache.keyPrefix}${stateSecret.namespace}/${stateSecret.name}`;
  const controller = async () =>
    cache.find(key) === undefined ? undefined : (await service.get()).controller;
  const loadIfConfigured = (): void => {
    if (service.requested !== undefined || cache.find(key) === undefined) return;
    service.get().catch((error: unknown) => {
      options.logger.error("failed to start scheduled backups", { error: String(error) });
    });
  };
  const unsubscribe = cache.subscribe(loadIfConfigured);
  loadIfConfigured();
  const removeRoute = api.addRoute({
    path: `/trivet/v1/${routeName}`,
    methods: ["GET", "PUT", "POST"],
    access: "administrators",
    handler: withStatusErrors(async (request) =>
      json(200, await (await service.get()).handleRequest(request)),
    ),
  });
  const daily = new DailyBackups({
    ...options,
    clock: systemClock,
    isEnabled: () =>
      valueIn(cachedSettings(api.registry), clusterSettings.dailyBackups) && !loaded?.controller.isScheduled,
    clusterId: async () => (await options.replica.status()).clusterId,
    trust: () => options.currentPki.pki.trust,
    async run(job, signal) {
      const passphrase = (await (await controller())?.readPolicy())?.passphrase;
      const { forkBackupJob } = await import("./fork-job.ts");
      return forkBackupJob({ ...job, passphrase }, { ...options, signal, report: () => undefined });
    },
  });
  const backUpNewKeys = (): void => {
    const { generation, phase } = options.currentPki.pki.trust.position;
    if (generation === 1 || phase !== "done") return;
    // Whether daily backups are enabled depends on the policy. If it cannot be read, their timer repeats the check.
    void Promise.allSettled([
      controller()
        .then((each) => each?.readPolicy())
        .then(() => daily.check({ onlyAfterRotation: true })),
    ]);
  };
  const unsubscribeFromKeys = options.currentPki.onChange(backUpNewKeys);
  backUpNewKeys();
  return {
    status() {
      const backups = loaded?.controller.status();
      return { ...(backups && { backups }), dailyBackups: daily.status() };
    },
    metrics: () => daily.metrics() + (loaded?.controller.metrics() ?? ""),
    reseal: async () => (await controller())?.reseal(),
    async close() {
      daily.close();
      unsubscribe();
      unsubscribeFromKeys();
      removeRoute();
      await Promise.allSettled([service.requested]);
      loaded?.close();
    },
  };
}
