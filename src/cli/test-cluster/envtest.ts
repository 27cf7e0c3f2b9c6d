/** `trivet test-cluster --envtest`. It runs on Node.js 22 or later. */
import { homedir } from "node:os";
import { join, resolve } from "node:path";
import { findTool } from "#release/tools/locations.ts";
import { writeAssets } from "#test-cluster/envtest/assets.ts";

/** Returns the directory for `KUBEBUILDER_ASSETS`. */
export function envtestAssets(nodes: number | undefined): string {
  if (process.platform === "win32") throw new Error("--envtest needs a POSIX shell: use WSL");
  const cache = process.env["XDG_CACHE_HOME"] || join(homedir(), ".cache");
  const kubectl = findTool(join(import.meta.dirname, "../../../trivet"), "kubectl");
  return writeAssets(resolve(cache, "trivet/envtest"), { nodes, kubectl });
}
