/** The lint rules. `scripts/import-rules.ts` reads the allowed imports from the documentation. */
import { defineConfig } from "oxlint";
import type { OxlintOverride } from "oxlint";
import { modules, pureFolders } from "./scripts/import-rules.ts";
import type { ImportRule } from "./scripts/import-rules.ts";

const timers = ["setTimeout", "setInterval", "setImmediate"];
const impureGlobals = [...timers, "process", "performance", "fetch", "crypto", "Buffer"];
const seededFastCheck = "src/lib/testing/fast-check.test-support.ts";
const useHttp = "Send requests with #lib/http.";
/** Packages that only their home module may import. */
const confinedImports = [
  { name: "node:child_process", message: "Use #lib/host/subprocess.ts." },
  // The replica's thread starts with the node, so a lack of PIDs cannot fail a thread later.
  {
    name: "node:worker_threads",
    home: "datastore/replica",
    importNames: ["Worker"],
    message: "Use startModule of #lib/host/subprocess.ts.",
  },
  { name: "node:https", home: "lib/http", message: useHttp, allowImportNames: ["createServer"] },
  { name: "#lib/http/builtin.ts", home: "lib/http", message: useHttp, importNames: ["nodeHttp"] },
  { name: "node:http", message: "An ES import costs 15 MB: use #lib/http/builtin.ts." },
  { name: "node:http2", message: "An ES import costs 15 MB: use #lib/http/builtin.ts." },
];

export default defineConfig({
  plugins: ["typescript", "import", "unicorn", "oxc", "promise", "node"],
  categories: { correctness: "error", suspicious: "off" },
  rules: {
    "import/no-cycle": ["error", { ignoreTypes: false }],
    "typescript/no-floating-promises": "error",
    "typescript/no-misused-promises": ["error", { checksVoidReturn: false }],
    "typescript/await-thenable": "error",
    "typescript/no-explicit-any": "error",
    "typescript/consistent-type-imports": "error",
    eqeqeq: "error",
    "no-var": "error",
    "prefer-const": "error",
    "max-lines": ["error", { max: 700, skipBlankLines: true, skipComments: true }],
    "no-console": "off",
    "unicorn/no-empty-file": "error",
    "unicorn/prefer-node-protocol": "error",
    "import/no-duplicates": "error",
    "max-lines-per-function": ["error", { max: 100 }],
  },
  overrides: [
    ...modules.flatMap((module) => [0, 1, 2].map((depth) => importLimits(module, depth))),
    {
      files: ["src/**/*.ts"],
      rules: {
        "no-restricted-globals": ["error", { name: "fetch", message: useHttp }],
        "no-restricted-properties": [
          "error",
          { object: "process", property: "getBuiltinModule", message: "It bypasses the import rules." },
        ],
      },
    },
    {
      files: ["src/lib/{host,http,tls}/*.ts", "src/dashboard/page/**/*.ts"],
      rules: { "no-restricted-globals": "off", "no-restricted-properties": "off" },
    },
    // A field that the generated types require can be missing before validation.
    {
      files: ["src/kube/kinds/**", "src/apiserver/admission/**", "src/control-plane/dra/**"],
      rules: { "typescript/no-useless-default-assignment": "off" },
    },
    // A suite is one function that lists tests.
    { files: ["**/*.test.ts", "**/*.test-support.ts", "e2e/**"], rules: { "max-lines-per-function": "off" } },
    {
      files: pureFolders.map((folder) => `src/${folder}/**/*.ts`),
      rules: {
        "no-restricted-globals": [
          "error",
          ...impureGlobals.map((name) => ({ name, message: "Pure code uses no clock, randomness or I/O." })),
        ],
      },
    },
    {
      files: ["**/*.test.ts", "**/*.test-support.ts", "e2e/**", "bench/**", "scripts/**"],
      rules: {
        "no-restricted-imports": [
          "error",
          { paths: [{ name: "fast-check", message: `Import ${seededFastCheck}, which sets the seed.` }] },
        ],
        "no-restricted-globals": "off",
        "no-restricted-properties": "off",
        "typescript/no-floating-promises": "off",
        "typescript/unbound-method": "off",
      },
    },
    {
      files: [seededFastCheck, "src/lib/host/subprocess.ts", "src/sim/run.ts"],
      rules: { "no-restricted-imports": "off" },
    },
    {
      files: ["scripts/**"],
      rules: {
        "no-restricted-imports": [
          "error",
          {
            patterns: [
              { regex: "/(e2e|bench)/", message: "Tests and benchmarks import scripts, not the reverse." },
            ],
          },
        ],
      },
    },
  ],
  ignorePatterns: ["node_modules", "src/kube/kinds/types"],
});

/** Limits the imports of the files that are `depth` or more folders below the module. */
function importLimits({ name, mayImport, isPure }: ImportRule, depth: number): OxlintOverride {
  const outside = `${"../".repeat(depth + 1)}**`;
  const patterns = [
    {
      group: ["\\#*/**", ...[name, ...mayImport].map((allowed) => `!\\#${allowed}/**`), outside],
      message: `${name} may import only: ${mayImport.join(", ") || "nothing"}. See its package's README.`,
    },
    { group: ["kubernetes-types/**"], message: "Use the generated types in #kube/kinds/types." },
    ...(isPure ? [{ group: ["node:*", "node:*/**"], message: `${name} is pure.` }] : []),
  ];
  const paths = confinedImports.flatMap(({ home, ...path }) =>
    home === name ? [] : [{ ...path, allowTypeImports: true }],
  );
  return {
    files: [`src/${name}/${"*/".repeat(depth)}**/*.ts`],
    rules: { "no-restricted-imports": ["error", { paths, patterns }] },
  };
}
