/**
 * Reads the import rules from the documentation, so that the linter enforces what is documented. ARCHITECTURE.md has
 * the table of packages, and each package's README has the table of its modules.
 */
import { readFileSync } from "node:fs";

export interface ImportRule {
  /** A package such as "node", or a module such as "node/kubelet". */
  name: string;
  isPure: boolean;
  /** Names of packages and modules. */
  mayImport: string[];
}

/** The packages, in dependency order. */
export const packages: readonly ImportRule[] = readTable("ARCHITECTURE.md").map((rule, index, all) =>
  rule.mayImport.includes("all") ? { ...rule, mayImport: all.slice(0, index).map(({ name }) => name) } : rule,
);

/** The modules, in dependency order. A package without a table of modules is a single module. */
export const modules: readonly ImportRule[] = packages.flatMap((parent) => {
  const rows = readTable(`src/${parent.name}/README.md`);
  const qualify = (name: string): string =>
    rows.some((row) => row.name === name) ? `${parent.name}/${name}` : name;
  if (rows.length === 0) return [parent];
  return rows.map((row) => ({ ...row, name: qualify(row.name), mayImport: row.mayImport.map(qualify) }));
});

/** Folders below `src` that use no I/O, clock or randomness. */
export const pureFolders: readonly string[] = [
  ...modules.filter(({ isPure }) => isPure).map(({ name }) => name),
  "node/kubelet/plan",
  "node/resource-managers/plan",
  "storage/local/plan",
  "storage/replication/plan",
  "storage/replication/protocol",
  "ingress/config",
  "ingress/plan",
  "ops/undo/plan",
  "migration/plan",
];

/** Reads the table whose last column is "may import". */
function readTable(path: string): ImportRule[] {
  const text = readFileSync(new URL(`../${path}`, import.meta.url), "utf8");
  const table = /\| may import \|\n(\|.*\n)+/.exec(text)?.[0] ?? "";
  return [...table.matchAll(/^\| \[?`([\w-]+)`\S*( \(pure\))? \|.*\| ([^|]+) \|$/gm)].map(
    ([, name = "", pure, imports = ""]) => ({
      name,
      isPure: pure !== undefined,
      mayImport: imports === "nothing" ? [] : imports.split(", "),
    }),
  );
}
