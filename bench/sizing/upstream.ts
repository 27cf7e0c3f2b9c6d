/** Measures upstream's control plane for `sizing.ts`, in its own network namespace, and prints the result as JSON. */
import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { enterLoopbackNamespace } from "../../scripts/loopback.ts";
import { startUpstream } from "../../scripts/upstream.ts";
import { measureAtScale } from "./workload.ts";

enterLoopbackNamespace();
const [scale = 1, seconds = 1] = process.argv.slice(2).map(Number);
using directory = mkdtempDisposableSync(join(tmpdir(), "trivet-bench-upstream-"));
const upstream = await startUpstream({
  directory: directory.path,
  port: 0,
  serviceCidr: "10.96.0.0/16",
  controllers: true,
});
try {
  console.log(
    JSON.stringify(await measureAtScale(upstream.kubeconfigPath, upstream.pids, { scale, seconds })),
  );
} finally {
  await upstream.close();
}
