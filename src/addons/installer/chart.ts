/**
 * Renders a Helm chart into objects for `trivet enable CHART`. The CLI runs the Helm binary once, so nodes never run
 * Helm or need the chart.
 */
import { createHash } from "node:crypto";
import { mkdirSync, mkdtempDisposableSync, readFileSync } from "node:fs";
import { join, relative } from "node:path";
import * as v from "valibot";
import type { DynamicClient } from "#addons/manager/custom/dynamic-client.ts";
import { groupVersionOf, sharedCrdAnnotation } from "#addons/manager/custom/manifest.ts";
import { StatusError } from "#lib/base/errors.ts";
import { isObject } from "#lib/base/json.ts";
import type { OperationContext } from "#lib/async/progress.ts";
import { validate } from "#lib/base/validate.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { parseYaml } from "#kube/yaml/read.ts";
import { parseManifests } from "./documents.ts";
import type { AddonSource, OpenedSource } from "./source.ts";
import { listFilesRecursively } from "./source.ts";
import { captureToolOutput } from "./tool-output.ts";
import { helmFlagsFor, readValues } from "./values.ts";

export async function openChart(
  context: OperationContext,
  addon: AddonSource,
  tempDir: string,
  localPath?: string,
): Promise<OpenedSource> {
  const given = readValues(addon.values, addon.set);
  const path = localPath ?? (await pull(context, addon, tempDir));
  const { value } = parseYaml(await captureToolOutput(context, "helm", ["show", "chart", path]));
  const chart = validate(v.object({ name: v.string(), version: v.string() }), value, "Chart.yaml");
  return {
    defaultName: chart.name,
    origin: `chart ${chart.name}`,
    description: `Helm chart ${chart.name} ${chart.version}`,
    digestWith({ files, set }) {
      const digest = createHash("sha256").update(JSON.stringify(set));
      for (const file of listFilesRecursively(path))
        digest.update(`\0${relative(path, file)}\0`).update(readFileSync(file));
      for (const { content } of files) digest.update("\0\0").update(content, "base64");
      return digest.digest("hex");
    },
    values: given,
    async render({ name, namespace, isUpgrade, values }, { api, kubeconfig }) {
      // The values and the output can contain Secrets, so they must not reach a disk.
      using rendered = mkdtempDisposableSync("/dev/shm/trivet-rendered-");
      const output = join(rendered.path, "output");
      mkdirSync(output);
      const flags = [
        `--namespace=${namespace}`,
        `--is-upgrade=${isUpgrade}`,
        "--include-crds",
        "--skip-tests",
        // Lets templates `lookup` existing objects, which charts use to preserve generated passwords.
        "--dry-run=server",
        // Helm 4 validates what it prints to stdout, and would reject resources whose CRD is part of the chart.
        `--output-dir=${output}`,
        ...(await capabilityFlags(api)),
        ...helmFlagsFor(values, rendered.path),
      ];
      await captureToolOutput(context, "helm", ["template", name, path, ...flags], kubeconfig);
      return listFilesRecursively(output).flatMap((file) =>
        renderedObjects(readFileSync(file), relative(output, file)),
      );
    },
  };
}

/** `path` is relative to Helm's output directory, which mirrors the chart and its subcharts. */
function renderedObjects(content: Uint8Array, path: string): KubeObject[] {
  const objects = parseManifests(content, `the output of ${path}`);
  if (/^[^/]+\/(charts\/[^/]+\/)*crds\//.test(path))
    for (const { metadata } of objects)
      metadata.annotations = { ...metadata.annotations, [sharedCrdAnnotation]: "true" };
  return objects;
}

async function pull(
  context: OperationContext,
  { source, repo, version, plainHttp }: AddonSource,
  directory: string,
): Promise<string> {
  const flags = [
    `--repo=${repo ?? ""}`,
    `--version=${version ?? ""}`,
    ...(plainHttp ? ["--plain-http"] : []),
  ];
  await captureToolOutput(context, "helm", ["pull", ...flags, `--destination=${directory}`, "--", source]);
  return listFilesRecursively(directory)[0] ?? directory;
}

/** Returns the flags that populate `.Capabilities` in templates. */
async function capabilityFlags(api: DynamicClient): Promise<string[]> {
  const { gitVersion } = (await api.client.getPath("/version")) as { gitVersion: string };
  const flags = [`--kube-version=${gitVersion}`];
  for (const apiVersion of await api.apiVersions()) {
    const resources = await api.resourcesOf(apiVersion).catch(async (error: unknown) => {
      // Like Helm, tolerate an aggregated API that is down. After any other failure, the chart would omit the
      // objects that depend on these kinds, and those objects would be pruned.
      if (error instanceof StatusError && (await isAggregated(api, apiVersion))) return [];
      throw error;
    });
    flags.push(
      `--api-versions=${[apiVersion, ...resources.map(({ kind }) => `${apiVersion}/${kind}`)].join(",")}`,
    );
  }
  return flags;
}

async function isAggregated(api: DynamicClient, apiVersion: string): Promise<boolean> {
  const { group, version } = groupVersionOf(apiVersion);
  const found = await api.get({
    apiVersion: "apiregistration.k8s.io/v1",
    kind: "APIService",
    name: `${version}.${group}`,
  });
  return isObject(found?.["spec"]) && isObject(found["spec"]["service"]);
}
