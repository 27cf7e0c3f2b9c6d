/** Checks the repository's documentation against itself and against the source. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { settingKeys, envVariableOf } from "#ops/config/settings.ts";
import { commandErrors } from "./command-lines.ts";
import { internalVariables, publicVariables } from "./environment.ts";
import { program, stalePages } from "./generated-pages.ts";
import { brokenTargets, manualReferences, pagesMissingFromIndex } from "./links.ts";
import { parsePage } from "./page.ts";
import { exists, findFiles, isTestFile, readText } from "./repository.ts";
import { needlessWarnings } from "./warnings.ts";

const pages = findFiles("**/*.md", ".github/**/*.md").map((path) => parsePage(path, readText(path)));
const sources = findFiles(
  "trivet",
  "{src,e2e,bench,scripts}/**/*.{ts,cjs,js,sh,lua}",
  "{packaging,.github,.ci}/**",
  "docs/**/*.{md,yaml}",
)
  // The tests of the checks name missing pages on purpose.
  .filter((path) => !(path.startsWith("scripts/docs/") && isTestFile(path)))
  .map((path) => ({ path, text: readText(path) }));

function assertNoProblems<File extends { path: string }>(
  files: File[],
  problemsOf: (file: File) => string[],
): void {
  const problems = files.flatMap((file) => problemsOf(file).map((problem) => `${file.path}: ${problem}`));
  assert.ok(problems.length === 0, `\n${problems.join("\n")}`);
}

test("the generated pages are current", async () => {
  assertNoProblems(await stalePages(readText), () => ['stale: run "npm run docs:generate"']);
});

test("a generated page is stale if it lacks a flag, key or metric", async () => {
  const withoutRows = (path: string) =>
    readText(path).replace(/^\| `(--ttl|voters|workqueue_depth).*\n/m, "");
  assert.equal((await stalePages(withoutRows)).length, 3);
});

test("every link and anchor resolves", () => {
  assertNoProblems(pages, ({ links }) => brokenTargets(links, pages, exists));
});

test("the index lists every page", () => {
  assert.deepEqual(pagesMissingFromIndex(pages), []);
});

test("pages use only commands and flags that exist", () => {
  assertNoProblems(pages, ({ snippets }) => snippets.flatMap((snippet) => commandErrors(program, snippet)));
});

test("a warning box is only for a command that exists to destroy something", () => {
  const box = "> [!WARNING]\n> This loses data.\n\n";
  assert.deepEqual(needlessWarnings(`${box}\`\`\`sh\ntrivet up\n\`\`\`\n`), ["This loses data."]);
  assertNoProblems(pages, ({ path }) => needlessWarnings(readText(path)));
});

test("only the upgrade notes name earlier releases", () => {
  const earlier = readText("CHANGELOG.md")
    .match(/(?<=^## )\d+\.\d+\.\d+/gm)!
    .slice(1);
  const manual = sources.filter(({ path }) => /^docs\/(?!operate\/earlier-releases).*\.md$/.test(path));
  assertNoProblems(manual, ({ text }) =>
    (text.match(/(?<![\w.])\d+\.\d+\.\d+/g) ?? []).filter((version) => earlier.includes(version)),
  );
});

test("the source names only pages that exist", () => {
  assertNoProblems(sources, ({ text }) => brokenTargets(manualReferences(text), pages, exists));
});

test("environment.ts lists exactly the variables that the source uses", () => {
  const used = sources
    .filter(({ path }) => (path === "trivet" || path.startsWith("src/")) && !isTestFile(path))
    .flatMap(({ text }) => text.match(/\bTRIVET_[A-Z]\w*/g) ?? []);
  assert.deepEqual(
    new Set(used).difference(new Set(settingKeys.map(envVariableOf))),
    new Set([...Object.keys(publicVariables), ...internalVariables]),
  );
});
