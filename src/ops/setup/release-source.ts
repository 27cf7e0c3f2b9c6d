/**
 * Handles the `release-source` setting: the directory or URL from which `trivet upgrade VERSION` gets packages. `trivet
 * up` only records it.
 */
import { readApplied } from "#ops/config/applied-record.ts";
import { nothingApplied, desiredValues } from "#ops/config/changes.ts";
import { readSettingsInput } from "./settings-input.ts";
import { groupOf } from "./group.ts";

export const releaseSource = groupOf("release-source", () => ({ facts: [] }));

/** Reads the configuration file, so that an edit takes effect without running `up`. */
export function declaredReleaseSource(dataDir: string): string | undefined {
  const input = readSettingsInput({ dataDir, config: process.env["TRIVET_CONFIG"] ?? "" });
  const applied = readApplied(dataDir).groups[releaseSource.name] ?? nothingApplied;
  return desiredValues(releaseSource.keys, input, applied).values["release-source"];
}
