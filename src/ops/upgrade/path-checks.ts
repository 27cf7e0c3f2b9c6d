/** Names the paths that a node will refuse after its upgrade, because users other than root can write them. */
import { existsSync, globSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { readNodeSettings } from "#cluster/state/node-settings.ts";
import {
  requireRootOnly,
  requireRootOnlyIfCreated,
  requireRootOnlyWay,
  WritableByOthersError,
} from "#lib/host/root-only.ts";
import { parseKubeletConfiguration } from "#node/config/kubelet-configuration.ts";
import { credentialProviderDir } from "#lib/host/paths.ts";
import { errorCode } from "#lib/base/errors.ts";

export function checkPaths(dataDir: string): string[] {
  const settings = readNodeSettings(dataDir);
  const { "audit-log-path": auditLog, "kubelet-config": kubeletConfig } = settings;
  const inputs = [
    ...Object.entries(settings).flatMap(([key, path]) => (/-(config|file|dir)$/.test(key) ? [path] : [])),
    ...Object.values(settings.runtimes ?? {}).map(({ program }) => program),
    kubeletConfig && staticPodPathOf(kubeletConfig),
    credentialProviderDir,
  ].filter((path): path is string => typeof path === "string" && existsSync(path));
  const checks = [
    () => requireRootOnly(dataDir),
    () =>
      auditLog !== undefined &&
      /^\/(?!dev\/)/.test(auditLog) &&
      requireRootOnlyIfCreated(auditLog, { groups: true }),
    ...globSync("storage/pvc-*", { cwd: dataDir }).map(
      (name) => () => requireRootOnlyWay(join(dataDir, name)),
    ),
    ...inputs.flatMap(withContents).map((path) => () => requireRootOnly(path)),
  ];
  return [...new Set(checks.flatMap(problemOf))].map(
    (problem) => `the node will use only paths that no other user can write, but ${problem}`,
  );
}

function staticPodPathOf(path: string): string | undefined {
  try {
    return parseKubeletConfiguration({ path, text: readFileSync(path, "utf8") }).settings.staticPodPath;
  } catch {
    // The node already ignores an invalid file.
    return undefined;
  }
}

function withContents(path: string): string[] {
  const names = statSync(path).isDirectory() ? globSync("**", { cwd: path }) : [];
  return [path, ...names.map((name) => join(path, name)).filter((each) => existsSync(each))];
}

function problemOf(check: () => unknown): string[] {
  try {
    check();
    return [];
  } catch (error) {
    if (error instanceof WritableByOthersError) return [error.message];
    // The node cannot read such a path in any release.
    if (errorCode(error) !== undefined) return [];
    throw error;
  }
}
