/** Implements `trivet backups now`. The backup runs outside the CLI process, so Ctrl-C leaves no partial file. */
import { randomUUID } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import * as v from "valibot";
import { errorMessage } from "#lib/base/errors.ts";
import type { OperationContext } from "#lib/async/progress.ts";
import { formatMebibytes } from "#lib/async/progress.ts";
import { queryManagement } from "#ops/admin-client/management-client.ts";
import { routeName } from "./addresses.ts";
import { exposesKeys, refuseExposure } from "./exposure.ts";
import { forkBackupJob } from "./fork-job.ts";
import { describeDiversion, effectivePolicy } from "./hold.ts";
import { checkLabel } from "./names.ts";
import { fetchClusterTag } from "./node-backup.ts";
import { destinationLocation, requirePassphrase, timeoutHours } from "./policy.ts";
import type { TakeRequest } from "./route.ts";
import type { BackupSettings } from "./settings.ts";
import { resolveDestination } from "./settings.ts";
import { unencryptedNote } from "./status-lines.ts";
import { readStatus } from "#ops/status/node-status.ts";
import { readPolicy, resolveLocationArg } from "./policy-client.ts";

const resultSchema = v.object({
  backup: v.object({ name: v.string(), timeMs: v.number(), sizeBytes: v.number() }),
  warning: v.exactOptional(v.string()),
  volumeReport: v.exactOptional(v.array(v.string())),
});
type ManualBackup = v.InferOutput<typeof resultSchema>;
const takeResponse = v.union([resultSchema, v.object({ progress: v.string() })]);

const requestTimeoutMs = 60_000;

export async function takeManualBackup(
  context: OperationContext,
  label: string,
  { dataDir, volumeProcess, ...settings }: BackupSettings & { dataDir: string; volumeProcess: URL },
): Promise<ManualBackup> {
  checkLabel(label);
  const { policy: stored } = await readPolicy(dataDir);
  for (const reason of describeDiversion(stored, dataDir)) context.progress.line(`warning: ${reason}`);
  const policy = effectivePolicy(stored);
  const { destination: configured, passphrase } = policy;
  const volumes = settings.volumes ?? policy.volumes;
  if (volumes) requirePassphrase(policy);
  const destination = resolveDestination({ ...settings, to: resolveLocationArg(settings.to) }, configured);
  // The node applies only the policy's own permission, so a permission for this backup needs a separate job.
  const isConfigured =
    isDeepStrictEqual(destination, configured) && !(settings.unencrypted && exposesKeys(policy, dataDir));
  const unencrypted = settings.unencrypted ?? (isConfigured && policy.unencrypted);
  refuseExposure({ destination, passphrase, unencrypted }, dataDir);
  let result!: ManualBackup;
  await context.progress.step(`backup to ${destinationLocation(destination, dataDir)}`, async (report) => {
    result = isConfigured
      ? await requestBackup(dataDir, { label, volumes }, report)
      : await forkBackupJob(
          {
            label,
            dataDir,
            destination,
            passphrase,
            unencrypted,
            volumes,
            cluster: await fetchClusterTag(dataDir),
            timeMs: Date.now(),
          },
          {
            volumeProcess,
            report,
            signal: AbortSignal.timeout(Math.max(5, timeoutHours({ volumes })) * 3_600_000),
          },
        );
    if (isConfigured && destination.type === "directory")
      await backUpOtherNodes(dataDir, { label, volumes, copyOfMs: result.backup.timeMs }, report);
    return formatMebibytes(result.backup.sizeBytes);
  });
  if (passphrase === undefined) context.progress.line(unencryptedNote);
  return result;
}

async function backUpOtherNodes(
  dataDir: string,
  request: Omit<TakeRequest, "id">,
  report: (detail: string) => void,
): Promise<void> {
  const { node, highAvailability } = await readStatus(dataDir);
  const others = highAvailability.members.filter(({ name, witness }) => name !== node && !witness);
  const copies = others.map(({ name, online, apiAddress }) =>
    online
      ? requestBackup(dataDir, request, (text) => report(`${name}: ${text}`), [apiAddress]).then(
          ({ warning }) => `${name} has a copy${warning === undefined ? "" : `, but ${warning}`}`,
          (error: unknown) => `${name} has no copy: ${errorMessage(error)}`,
        )
      : Promise.resolve(`${name} has no copy: it is offline`),
  );
  for (const copy of copies) report(await copy);
}

async function requestBackup(
  dataDir: string,
  request: Omit<TakeRequest, "id">,
  report: (detail: string) => void,
  endpoints?: string[],
): Promise<ManualBackup> {
  const body: TakeRequest = { ...request, id: randomUUID() };
  // The node holds each request for a second, so this loop does not spin.
  for (let reported = ""; ;) {
    const response = await queryManagement(
      takeResponse,
      dataDir,
      "POST",
      routeName,
      body,
      requestTimeoutMs,
      endpoints,
    );
    if ("backup" in response) return response;
    if (response.progress !== "" && response.progress !== reported) report(response.progress);
    reported = response.progress;
  }
}
