/** Finds what keeps the built-in network from using the CNI directories of the node's layout. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { readHostLayout } from "#cluster/state/host-layout.ts";
import { nodePaths } from "#cluster/state/paths.ts";
import { findCniPlugins, findExecutable } from "#lib/host/paths.ts";
import { oldestSpecVersion, supportedVersions } from "#network/cni/spec-version.ts";
import { findOtherOwner, holdsStandardDirectories } from "#network/cni/standard-directories.ts";
import { standardCniDirectories } from "#network/cni/standard-plugins.ts";
import { findOtherKubelet } from "#node/kubelet/other-kubelet.ts";
import { warning } from "#ops/diagnostics/problem.ts";
import type { Problem } from "#ops/diagnostics/problem.ts";

const { cniConfDir, cniBinDir } = standardCniDirectories;

/** The node must have started with its current settings. */
export function cniLayoutProblems(dataDir: string): Problem[] {
  const paths = nodePaths(dataDir);
  // Only a node that has run the built-in network has this path.
  if (!existsSync(paths.cniConf)) return [];
  const isHeld = holdsStandardDirectories(paths);
  if (isHeld === (readHostLayout(dataDir) === "standard")) return [];
  return [
    isHeld
      ? warning(
          `The pod network still uses ${cniConfDir}`,
          "Other software has added its CNI plugins there.",
          'Uninstall that software, and run "trivet restart".',
        )
      : warning(
          `The pod network does not use ${cniConfDir} and ${cniBinDir}`,
          `Multus and service meshes cannot add their plugins, because ${findOtherOwner(paths, findOtherKubelet) ?? "the directories were not available when the node started (see its log)"}.`,
          'Remove the cause and run "trivet restart", or set "host-layout: private".',
        ),
  ];
}

/** Returns the package to install if the host's only plugins are unusable leftovers of another distribution. */
export async function outdatedCniPackages(): Promise<string[]> {
  if (findCniPlugins() !== cniBinDir || findExecutable("apt-get") === undefined) return [];
  const supported = await supportedVersions(join(cniBinDir, "bridge")).catch((): string[] => []);
  return supported.includes(oldestSpecVersion) ? [] : ["containernetworking-plugins"];
}
