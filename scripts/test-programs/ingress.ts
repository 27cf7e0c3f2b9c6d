/**
 * Caches Debian's nginx, pebble and h2load for tests. The packages are only unpacked, because installing them would
 * start their services.
 */
import { cpSync, existsSync } from "node:fs";
import { join } from "node:path";
import { unpackPackages } from "#lib/host/unpacked-packages.ts";
import { isCompleteNginx, layout, nginxPackages } from "#ingress/node/installation.ts";

const cache = new URL("../../node_modules/.cache/trivet-tests/ingress", import.meta.url).pathname;
const [nginxTree, toolsTree] = [join(cache, "nginx/package"), join(cache, "tools/package")];

export const ingressPrograms = {
  nginxTree,
  nginx: join(nginxTree, layout.nginx),
  pebble: join(toolsTree, "usr/bin/pebble"),
  h2load: join(toolsTree, "usr/bin/h2load"),
  env: { LD_LIBRARY_PATH: layout.sharedObjects.map((each) => join(toolsTree, each)).join(":") },
};

export function hasIngressPrograms(): boolean {
  return isCompleteNginx(nginxTree) && existsSync(ingressPrograms.h2load);
}

export async function downloadIngressPrograms(): Promise<void> {
  await unpackPackages(join(cache, "nginx"), nginxPackages, { withDependencies: true });
  await unpackPackages(join(cache, "tools"), ["pebble", "nghttp2-client"], { withDependencies: true });
}

/** Copies nginx to where the node would have downloaded it, because test hosts have no network. */
export function preinstallNginx(proxyDir: string): void {
  cpSync(nginxTree, join(proxyDir, "package"), { recursive: true, verbatimSymlinks: true });
}
