/** Parses benchmark flags. `--quick`, `--seconds` and `--rounds` are common; the others apply to single benchmarks. */
import { existsSync } from "node:fs";
import { loadavg } from "node:os";
import { resolve } from "node:path";
import { parseArgs } from "node:util";

export interface BenchOptions {
  /** Runs a smoke test: one short round with less data. */
  quick: boolean;
  seconds: number;
  rounds: number;
  valueBytes: number;
  /** Fails a worker instead of the leader. */
  worker: boolean;
  /** Another checkout to compare with. */
  beside: string | undefined;
  /** A directory of CRD manifests. */
  crds: string | undefined;
}

/** Parses the command line, falling back to `defaults`. */
export function benchOptions(defaults: { seconds: number; rounds: number }): BenchOptions {
  const { values } = parseArgs({
    options: {
      quick: { type: "boolean", default: false },
      seconds: { type: "string" },
      rounds: { type: "string" },
      bytes: { type: "string", default: "1024" },
      worker: { type: "boolean", default: false },
      beside: { type: "string" },
      crds: { type: "string" },
    },
  });
  const { quick, worker, beside, crds } = values;
  return {
    quick,
    worker,
    beside,
    crds,
    seconds: Number(values.seconds ?? (quick ? 1 : defaults.seconds)),
    rounds: Number(values.rounds ?? (quick ? 1 : defaults.rounds)),
    valueBytes: Number(values.bytes),
  };
}

/** Returns the launcher of the checkout that `--beside` names. Exits if the directory is not a checkout. */
export function launcherOf(checkout: string): string {
  const launcher = resolve(checkout, "trivet");
  if (existsSync(launcher)) return launcher;
  console.error(`--beside: ${checkout} is not a Trivet checkout`);
  process.exit(1);
}

/** Prints a progress line with the load average, because results from a busy host are less reliable. */
export function logProgress(text: string): void {
  const clock = new Date().toISOString().slice(11, 19);
  console.log(`${clock} load ${loadavg()[0]?.toFixed(1)}  ${text}`);
}
