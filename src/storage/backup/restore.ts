/**
 * Restores volumes into a running cluster. Each one is written to a new volume, which API objects refer to only once it
 * is complete. No existing data is overwritten or deleted, and repeating the command continues an interrupted restore.
 */
import { randomUUID } from "node:crypto";
import { assert } from "#lib/base/assert.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { formatMebibytes } from "#lib/async/progress.ts";
import type { OperationContext } from "#lib/async/progress.ts";
import type { Client } from "#kube/client/types.ts";
import { keyOf } from "#control-plane/controllers/controller.ts";
import type { VolumeInfo } from "#storage/local/plan/calls.ts";
import { transferUnmeasured } from "./archive-size.ts";
import { bindRestoredVolume, checkNewClaim } from "./binding.ts";
import { readRestoreView } from "./cluster-view.ts";
import { localParametersOf } from "./plan/parameters.ts";
import { planRestore } from "./plan/restore-plan.ts";
import type { RestoreStep } from "./plan/restore-plan.ts";
import type { RestoreRequest } from "./plan/restore-request.ts";
import { withProgress } from "./progress.ts";
import { requireRepository, withRepository } from "./restic/open.ts";
import type { Repository } from "./restic/repository.ts";
import type { VolumeBackup } from "./stored.ts";
import { importVolume, kubeletPeer } from "./transfer/client.ts";

/** Resolves with the number of volumes. If some cannot be restored, restores the others and then rejects. */
export async function restoreVolumes(
  { progress }: OperationContext,
  client: Client,
  source: VolumeBackup,
  request: RestoreRequest,
): Promise<number> {
  const { steps, notes, problems } = planRestore(source.manifest, await readRestoreView(client), request);
  assert(
    request.replace || !steps.some(({ isReplacement }) => isReplacement),
    "a restore replaces a volume that may have data only on request",
  );
  const print = (text: string): void => progress.line(`  ${text}`);
  progress.line(`${source.backup.name} in ${source.location}`);
  for (const note of notes) print(note);
  const noteFailureOf = (step: RestoreStep) => (error: unknown) =>
    problems.push(`${step.target}: ${errorMessage(error)}`);
  if (request.dryRun && steps.length > 0) await requireRepository(source);
  if (request.dryRun)
    for (const step of steps)
      await checkNewClaim(client, step).then(
        () => print(`would restore ${titleOf(step)}`),
        noteFailureOf(step),
      );
  else if (steps.length > 0)
    await withRepository({ ...source, report: print }, "read", async (repository) => {
      for (const [index, step] of steps.entries())
        await progress
          .step(`volume ${index + 1} of ${steps.length}, ${titleOf(step)}`, (report) =>
            restoreVolume(step, { client, repository, dataDir: source.dataDir, report }),
          )
          .catch(noteFailureOf(step));
    });
  if (problems.length > 0) throw new Error(["failed to restore:", ...problems].join("\n  "));
  return steps.length;
}

interface StepContext {
  client: Client;
  repository: Repository;
  dataDir: string;
  report: (detail: string) => void;
}

async function restoreVolume(
  step: RestoreStep,
  { client, repository, dataDir, report }: StepContext,
): Promise<string> {
  const { saved, target, storageClass, sizeBytes, node } = step;
  const id = `pvc-${randomUUID()}`;
  await checkNewClaim(client, step);
  const transfer = (bytes: number): Promise<VolumeInfo> =>
    importVolume(
      kubeletPeer(dataDir, node),
      {
        id,
        owner: target,
        accessModes: step.claim?.spec.accessModes ?? saved.accessModes,
        parameters: localParametersOf(storageClass, step.shouldReplicate),
        sizeBytes: bytes,
        isBlock: saved.isBlock,
      },
      load(),
    );
  const load = () => withProgress(repository.load(saved), report, saved.dataBytes);
  const isMeasured = saved.isBlock || saved.minVolumeBytes !== undefined;
  const info = await (isMeasured ? transfer(sizeBytes) : transferUnmeasured(transfer, load, sizeBytes));
  await bindRestoredVolume(client, step, { id, info }, report).catch((cause: unknown) => {
    throw new Error(
      `${errorMessage(cause)}; the restored data is in volume ${keyOf(node)}/${id}: see "trivet volumes"`,
      { cause },
    );
  });
  return "restored";
}

function titleOf({ target, node, saved }: RestoreStep): string {
  return `${target} (${formatMebibytes(saved.dataBytes)}) on ${keyOf(node)}`;
}
