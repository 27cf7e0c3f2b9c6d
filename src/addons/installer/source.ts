/**
 * Describes the source of a custom add-on (a user's manifests or Helm chart), and resolves the arguments of `trivet
 * enable` and `trivet disable`.
 */
import { existsSync, readdirSync, readFileSync, realpathSync, statSync } from "node:fs";
import { basename, join, resolve } from "node:path";
import type { DynamicClient } from "#addons/manager/custom/dynamic-client.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { requireRootOnly } from "#lib/host/root-only.ts";
import type { ListedAddon } from "#ops/admin-client/addons.ts";
import type { ChartValues } from "./values.ts";

export const manifestExtension = /\.(ya?ml|json)$/i;
export const maxManifestBytes = 2 ** 26;

export interface AddonSource {
  /** A directory, a manifest, a chart's archive or URL, oci://..., REPO/CHART, or a chart's name in `repo`. */
  source: string;
  /** Defaults to the name of the directory, file or chart. */
  name?: string | undefined;
  /**
   * The namespace for objects that do not set one. Defaults to that of the previous installation, or else to "default".
   */
  namespace?: string | undefined;
  repo?: string | undefined;
  plainHttp?: boolean | undefined;
  version?: string | undefined;
  /** The paths of Helm values files. Without both `values` and `set`, a chart keeps the values that it has. */
  values?: readonly string[] | undefined;
  set?: readonly string[] | undefined;
  /** If false, Helm hooks are skipped. */
  hooks?: boolean | undefined;
}

export interface OpenedSource {
  defaultName: string;
  /** Identifies the source across versions: a path, or a chart's name. */
  origin: string;
  description: string;
  /** A hash of the input instead of the rendered objects, because a chart may generate new passwords on each render. */
  digestWith(values: ChartValues): string;
  /** Undefined if a chart is to keep its stored values. */
  values: ChartValues | undefined;
  render(
    release: { name: string; namespace: string; isUpgrade: boolean; values: ChartValues },
    cluster: { api: DynamicClient; kubeconfig: string },
  ): Promise<KubeObject[]>;
}

/** Returns whether an argument of `trivet enable` is a path or chart reference instead of an add-on's name. */
export function isAddonSource(argument: string): boolean {
  return /[/.]/.test(argument);
}

/**
 * Resolves an argument of `trivet disable` to the name of a custom add-on. The argument is either that name or the
 * add-on's source.
 */
export function resolveCustomAddonName(addons: readonly ListedAddon[], argument: string): string | undefined {
  if (!isAddonSource(argument))
    return addons.find(({ name, origin }) => name === argument && origin !== undefined)?.name;
  const origins = [resolve(argument), `chart ${chartNameOf(argument)}`];
  const [only, ...more] = addons.filter(({ origin = "" }) => origins.includes(origin));
  if (only !== undefined && more.length === 0) return only.name;
  throw new Error(
    `${only ? "several add-ons were" : "no add-on was"} installed from ${argument}: use a name that "trivet addons" lists`,
  );
}

function chartNameOf(source: string): string | undefined {
  const file = join(source, "Chart.yaml");
  if (existsSync(file)) return /^name:\s*["']?([\w.-]+)/m.exec(readFileSync(file, "utf8"))?.[1];
  if (/^[./]/.test(source) && !source.endsWith(".tgz")) return undefined;
  return basename(source).replace(/(-v?\d+\.\d+.*)?\.tgz$|[:@].*/, "");
}

/**
 * Lists files recursively in name order, skipping hidden files, pipes and devices. Follows symlinks, and visits each
 * target once. The files are applied as cluster-admin, so a path that another user can write is refused.
 */
export function listFilesRecursively(path: string, seen = new Set<string>()): string[] {
  const found = statSync(path, { throwIfNoEntry: false });
  if (found === undefined) throw new Error(`${path} does not exist, or is a broken symlink`);
  requireRootOnly(path, { invoker: true });
  if (seen.has(realpathSync(path))) return [];
  seen.add(realpathSync(path));
  if (!found.isDirectory()) return found.isFile() ? [path] : [];
  return readdirSync(path)
    .filter((name) => !name.startsWith("."))
    .sort()
    .flatMap((name) => listFilesRecursively(join(path, name), seen));
}
