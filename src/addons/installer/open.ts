/**
 * Detects whether the argument of `trivet enable SOURCE` is a set of manifests, a kustomization or a Helm chart, and
 * prepares it for rendering.
 */
import { hash } from "node:crypto";
import { existsSync, readFileSync, statSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import type { OperationContext } from "#lib/async/progress.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { openChart } from "./chart.ts";
import { parseManifests } from "./documents.ts";
import type { AddonSource, OpenedSource } from "./source.ts";
import { listFilesRecursively, manifestExtension, maxManifestBytes } from "./source.ts";
import { captureToolOutput } from "./tool-output.ts";
import { noValues } from "./values.ts";

const kustomizations = ["kustomization.yaml", "kustomization.yml", "Kustomization"];

/** `tempDir` is an empty directory that must exist until the source has been rendered. */
export async function openSource(
  context: OperationContext,
  addon: AddonSource,
  tempDir: string,
): Promise<OpenedSource> {
  const { source, repo } = addon;
  const path = resolve(source);
  if (source.includes("://") && manifestExtension.test(source))
    throw new Error("a URL must name a Helm chart: download the manifest and enable the file");
  const isInRepository = /^\w[\w.-]*\/[\w-]+$/.test(source) && !existsSync(path);
  if (repo !== undefined || source.includes("://") || isInRepository)
    return openChart(context, addon, tempDir);
  if (!existsSync(path)) throw new Error(`${source} does not exist`);
  const isChart = /\.(tgz|tar\.gz)$/.test(path) || existsSync(join(path, "Chart.yaml"));
  if (addon.version !== undefined)
    throw new Error(`--version applies only to charts in a repository, but ${source} is a local path`);
  if (isChart) return openChart(context, addon, tempDir, path);
  if (addon.values?.length || addon.set?.length)
    throw new Error(`values apply only to Helm charts, but ${source} is not a chart`);
  const isKustomization = kustomizations.some((name) => existsSync(join(path, name)));
  const files = listFilesRecursively(source);
  const objects = isKustomization
    ? parseManifests(
        await captureToolOutput(context, "kubectl", ["kustomize", path]),
        `the output of ${source}`,
      )
    : files.flatMap(readManifest);
  return {
    defaultName: basename(path).replace(manifestExtension, ""),
    origin: path,
    description: `${isKustomization ? "Kustomization" : "Manifests"} from ${path}`,
    digestWith: () => hash("sha256", JSON.stringify(objects)),
    values: noValues,
    render: async () => objects,
  };
}

function readManifest(file: string): KubeObject[] {
  if ([...kustomizations, "Chart.yaml"].includes(basename(file)))
    throw new Error(`${file} is not a manifest: enable ${resolve(dirname(file))} as a separate add-on`);
  if (!manifestExtension.test(file)) return [];
  if (statSync(file).size > maxManifestBytes) throw new Error(`${file} is too large for a manifest`);
  return parseManifests(readFileSync(file), file);
}
