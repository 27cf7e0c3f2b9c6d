/** Reads static pod manifests from `staticPodPath`, which is a directory or a single file. */
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { readConfigFile } from "#kube/config-file/input-file.ts";
import { requireRootOnly } from "#lib/host/root-only.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { keyOf } from "../plan/static-pod.ts";
import type { Pod } from "../types.ts";
import { staticPodOf } from "./manifest.ts";

export interface Manifests {
  /** The pods, by file path. */
  pods: ReadonlyMap<string, Pod>;
  /** Error messages, each of which names its file. */
  problems: readonly string[];
}

/** An invalid file, which may be partly written, keeps its pod from `previous`. */
export function readManifests(path: string | undefined, nodeName: string, previous: Manifests): Manifests {
  const pods = new Map<string, Pod>();
  const problems: string[] = [];
  const addProblem = (file: string, error: unknown) =>
    problems.push(`can't process config file ${JSON.stringify(file)}: ${errorMessage(error)}`);
  let files: string[];
  try {
    files = path === undefined ? [] : filesOf(path);
  } catch (error) {
    addProblem(path!, error);
    return { pods: previous.pods, problems };
  }
  for (const file of files) {
    let pod = previous.pods.get(file);
    try {
      pod = staticPodOf(readConfigFile(file), nodeName);
    } catch (error) {
      addProblem(file, error);
    }
    if (pod === undefined) continue;
    const key = keyOf(pod);
    const first = pods.entries().find(([, each]) => keyOf(each) === key);
    if (first) addProblem(file, new Error(`${first[0]} already defines pod ${key}`));
    else pods.set(file, pod);
  }
  return { pods, problems };
}

function filesOf(path: string): string[] {
  const stats = statSync(path, { throwIfNoEntry: false });
  if (!stats?.isDirectory()) return stats ? [path] : [];
  requireRootOnly(path);
  return readdirSync(path)
    .filter((name) => !name.startsWith("."))
    .sort()
    .map((name) => join(path, name))
    .filter((file) => statSync(file, { throwIfNoEntry: false })?.isFile());
}
