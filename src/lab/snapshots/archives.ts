/** Copies a lab's files with their owners, modes, times, extended attributes, hard links and holes. */
import { chmod, chown, lstat, mkdir, utimes, writeFile } from "node:fs/promises";
import { dirname } from "node:path";
import { imageProcess } from "#lib/host/image-copy.ts";
import { run } from "#lib/host/subprocess.ts";

/**
 * ACLs travel as extended attributes, which xfs lists a second time as trusted.SGI_ACL_*. With --absolute-names, tar
 * creates symbolic links directly instead of in a slow second pass. That is safe for an archive of a tree at rest.
 */
const tarFlags = [
  "--numeric-owner",
  "--xattrs",
  "--xattrs-include=*",
  "--xattrs-exclude=trusted.SGI_ACL_*",
  "--absolute-names",
  "--blocking-factor=512",
  "--warning=none",
];
const unbounded = { timeoutMs: Infinity, env: { TAR_OPTIONS: "" } };

/** `paths` and `excluded` are relative to `root`. Sockets are left out. */
export async function createArchive(
  file: string,
  root: string,
  paths: readonly string[],
  excluded: readonly string[] = [],
): Promise<void> {
  const exclusions = excluded.length === 0 ? [] : ["--anchored", "--no-wildcards", "--exclude-from=-"];
  const flags = ["--create", `--file=${file}`, "--format=pax", "--sparse", ...tarFlags, ...exclusions];
  const input = excluded.map((path) => `${path}\n`).join("");
  await run("tar", [...flags, `--directory=${root}`, "--", ...paths], { ...unbounded, input });
}

export async function extractArchive(file: string, root: string): Promise<void> {
  const flags = ["--extract", `--file=${file}`, "--same-owner", "--same-permissions", ...tarFlags];
  await run("tar", [...flags, `--directory=${root}`], unbounded);
}

/** Copies only the written parts of a disk image. tar would read and store all of a preallocated one. */
export async function copyImage(source: string, target: string): Promise<void> {
  const { uid, gid, mode, atimeMs, mtimeMs } = await lstat(source);
  await mkdir(dirname(target), { recursive: true });
  await writeFile(target, "", { mode: 0o600 });
  const [program = "", ...args] = imageProcess;
  await run(program, [...args, source, target], unbounded);
  await chown(target, uid, gid);
  await chmod(target, mode);
  await utimes(target, atimeMs / 1000, mtimeMs / 1000);
}

/** Copies the result of `copyImage`, which is sparse, so that cp can skip its holes or share its blocks. */
export async function copySparseFile(source: string, target: string): Promise<void> {
  await run("cp", ["-p", "--reflink=auto", "--sparse=auto", "--", source, target], unbounded);
}

export async function flushFileSystem(path: string): Promise<void> {
  await run("sync", ["-f", path], unbounded);
}

export async function removeFiles(path: string): Promise<void> {
  await run("rm", ["-rf", "--one-file-system", "--", path], unbounded);
}
