/** Decides when a key rotation holds up an upgrade, or rules out a downgrade. */
import { compareVersions } from "#release/versions.ts";

const lastReleaseWithoutRotation = "0.3.0";

export function supportsRotation(version: string): boolean {
  return compareVersions(version, lastReleaseWithoutRotation) > 0;
}
