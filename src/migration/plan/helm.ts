/**
 * Checks that Helm can upgrade each copied release, and translates k3s' HelmCharts. k3s installs a HelmChart as an
 * ordinary release, which records the merged values of the HelmChart, its Secrets and its HelmChartConfig. Copying that
 * release needs no download and runs no hook.
 */
import { gunzipSync } from "node:zlib";
import * as v from "valibot";
import { tryParseJson } from "#lib/base/validate.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { Catalog } from "#ops/undo/plan/catalog.ts";
import { specOf } from "#ops/undo/plan/data-graph.ts";
import { crdType } from "#ops/undo/plan/identity.ts";
import { helmStatusOf } from "#ops/undo/plan/special-kinds.ts";
import { isServed } from "./apis.ts";
import { isBundledChart } from "./components.ts";
import type { Draft } from "./draft.ts";
import { dataOf, nameOf } from "./inventory.ts";
import type { Copy } from "./plan.ts";

const maxReleaseBytes = 64 << 20;

export function translateHelm(draft: Draft): void {
  const catalog = new Catalog([...draft.objects(crdType), ...draft.target.list(crdType)]);
  const releases = latestRevisions(draft.source.objects);
  for (const record of releases.values()) if (draft.copyOf(record)) checkRelease(draft, record, catalog);
  for (const chart of draft.source.list("HelmChart.helm.cattle.io")) {
    const spec = specOf<Record<"chart" | "repo" | "version" | "targetNamespace", string>>(chart);
    const namespace = spec.targetNamespace || chart.metadata.namespace;
    const record = releases.get(`${namespace}/${nameOf(chart)}`);
    const flags = Object.entries({ repo: spec.repo, version: spec.version, namespace }).flatMap(
      ([flag, value]) => (value ? [`--${flag}`, value] : []),
    );
    const isDownloadable = spec.chart && !spec.chart.includes("%{");
    const words = [nameOf(chart), isDownloadable ? spec.chart! : "CHART", ...flags].map(asArgument).join(" ");
    if (record === undefined && !isBundledChart(chart))
      draft.report(
        [chart],
        "k3s has not installed this HelmChart, so there is no release to copy.",
        `Run: helm install ${words} --values FILE`,
      );
    draft
      .copyOf(record)
      ?.notes.push(
        `the HelmChart becomes a Helm release; upgrade it with: helm upgrade ${words} --reset-then-reuse-values`,
      );
  }
}

/** Returns NAMESPACE/NAME of each copied release. */
export function releaseNamesOf(copies: readonly Copy[]): string[] {
  return [...latestRevisions(copies.map(({ object }) => object)).keys()].sort();
}

function latestRevisions(objects: readonly KubeObject[]): Map<string, KubeObject> {
  const revisionOf = ({ metadata }: KubeObject): number => Number(metadata.labels?.["version"]);
  const records = objects
    .filter((each) => helmStatusOf(each) !== undefined)
    .sort((a, b) => revisionOf(a) - revisionOf(b));
  return new Map(
    records.map((each) => [`${each.metadata.namespace}/${each.metadata.labels?.["name"]}`, each]),
  );
}

function checkRelease(draft: Draft, record: KubeObject, catalog: Catalog): void {
  if (helmStatusOf(record)?.startsWith("pending"))
    draft.report(
      [record],
      'A Helm operation on these releases has not finished, which blocks "helm upgrade".',
      'Let it finish, or run "helm rollback".',
    );
  const manifest = manifestOf(record);
  if (manifest === undefined)
    return draft.report(
      [record],
      "These Helm release records cannot be decoded.",
      'Check them with "helm history".',
    );
  const unserved = manifest.split(/^---/m).flatMap((document) => {
    const [apiVersion, kind] = ["apiVersion", "kind"].map(
      (field) => new RegExp(`^${field}: +["']?([\\w./-]+)`, "m").exec(document)?.[1],
    );
    return !apiVersion || !kind || kind.endsWith("List") || isServed(catalog, { apiVersion, kind })
      ? []
      : `${kind} in ${apiVersion}`;
  });
  if (unserved.length > 0)
    draft.report(
      [record],
      `"helm upgrade" will fail, because the release's manifest has APIs that Trivet does not serve: ${[...new Set(unserved)].join(", ")}.`,
      "Before you migrate, upgrade to a chart without them. For APIs that Kubernetes has removed, the Helm plugin mapkubeapis also works afterwards.",
    );
}

/** Helm stores a release as base64 of gzipped JSON, and a Secret encodes that once more. */
function manifestOf(record: KubeObject): string | undefined {
  const stored = dataOf(record)["release"] ?? "";
  try {
    const encoded = record.kind === "Secret" ? atob(stored) : stored;
    const json = gunzipSync(Uint8Array.fromBase64(encoded), { maxOutputLength: maxReleaseBytes });
    const release = tryParseJson(v.object({ manifest: v.optional(v.string()) }), json);
    return release && (release.manifest ?? "");
  } catch {
    return undefined;
  }
}

/** The command is printed for the user to paste, so it must contain neither a password nor shell syntax. */
function asArgument(text: string): string {
  const word = text.replace(/\/\/[^/]*@/, "//");
  return /^[\w./:@+=-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`;
}
