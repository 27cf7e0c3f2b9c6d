/**
 * Runs at the first start after a backup was restored, before any controller. It sets the policy Retain on the volumes
 * and snapshots whose data the restored objects would cause to be deleted. A marker file from the restore triggers it.
 */
import type { Backend } from "#lib/backend/backend.ts";
import type { Logger } from "#lib/base/ports.ts";
import { readRestoreMark, removeRestoreMark } from "#cluster/recovery/restore-mark.ts";

export async function finishRestore(dataDir: string, backend: Backend, logger: Logger): Promise<void> {
  const currentPolicies = readRestoreMark(dataDir);
  if (currentPolicies === undefined) return;
  const { retainRestoredData } = await import("./restored-data.ts");
  for (const object of await retainRestoredData(backend, currentPolicies))
    logger.warn("policy set to Retain, so that the restore deletes no data", { object });
  removeRestoreMark(dataDir);
}
