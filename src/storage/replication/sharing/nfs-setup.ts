/** Obtains nfsdcld, which records a server's clients. The kernel needs no other program to serve or mount NFS 4.2. */
import { existsSync, globSync } from "node:fs";
import { join } from "node:path";
import { installAdvice } from "#lib/host/install-advice.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { findExecutable } from "#lib/host/paths.ts";
import { unpackPackages } from "#lib/host/unpacked-packages.ts";

export interface Nfsdcld {
  path: string;
  libraryDirs: string[];
}

/** Prefers the host's own installation. Calls must not overlap. */
export async function ensureNfsdcld(packageDir: string): Promise<Nfsdcld> {
  const installed = findExecutable("nfsdcld");
  if (installed !== undefined) return { path: installed, libraryDirs: [] };
  const root = join(packageDir, "nfs/package");
  if (!existsSync(root))
    await unpackPackages(join(packageDir, "nfs"), ["nfs-kernel-server"], { withDependencies: true }).catch(
      (cause: unknown) => {
        throw new Error(
          `failed to download nfs-kernel-server: ${errorMessage(cause)}; ${installAdvice("nfsdcld")} on the node`,
          { cause },
        );
      },
    );
  const find = (pattern: string): string[] =>
    globSync(pattern, { cwd: root }).map((each) => join(root, each));
  const [path] = find("{usr/,}sbin/nfsdcld");
  if (path === undefined) throw new Error("the distribution's nfs-kernel-server does not include nfsdcld");
  return { path, libraryDirs: find("{usr/,}lib/*-linux-*") };
}
