/**
 * Starts scheduled backups on a control-plane node. The code is loaded lazily, when the cluster has a policy or the
 * first request arrives.
 */
import type { ApiServer } from "#apiserver/server/server.ts";
import { routeName, stateSecret } from "./addresses.ts";
import type { BackupStatus } from "./state.ts";
import { storedOf } from "#apiserver/registry/stored.ts";
import { json, requireAdministrator } from "#cluster/state/management-route.ts";
import type { BackupService, BackupServiceOptions } from "./service.ts";

export interface NodeBackups {
  status(): BackupStatus | undefined;
  metrics(): string;
  /** The last step of a key rotation: seals the policy again, and starts a backup without waiting for it. */
  useNewKeys(): Promise<void>;
  close(): Promise<void>;
}

/** The API server must be ready. */
export function startBackups(
  api: Pick<ApiServer, "addRoute" | "registry">,
  options: BackupServiceOptions,
): NodeBackups {
  let loading: Promise<BackupService> | undefined;
  let loaded: BackupService | undefined;
  const load = (): Promise<BackupService> =>
    (loading ??= import("./service.ts")
      .then(async ({ startBackupService }) => (loaded = await startBackupService(options)))
      .catch((error: unknown) => {
        loading = undefined;
        throw error;
      }));
  const { cache } = storedOf(api.registry.builtIn("", "secrets"));
  const key = `${cache.keyPrefix}${stateSecret.namespace}/${stateSecret.name}`;
  const controller = async () => (cache.get(key) === undefined ? undefined : (await load()).controller);
  const loadIfConfigured = (): void => {
    if (loading !== undefined || cache.get(key) === undefined) return;
    load().catch((error: unknown) => {
      options.logger.error("failed to start scheduled backups", { error: String(error) });
    });
  };
  const unsubscribe = cache.subscribe(loadIfConfigured);
  loadIfConfigured();
  const removeRoute = api.addRoute({
    prefix: `/trivet/v1/${routeName}`,
    handler: requireAdministrator(async (request) => json(200, await (await load()).handleRequest(request))),
  });
  return {
    status: () => loaded?.controller.status(),
    metrics: () => loaded?.controller.metrics() ?? "",
    async useNewKeys() {
      await (await controller())?.reseal();
    },
    async close() {
      unsubscribe();
      removeRoute();
      await Promise.allSettled([loading]);
      loaded?.close();
    },
  };
}
