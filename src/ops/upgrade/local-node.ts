/**
 * Determines the local node's Trivet release and its readiness, for `trivet upgrade`. It works for every
 * role. A "tree" is the directory of an unpacked release.
 */
import { dirname } from "node:path";
import { environmentOf } from "#lib/host/processes.ts";
import { ReleaseStore } from "#release/release-store.ts";
import { versionOfTree } from "#release/tree.ts";
import { nodeHealth } from "./health.ts";
import type { LocalReleases } from "./staging.ts";
import { isPortOpen } from "#lib/host/port-check.ts";
import { requireNode } from "#ops/admin-client/node-access.ts";
import { notReadyReasons } from "#ops/status/node-status.ts";
import { version as ownVersion } from "#lib/base/version.ts";
import { findNode, runningVersion } from "#ops/service/process-control.ts";
import { explainUnresponsive } from "#ops/service/restarts.ts";
import { readinessProblem } from "#ops/status/readiness.ts";
import { withNodeApiClient } from "./node-api-client.ts";

/** For a stopped node, `running` is the release that it would start. */
export function readLocalReleases(launcher: string, dataDir: string): LocalReleases {
  const releases = new ReleaseStore(dataDir);
  const installed = dirname(launcher);
  const node = findNode(dataDir);
  const tree = (node && environmentOf(node.pid)["TRIVET_ROOT"]) ?? releases.read("current") ?? installed;
  const version = runningVersion(dataDir) ?? versionOfTree(tree) ?? ownVersion;
  return { releases, installed, running: { tree, version } };
}

/** Returns undefined if the node is Ready and runs this version. */
export async function checkReadyAtVersion(dataDir: string, version: string): Promise<string | undefined> {
  const running = runningVersion(dataDir);
  if (running === undefined) return explainUnresponsive(dataDir);
  if (running !== version) return `the node runs ${running}`;
  const identity = requireNode(dataDir);
  const reason = await readinessProblem(dataDir);
  if (reason !== undefined || identity.role === "witness") return reason;
  // A Node stays Ready across a restart. The reported version and the kubelet's port show that the new process is up.
  const reported = nodeHealth(
    await withNodeApiClient(dataDir, identity, (api) => api.node(identity.name)),
  ).version;
  return reported === version && (await isPortOpen("127.0.0.1", identity.ports.agent))
    ? undefined
    : notReadyReasons.kubeletStarting;
}
