import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { minimumCapability, ownCapability } from "./capability.ts";
import { capabilityOfRelease, isTooOld, oldReleases, previousRelease } from "./old-releases.ts";
import { version } from "./version.ts";

const root = join(import.meta.dirname, "../../..");
const seriesOf = (release: string): string => release.split(".", 2).join(".");

test("every release in the changelog has a capability number, and none exceeds this release's", () => {
  const headings = readFileSync(join(root, "CHANGELOG.md"), "utf8").matchAll(/^## \[?(\d+\.\d+)\.\d/gm);
  const released = new Set(headings.map((match) => match[1]!));
  released.delete(seriesOf(version));
  assert.deepEqual(new Set(oldReleases.map((each) => seriesOf(each.version))), released);
  assert.ok(oldReleases.every(({ capability }) => capability <= ownCapability));
});

test("patch releases and pre-releases share the number of their release", () => {
  const versions = ["0.3.0", "0.3.2", "0.4.0-rc.1", version, "0.30.0", "1.3.0"];
  assert.deepEqual(
    versions.map((each) => capabilityOfRelease(each)),
    [3, 3, 4, ownCapability, ownCapability, ownCapability],
  );
});

test("exactly the releases before the previous one are too old", () => {
  assert.deepEqual(oldReleases.at(-1), { version: previousRelease.version, capability: minimumCapability });
  const accepted = [...oldReleases.map((each) => each.version), version].filter((each) => !isTooOld(each));
  assert.deepEqual(accepted, [previousRelease.version, version]);
});

/** These numbers only look like those of Trivet's old releases. */
const otherVersions = [
  ["lib/base/version.ts", `version = "${version}"`],
  ["network/cni/spec-version.ts", 'oldestSpecVersion = "0.4.0"'],
  ["apiserver/server/openapi/publisher.ts", 'Swagger", version: "v0.1.0"'],
] as const;

test("only files that are named for old releases contain a release number", () => {
  const sources = join(root, "src");
  const exclude = ["**/*.{test,test-support,fixture}.ts", "**/testdata/**", "**/node_modules/**"];
  const files = globSync("**/*.{ts,cjs,sh}", { cwd: sources, exclude });
  assert.ok(files.includes("release/follow.sh"));
  const found = files
    .filter((file) => !file.includes("old-release"))
    .flatMap((file) => {
      const other = otherVersions.find(([name]) => name === file)?.[1] ?? "";
      const lines = readFileSync(join(sources, file), "utf8").replace(other, "").split("\n");
      return lines.flatMap((line, index) => (namesRelease(line) ? `${file}:${index + 1}` : []));
    });
  assert.deepEqual(found, [], 'use a capability number, or move the code to an "old-releases" file');
});

test("a release number is found in text, in a comparison and in a regular expression", () => {
  const numbers = ["up to 0.2.0.", '"0.4.0-0"', "+trivet.0.3.1", "Trivet 0.1 may", `"${version}"`];
  for (const line of [...numbers, String.raw`/^0\.[123]\./`, String.raw`/0\.2\./`, 'startsWith("0.3.")'])
    assert.ok(namesRelease(line), line);
  for (const line of ["10.0.1.0/24", "10.1.0.0", "chance(0.2)", "pause:0.1", "restic 0.12", "0.2.0.1"])
    assert.ok(!namesRelease(line), line);
});

function namesRelease(line: string): boolean {
  return releasePattern.test(line);
}

const series = [...oldReleases.map((each) => each.version), version]
  .map((each) => seriesOf(each).replace(".", String.raw`\\?\.`))
  .join("|");
const releasePattern = new RegExp(
  [
    String.raw`(?<!\d\.?)(${series})(\.\d+(?!\.?\d)|\\\.|\.")`,
    String.raw`(release|trivet)s? (${series})(?!\d)`,
    String.raw`\^0\\\.\[`,
  ].join("|"),
  "i",
);
