/**
 * Finds or installs nginx with the required modules and Lua packages, all from the same build. In order of preference,
 * the sources are the host's installation, Trivet's release archive, and the distribution's packages unpacked into the
 * proxy's directory. Every installation has Debian's directory layout.
 */
import { hash } from "node:crypto";
import { existsSync, readFileSync, statSync } from "node:fs";
import { cp, rename, rm } from "node:fs/promises";
import { join } from "node:path";
import { nextBackoffMs } from "#lib/base/backoff.ts";
import type { Clock } from "#lib/base/ports.ts";
import { flushTrees } from "#lib/host/flush-trees.ts";
import { unpackPackages, versionsFile } from "#lib/host/unpacked-packages.ts";
import { bundledRuntimeDir } from "#lib/host/paths.ts";
import { packageOf } from "#lib/host/programs.ts";

export const nginxPackages = [
  "nginx",
  "libnginx-mod-http-ndk",
  "libnginx-mod-http-lua",
  "libnginx-mod-stream",
  "libnginx-mod-stream-js",
  "lua-resty-core",
  "lua-resty-lrucache",
  "lua-cjson",
];

/** Where an administrator can provide the archive's nginx to a node that was installed from another package. */
export const providedRoot = "/usr/local/lib/trivet-nginx";

const triplet = `${process.arch === "arm64" ? "aarch64" : "x86_64"}-linux-gnu`;

/** Paths relative to the root of an installation. */
export const layout = {
  nginx: "usr/sbin/nginx",
  modules: "usr/lib/nginx/modules",
  scripts: "usr/share/lua/5.1",
  libraries: `usr/lib/${triplet}/lua/5.1`,
  sharedObjects: [`usr/lib/${triplet}`, `lib/${triplet}`],
  /**
   * Shared libraries from the archive, for hosts that are missing them. They need a newer glibc than the other files.
   */
  spares: "usr/lib/spare",
};

/** Returns the directories in which distributions install shared libraries. */
export function hostLibraries(targetTriplet = triplet): string[] {
  return [`/usr/lib/${targetTriplet}`, "/usr/lib64", "/usr/lib"];
}

const modules = ["ndk_http", "ngx_http_lua", "ngx_stream", "ngx_stream_js"].map(
  (name) => `${layout.modules}/${name}_module.so`,
);
const requiredFiles = [
  layout.nginx,
  ...modules,
  `${layout.scripts}/resty/core.lua`,
  `${layout.libraries}/cjson.so`,
];

export function isCompleteNginx(root: string): boolean {
  return requiredFiles.every((path) => existsSync(join(root, path)));
}

/** Returns a hash that identifies the build. Switching to another build requires a restart instead of a reload. */
export function buildIdOf(root: string): string {
  // The versions also cover the libraries. The host's installation has no such file.
  const files = [...requiredFiles, versionsFile].map((path) => join(root, path)).filter(existsSync);
  return hash("sha256", files.map(digestOf).join());
}

const digests = new Map<string, { stamp: string; digest: string }>();

function digestOf(path: string): string {
  const { ino, size, ctimeMs } = statSync(path);
  const stamp = [ino, size, ctimeMs].join();
  if (digests.get(path)?.stamp !== stamp)
    digests.set(path, { stamp, digest: hash("sha256", readFileSync(path)) });
  return digests.get(path)!.digest;
}

/** The installations that need no download. */
interface Roots {
  host: string;
  bundled: string;
}

/** A download that fails fetches all of the distribution's package lists first, which are tens of megabytes. */
const downloadBackoff = { initialMs: 5_000, maxMs: 3_600_000 };

/** Returns `ensureNginx` for a caller that retries. After a failure, it repeats the error for a growing time. */
export function createNginxInstaller(
  dir: string,
  stop: AbortSignal,
  clock: Pick<Clock, "monotonicMs">,
  roots = standardRoots(),
): () => Promise<string> {
  let failure: { error: unknown; pauseMs: number; atMs: number } | undefined;
  const needsDownload = () => ![roots.host, roots.bundled, localRootOf(dir)].some(isCompleteNginx);
  return async () => {
    if (failure && clock.monotonicMs() < failure.atMs + failure.pauseMs && needsDownload())
      throw failure.error;
    try {
      return await ensureNginx(dir, stop, roots);
    } catch (error) {
      failure = {
        error,
        pauseMs: nextBackoffMs(downloadBackoff, failure?.pauseMs),
        atMs: clock.monotonicMs(),
      };
      throw error;
    }
  };
}

const inFlight = new Map<string, Promise<string>>();

/** Returns the root of an installation. The host's nginx is preferred, because it receives security updates. */
export function ensureNginx(dir: string, stop?: AbortSignal, roots = standardRoots()): Promise<string> {
  return inFlight.getOrInsertComputed(dir, () =>
    findOrInstall(dir, stop, roots).finally(() => inFlight.delete(dir)),
  );
}

async function findOrInstall(
  dir: string,
  stop: AbortSignal | undefined,
  { host, bundled: bundledRoot }: Roots,
): Promise<string> {
  if (isCompleteNginx(host)) return host;
  const localRoot = localRootOf(dir);
  // Copy the files, because the proxy outlives the release that started it.
  if (
    isCompleteNginx(bundledRoot) &&
    !(isCompleteNginx(localRoot) && buildIdOf(localRoot) === buildIdOf(bundledRoot))
  ) {
    await cp(bundledRoot, `${localRoot}.new`, { recursive: true });
    await flushTrees([`${localRoot}.new`]);
    await rm(localRoot, { recursive: true, force: true });
    await rename(`${localRoot}.new`, localRoot);
  }
  if (isCompleteNginx(localRoot)) return localRoot;
  const fromArchive = `copy the directory runtime/nginx of Trivet's archive to ${providedRoot}`;
  const needed = `nginx ${packageOf("nginx")?.oldest} or later with the Lua and njs modules`;
  await unpackPackages(dir, nginxPackages, { withDependencies: true, stop }).catch((cause: Error) => {
    throw new Error(
      `failed to download nginx: ${cause.message}; if the distribution has no ${needed} (Ubuntu 22.04, RHEL), ${fromArchive}; ` +
        "otherwise connect the node to its package mirror",
      { cause },
    );
  });
  if (!isCompleteNginx(localRoot)) throw new Error(`this distribution has no ${needed}: ${fromArchive}`);
  return localRoot;
}

function localRootOf(dir: string): string {
  return join(dir, "package");
}

function standardRoots(): Roots {
  return { host: "/", bundled: bundledRuntimeDir()?.concat("/nginx") ?? providedRoot };
}
