/**
 * The values that a user has given to a chart. As in `helm upgrade`, an update without values uses the stored ones, and
 * any new values replace them all. They are stored as they were written, so that Helm reads them the same way again.
 */
import { existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { basename, join, resolve } from "node:path";
import { zstdCompressSync, zstdDecompressSync } from "node:zlib";
import * as v from "valibot";
import type { RecordSecret } from "#addons/manager/custom/record.ts";
import { parseYaml } from "#kube/yaml/read.ts";
import { succeeds } from "#lib/base/errors.ts";
import { isObject } from "#lib/base/json.ts";
import { parseJson } from "#lib/base/validate.ts";
import { requireRootOnly } from "#lib/host/root-only.ts";

const valuesSchema = v.object({
  /** `content` is in base64. */
  files: v.array(v.object({ name: v.string(), content: v.string() })),
  set: v.array(v.string()),
});
export type ChartValues = v.InferOutput<typeof valuesSchema>;

export const noValues: ChartValues = { files: [], set: [] };

/** Returns undefined if the user has given neither files nor single values. */
export function readValues(
  paths: readonly string[] | undefined,
  set: readonly string[] | undefined,
): ChartValues | undefined {
  if (paths === undefined && set === undefined) return undefined;
  const files = (paths ?? []).map((each) => {
    const path = resolve(each);
    if (!existsSync(path) || !statSync(path).isFile()) throw new Error(`values file ${path} not found`);
    requireRootOnly(path, { invoker: true });
    return { name: basename(path), content: readFileSync(path, "base64") };
  });
  return { files, set: [...(set ?? [])] };
}

export function decodeValues(secret: RecordSecret | undefined): ChartValues {
  const stored = secret?.data?.values;
  if (stored === undefined) return noValues;
  return parseJson(
    valuesSchema,
    zstdDecompressSync(Buffer.from(stored, "base64")),
    "the chart's stored values",
  );
}

export function encodeValues(values: ChartValues): string {
  return zstdCompressSync(JSON.stringify(values)).toString("base64");
}

/** Writes the files below `directory`, and returns the flags that pass the values to Helm. */
export function helmFlagsFor({ files, set }: ChartValues, directory: string): string[] {
  const paths = files.map(({ name, content }, index) => {
    mkdirSync(join(directory, String(index)));
    const path = join(directory, String(index), basename(name));
    writeFileSync(path, content, "base64");
    return path;
  });
  return [...paths.map((path) => `--values=${path}`), ...set.map((each) => `--set=${each}`)];
}

/** Returns the keys, such as "image.tag", that only `before` sets. */
export function droppedKeys(before: ChartValues, after: ChartValues): string[] {
  return [...keysOf(before).difference(keysOf(after))];
}

function keysOf({ files, set }: ChartValues): Set<string> {
  const leaves = (value: unknown, path: string[]): string[] =>
    isObject(value)
      ? Object.entries(value).flatMap(([key, each]) => leaves(each, [...path, key]))
      : [path.join(".")];
  const inFiles = files
    .map(({ content }) => Buffer.from(content, "base64"))
    // Helm reports a file that it cannot parse.
    .filter((bytes) => succeeds(() => parseYaml(bytes)))
    .flatMap((bytes) => leaves(parseYaml(bytes).value, []));
  // Values may be secret, so the pattern skips escaped commas and lists, in which they can resemble keys.
  const inFlags = set.flatMap((each) =>
    [...each.matchAll(/([^=]+)=(?:\{[^}]*\}|\\.|[^,])*,?/gs)].map((match) => match[1]!),
  );
  return new Set([...inFiles, ...inFlags].filter(Boolean));
}
