/** Measures kube-apiserver and etcd for `helm.ts`, in their own network namespace, and prints the result as JSON. */
import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { enterLoopbackNamespace } from "../../scripts/loopback.ts";
import { startUpstream } from "../../scripts/upstream.ts";
import { measureUpgrades } from "./workload.ts";

enterLoopbackNamespace();
using directory = mkdtempDisposableSync(join(tmpdir(), "trivet-bench-upstream-"));
const upstream = await startUpstream({
  directory: directory.path,
  port: 0,
  serviceCidr: "10.96.0.0/16",
  controllers: false,
});
try {
  const upgrades = Number(process.argv[2]);
  console.log(JSON.stringify(await measureUpgrades(upstream.kubeconfigPath, upstream.pids, upgrades)));
} finally {
  await upstream.close();
}
