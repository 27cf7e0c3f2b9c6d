/** Defines how `trivet up` applies the settings for scheduled backups. */
import assert from "node:assert/strict";
import { statSync } from "node:fs";
import { errorMessage } from "#lib/base/errors.ts";
import { defaultPolicy } from "#ops/backup/policy.ts";
import { parseRetention } from "#ops/backup/retention.ts";
import { parseSchedule } from "#ops/backup/schedule.ts";
import type { BackupSettings } from "#ops/backup/settings.ts";
import { readPassphrase, resolveDestination } from "#ops/backup/settings.ts";
import { readInput } from "#kube/config-file/input-file.ts";
import { digestOf, readSecret } from "#ops/config/input-files.ts";
import { settingKeys } from "#ops/config/settings.ts";
import { planBackups } from "#ops/backup/policy-client.ts";
import { groupOf, type PreparedGroup, type SettingsGroup } from "../group.ts";

const destination: SettingsGroup = {
  name: "backup-to",
  keys: settingKeys.filter((key) => /^backup-(to|s3-|unencrypted)/.test(key)),
  prepare(values, { dataDir, warn }) {
    const { "backup-to": to, "backup-s3-credentials-file": credentials, "backup-s3-ca-file": ca } = values;
    if (to === undefined) throw new Error("this setting requires backup-to in the form s3://BUCKET/PREFIX");
    const settings: BackupSettings = {
      to,
      s3Endpoint: values["backup-s3-endpoint"],
      s3Region: values["backup-s3-region"],
      s3Addressing: values["backup-s3-addressing"],
      s3AllowHttp: values["backup-s3-allow-http"],
      s3CredentialsFile: credentials,
      s3CaFile: ca,
      unencrypted: values["backup-unencrypted"],
    };
    const digest = digestOf([settings, credentials && readSecret(credentials, warn), ca && readInput(ca)]);
    return {
      ...policyChange(dataDir, { ...settings, unencrypted: settings.unencrypted ?? false }),
      facts: [{ id: "", text: to, digest }],
      rejection: destinationError(settings),
    };
  },
};

const retention: SettingsGroup = {
  ...groupOf("backup-keep", (keep, { dataDir }) => policyChange(dataDir, { keep })),
  check: ({ "backup-keep": keep }) => keep === undefined || parseRetention(keep),
};

const passphrase = groupOf("backup-passphrase-file", (file, { dataDir }) => {
  assert(file !== undefined, "a kept setting is applied only if it has a value");
  readPassphrase(file);
  // A hash of the passphrase could be brute-forced, so detect changes by the file's modification time.
  const digest = digestOf([file, statSync(file).mtimeMs]);
  return { ...policyChange(dataDir, { passphraseFile: file }), facts: [{ id: "", text: file, digest }] };
});

const volumeData = groupOf("backup-volumes", (volumes, { dataDir }) => policyChange(dataDir, { volumes }));

const schedule: SettingsGroup = {
  ...groupOf("backup-schedule", (schedule, { dataDir }) =>
    policyChange(dataDir, { schedule: schedule ?? "off", keepsDaily: schedule === undefined }),
  ),
  check: ({ "backup-schedule": schedule = "off" }) => parseSchedule(schedule),
};

/** The passphrase is first, because a destination outside the machine needs it. */
export const backupGroups = [passphrase, destination, retention, volumeData, schedule];

function policyChange(dataDir: string, settings: BackupSettings): Partial<PreparedGroup> {
  const remedy = "set backup-passphrase-file, or accept the risk with backup-unencrypted";
  const preview = () => planBackups(dataDir, settings, remedy);
  return { isAtomic: true, dependsOn: /^backup-/, preview, send: async () => (await preview()).apply() };
}

/**
 * Returns the error instead of throwing, because credentials from the environment are needed only if something changes.
 */
function destinationError(settings: BackupSettings): string | undefined {
  try {
    resolveDestination(settings, defaultPolicy.destination);
    return undefined;
  } catch (error) {
    return errorMessage(error).replaceAll("--s3-", "backup-s3-");
  }
}
