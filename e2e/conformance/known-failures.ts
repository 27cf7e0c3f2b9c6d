/** Reads `known-failures/`, which lists by area the upstream end-to-end tests that are expected to fail in the lab. */
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import * as v from "valibot";
import { parse } from "yaml";

export interface KnownFailure {
  reason: string;
  /** Must match the failure message, so that a listed test cannot fail unnoticed for another reason. */
  cause: RegExp;
  /** Each entry matches the tests whose names contain it. */
  tests: string[];
}

const text = v.pipe(v.string(), v.nonEmpty());
const fileSchema = v.array(
  v.strictObject({ reason: text, cause: text, tests: v.pipe(v.array(text), v.nonEmpty()) }),
);

export function readKnownFailures(): KnownFailure[] {
  const directory = join(import.meta.dirname, "known-failures");
  return globSync("*.yaml", { cwd: directory }).flatMap((name) => {
    try {
      const entries = v.parse(fileSchema, parse(readFileSync(join(directory, name), "utf8")));
      return entries.map((entry) => ({ ...entry, cause: new RegExp(entry.cause) }));
    } catch (cause) {
      throw new Error(`failed to read known-failures/${name}: ${(cause as Error).message}`, { cause });
    }
  });
}
