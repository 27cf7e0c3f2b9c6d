/**
 * `npm run bench` runs the default benchmarks in sequence, or the named ones (`npm run bench -- store api`). Each
 * prints its own table. `--quick`, `--seconds N` and `--rounds N` are passed to all of them; `--lab` applies to `api`.
 * `--runs N` repeats each benchmark, and then prints the medians of its tables.
 * The name `datastore` selects all datastore benchmarks. `reboot`, `addresses`, `agent`, `install`, `survival`, `churn`
 * and `busy` take 3, 4, 6, 10, 20, 25 and 30 minutes, and run only when named. So do `replication`, `operators`,
 * `snapshot`, `pod-start`, `api-writes`, `sizing`, `scale`, `helm`, `restart`, `data-size` and
 * `soak`, which takes three hours.
 */
import { spawnSync } from "node:child_process";
import { existsSync, mkdtempDisposableSync, readFileSync, writeFileSync } from "node:fs";
import { cpus, release, tmpdir } from "node:os";
import { parseArgs } from "node:util";
import { interruptedExitCode, runOnTestHost } from "../scripts/test-host.ts";
import { upstreamPrograms } from "../scripts/upstream.ts";
import { medianTables } from "./runs.ts";
import { printTable, tablesVariable } from "./table.ts";
import type { Table } from "./table.ts";

/** The flags with which the launcher starts a node. The compile cache is warm after the first run. */
const flags = [
  "--disable-warning=ExperimentalWarning",
  "--max-semi-space-size=4",
  "--expose-gc",
  "--heap-growing-percent=50",
  "--no-allocation-site-pretenuring",
  "--invocation-count-for-feedback-allocation=32",
  "--max-large-page-pool-size=4",
  "--flush-baseline-code",
  "--flush-code-based-on-time",
  "--bytecode-old-time=150",
  `--import=${import.meta.resolve("#main/own-imports.ts")}`,
];
process.env["MALLOC_ARENA_MAX"] = "2";
process.env["NODE_COMPILE_CACHE"] = new URL("../node_modules/.cache/trivet", import.meta.url).pathname;
/** All of these compare with etcd, except `memory`, `replace` and `idle`. */
const datastore = [
  "store",
  "reads",
  "etcd-api",
  "watch-lag",
  "failover",
  "handover",
  "replace",
  "growth",
  "disk",
  "idle",
  "memory",
  "footprint",
];
const defaults = [
  "node",
  "api",
  "api-scale",
  "fairness",
  "protection",
  ...datastore,
  "scheduling",
  "takeover",
  "test-cluster",
  "upgrade",
];
/** These cannot run without their peer, so it is downloaded if necessary. */
const needsUpstream = ["pod-start", "api-writes"];
const all = [
  ...defaults,
  "migrate",
  "migrate-objects",
  "dashboard",
  "ingress",
  "addresses",
  "mdns",
  "agent",
  ...needsUpstream,
  "reboot",
  "snapshot",
  "services",
  "dns",
  "dns-failover",
  "survival",
  "busy",
  "churn",
  "operators",
  "sizing",
  "scale",
  "helm",
  "restart",
  "data-size",
  "soak",
  "connections",
  "install",
  "build-to-pod",
  "replication",
];
const aliases = new Map([
  ["datastore", datastore],
  ["idle-disk", ["idle"]],
]);
/** These run on a temporary test host made of Linux namespaces, so that they do not affect an existing lab. */
const needsTestHost = [
  "migrate",
  "dashboard",
  "ingress",
  "snapshot",
  "idle",
  "upgrade",
  "addresses",
  "mdns",
  "agent",
  ...needsUpstream,
  "reboot",
  "services",
  "dns",
  "dns-failover",
  "survival",
  "busy",
  "churn",
  "operators",
  "sizing",
  "scale",
  "helm",
  "restart",
  "data-size",
  "soak",
  "install",
  "build-to-pod",
];
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    quick: { type: "boolean" },
    lab: { type: "boolean" },
    seconds: { type: "string" },
    rounds: { type: "string" },
    nodes: { type: "string" },
    runs: { type: "string" },
    bytes: { type: "string" },
    worker: { type: "boolean" },
    parts: { type: "string" },
    beside: { type: "string" },
    crds: { type: "string" },
  },
});
const { runs = "1", ...forwarded } = values;
const forwardedFlags = Object.entries(forwarded).map(([name, value]) =>
  value === true ? `--${name}` : `--${name}=${String(value)}`,
);
const selected = positionals.flatMap((name) => aliases.get(name) ?? [name]);
const unknown = selected.filter((each) => !all.includes(each));
if (unknown.length > 0)
  exitWithError(`unknown benchmark ${unknown.join(", ")}; available: ${all.join(", ")}`);
for (const name of ["seconds", "rounds", "runs", "bytes"] as const)
  if (!(Number(values[name] ?? 1) > 0))
    exitWithError(`--${name} must be a number greater than 0, got "${values[name]}"`);

console.log(
  `${new Date().toISOString().slice(0, 10)}, ${cpus().length} x ${cpus()[0]?.model ?? "?"}, Linux ${release()}, Node ${process.version}`,
);
for (const name of selected.length > 0 ? selected : defaults) {
  const file = new URL(`./${name}.ts`, import.meta.url).pathname;
  if (!existsSync(file)) throw new Error(`${file} is missing`);
  const status = await runRepeatedly(name, [...flags, file, ...forwardedFlags]);
  if (status !== 0) process.exitCode = 1;
  if (status === interruptedExitCode) break;
}

async function runRepeatedly(name: string, args: string[]): Promise<number | null> {
  using dir = mkdtempDisposableSync(`${tmpdir()}/trivet-bench-`);
  const file = `${dir.path}/tables.jsonl`;
  const results: Table[][] = [];
  while (results.length < Number(runs)) {
    writeFileSync(file, "");
    process.env[tablesVariable] = file;
    const status = await run(name, args);
    if (status !== 0) return status;
    const lines = readFileSync(file, "utf8").split("\n").filter(Boolean);
    results.push(lines.map((line) => JSON.parse(line) as Table));
  }
  delete process.env[tablesVariable];
  if (results.length > 1)
    for (const { title, header, rows } of medianTables(results)) printTable(title, header, rows);
  return 0;
}

async function run(name: string, args: string[]): Promise<number | null> {
  if (!needsTestHost.includes(name)) return spawnSync(process.execPath, args, { stdio: "inherit" }).status;
  if (process.getuid?.() !== 0) {
    console.error(`${name} needs root`);
    return 1;
  }
  // Download first, because the test host has no external network.
  if (name === "install") await import("../e2e/setup/install-clean-roots.ts");
  if (needsUpstream.includes(name) && !upstreamPrograms.isInstalled) await upstreamPrograms.install();
  return runOnTestHost([process.execPath, ...args]);
}

function exitWithError(message: string): never {
  console.error(message);
  process.exit(1);
}
