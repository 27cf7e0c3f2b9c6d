/**
 * The last step of `trivet enable` and `trivet disable` for a user's manifests or Helm chart: polls the status in the
 * add-on's Secret until the leader has reconciled it, and reports the objects that were kept instead of deleted.
 */
import { setTimeout as delay } from "node:timers/promises";
import { DynamicClient } from "#addons/manager/custom/dynamic-client.ts";
import { isOwnedBy, titleOf } from "#addons/manager/custom/manifest.ts";
import { isReconciled, decodeRecord } from "#addons/manager/custom/record.ts";
import type { AddonSpec, ObjectReference } from "#addons/manager/custom/record.ts";
import { reasonToKeep } from "#addons/manager/custom/removal.ts";
import { readSecret } from "#addons/manager/custom/storage.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { OperationContext } from "#lib/async/progress.ts";
import type { ApiClient } from "#kube/client/types.ts";

/** Some errors are transient. For example, a new namespace has no service account yet. */
const errorGracePeriodMs = 2_000;
const pollIntervalMs = 150;

export async function waitUntilReconciled(
  context: OperationContext,
  client: ApiClient,
  { name, spec }: { name: string; spec: AddonSpec },
  timeoutMs: number,
): Promise<void> {
  const deadlineMs = performance.now() + timeoutMs;
  const retryHint = `(the cluster keeps retrying; see "trivet addons")`;
  let lastErrorFreeMs = performance.now();
  let waitsFor = "the leader to apply the change";
  do {
    await delay(pollIntervalMs);
    const secret = await readSecret(client, name).catch((error: unknown) => {
      if (error instanceof StatusError && error.code >= 500) return "no leader" as const;
      throw error;
    });
    if (secret === "no leader") continue;
    const record = secret && decodeRecord(secret);
    if (record === undefined && spec.operation === "delete") return;
    if (record?.spec.digest !== spec.digest || record.spec.operation !== spec.operation)
      throw new Error(`add-on "${name}" was changed concurrently by another command`);
    if (isReconciled(record)) return;
    const status = record.status.observedRevision === record.spec.revision ? record.status : undefined;
    if (status?.error === undefined) lastErrorFreeMs = performance.now();
    else if (performance.now() > Math.min(lastErrorFreeMs + errorGracePeriodMs, deadlineMs))
      throw new Error(`${name}: ${status.error} (the change is stored; see "trivet addons")`);
    if (status?.waitsFor && status.waitsFor !== waitsFor) {
      waitsFor = status.waitsFor;
      context.progress.line(`  waiting for ${waitsFor}`);
    }
  } while (performance.now() < deadlineMs);
  throw new Error(`${name} is still waiting for ${waitsFor} ${retryHint}`);
}

export async function reportKeptObjects(
  context: OperationContext,
  client: ApiClient,
  name: string,
  obsolete: readonly ObjectReference[],
): Promise<void> {
  const api = new DynamicClient(client, { dryRun: true });
  for (const reference of obsolete) {
    const live = await api.get(reference);
    const reason = live && isOwnedBy(name, [reference], live) && (await reasonToKeep(api, live));
    if (reason) context.progress.line(`  ${titleOf(reference)} is kept: ${reason}`);
  }
}
