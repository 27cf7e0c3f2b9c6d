/** Lists the earlier releases, derives their capability numbers from their versions, and says which are too old. */
import { minimumCapability, ownCapability } from "./capability.ts";
import { version as ownVersion } from "./version.ts";

/** Its PID files have no version. */
export const firstRelease = "0.1.0";

/** The oldest release that supports a rolling upgrade to this one. */
export const previousRelease = { version: "0.5.0", commit: "4b861050" };

/** Add each release here once the next one is in development. Patch releases and pre-releases share its number. */
export const oldReleases: readonly { version: string; capability: number }[] = [
  { version: firstRelease, capability: 1 },
  { version: "0.2.0", capability: 2 },
  { version: "0.3.0", capability: 3 },
  { version: "0.4.0", capability: 4 },
  { version: "0.5.0", capability: 5 },
];

/**
 * An old release's number overrides `advertised`, which may be left over from before a rollback. Any other release is
 * this one or a later one.
 */
export function capabilityOfRelease(version: string, advertised: number = ownCapability): number {
  return oldReleases.find((each) => seriesOf(each.version) === seriesOf(version))?.capability ?? advertised;
}

/** Whether a node of this release must not run in one cluster with this node. */
export function isTooOld(version: string): boolean {
  return capabilityOfRelease(version) < minimumCapability;
}

/** Says why a node is refused, and what to run. Without `version`, the node has not revealed its release. */
export function explainTooOld(node: string, version = `older than ${previousRelease.version}`): string {
  return (
    `${node} runs Trivet ${version}, which cannot work with ${ownVersion}: upgrade all nodes to ${previousRelease.version} first ` +
    `(where a clone is already ahead, run "git checkout ${previousRelease.commit} && trivet restart"), or install ${ownVersion} ` +
    'and run "trivet stop" on all nodes, and then "trivet upgrade && trivet start" on each'
  );
}

function seriesOf(version: string): string {
  return version.split(".", 2).join(".");
}
