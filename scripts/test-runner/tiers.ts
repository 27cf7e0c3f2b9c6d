/** The test tiers, and the files that each one runs. CONTRIBUTING.md describes what they need. */
import { globSync, readFileSync, statSync } from "node:fs";
import { relative } from "node:path";

export const tierNames = ["unit", "smoke", "e2e", "slow"] as const;
export type Tier = (typeof tierNames)[number];

export class SelectionError extends Error {
  override name = "SelectionError";
}

const find = (...patterns: string[]): string[] => globSync(patterns).toSorted();
const isSimulation = (file: string): boolean => file.startsWith("src/sim/");
const isSmoke = (file: string): boolean =>
  file.startsWith("e2e/smoke/") || file === "e2e/compat/golden-api.test.ts";

/**
 * Returns the test files for the arguments of a command: names of groups, folders or files.
 * Without arguments it returns the whole tier.
 */
export function selectFiles(tier: Tier, names: readonly string[]): string[] {
  const groups = groupsOf(tier);
  const select = (name: string): string[] => {
    if (groups.has(name)) return groups.get(name)!;
    if (statSync(name, { throwIfNoEntry: false })?.isFile()) return [name];
    const inFolder = [...groups.values()].flat().filter((file) => file.startsWith(`${relative(".", name)}/`));
    if (inFolder.length > 0) return inFolder;
    throw new SelectionError(
      `no ${tier} tests match "${name}": give a file, a folder, or one of ${[...groups.keys()].join(", ")}`,
    );
  };
  return [...new Set((names.length > 0 ? names : [...groups.keys()]).flatMap(select))];
}

/** Groups a tier's files by package, by area, or by the name of the slow suite. */
export function groupsOf(tier: Tier): Map<string, string[]> {
  const endToEnd = find("e2e/**/*.test.ts", "src/sim/**/*.test.ts");
  const byFolder = (files: string[]) =>
    Map.groupBy(files, (file) => file.replace(/^(src|e2e)\//, "").split("/")[0]!);
  switch (tier) {
    case "unit":
      return byFolder(find("{src,scripts,bench}/**/*.test.ts").filter((file) => !isSimulation(file)));
    case "smoke":
      return byFolder(endToEnd.filter(isSmoke));
    case "e2e":
      return byFolder(endToEnd.filter((file) => !isSmoke(file)));
    case "slow":
      return new Map([
        [
          "scenarios",
          [
            ...endToEnd.filter((file) => /\b(skipUnlessSlow|isSlowTier)\b/.test(readFileSync(file, "utf8"))),
            ...find("e2e/compat/*.slow.ts"),
          ],
        ],
        ["packages", find("e2e/install/packages/*.slow.ts")],
        ["platforms", find("e2e/install/platforms/*.slow.ts")],
        ["machines", find("e2e/install/machines/*.slow.ts")],
        ["replication", find("e2e/storage/replicated/*.slow.ts")],
        ["appliances", find("e2e/guests/*.slow.ts")],
        ["faults", find("e2e/ha/**/*.slow.ts")],
        ["crashes", find("e2e/node/**/*.slow.ts")],
        ["sequences", find("e2e/sequences/*.slow.ts")],
      ]);
  }
}
