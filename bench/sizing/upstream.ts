/** Runs a measurement against upstream's control plane. That needs its own network namespace, and so a child process. */
import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { must } from "../../e2e/harness/harness.ts";
import { enterLoopbackNamespace } from "../../scripts/loopback.ts";
import { startUpstream } from "../../scripts/upstream.ts";

type Measurement<Input, Result> = (
  kubeconfig: string,
  pids: readonly number[],
  input: Input,
) => Promise<Result>;

/** The module at `url` must export `measure` under its name. The input and the result travel as JSON. */
export async function measureUpstream<Input, Result>(
  url: string,
  measure: Measurement<Input, Result>,
  input: Input,
): Promise<Result> {
  const args = [...process.execArgv, import.meta.filename, url, measure.name, JSON.stringify(input)];
  return JSON.parse(await must(process.execPath, args, { timeoutMs: 3_600_000 })) as Result;
}

if (import.meta.main) {
  enterLoopbackNamespace();
  const [url = "", name = "", input = ""] = process.argv.slice(2);
  const exported = (await import(url)) as Record<string, Measurement<unknown, unknown>>;
  using directory = mkdtempDisposableSync(join(tmpdir(), "trivet-bench-upstream-"));
  const upstream = await startUpstream({
    directory: directory.path,
    port: 0,
    serviceCidr: "10.96.0.0/16",
    controllers: true,
    clientQps: 100_000,
  });
  try {
    console.log(
      JSON.stringify(await exported[name]!(upstream.kubeconfigPath, upstream.pids, JSON.parse(input))),
    );
  } finally {
    await upstream.close();
  }
}
