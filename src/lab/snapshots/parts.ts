/**
 * Finds the parts of a lab's disks that are large and rarely change: image layers, blobs and binaries. Snapshots share
 * them, and a restore keeps those that have not changed, so that it need not copy the images. A part is a directory, or
 * a file with all its hard links. Its key lists their paths, relative to the lab's directory.
 */
import { createHash } from "node:crypto";
import { globSync } from "node:fs";
import { join } from "node:path";
import { execute, ProcessError } from "#lib/host/subprocess.ts";

/** Each entry of these directories may be the root of a part. The list affects only speed and size. */
const parents = [
  "opt/cni",
  "var/lib/trivet/containerd/root/io.containerd.snapshotter.*/snapshots",
  "var/lib/trivet/containerd/root/io.containerd.content.*/blobs/*",
  "var/lib/trivet/shared-images/blobs",
  "var/lib/trivet/registry/store/docker/registry/v2/blobs/*/*",
  "var/lib/trivet/releases",
].map((pattern) => `hosts/*/${pattern}`);

/** Anything smaller is copied faster than a process starts. */
const minBytes = 256 * 1024;
const blockBytes = 4096;
/** find's exit code if a file vanished. The fingerprint of an incomplete listing matches no other. */
const incompleteExitCode = 1;

interface Entry {
  root: string;
  /** Relative to the root, and empty for the root itself. */
  path: string;
  inode: string;
  /** 1 for a directory. */
  links: number;
  sizeBytes: number;
  attributes: string;
  ctime: string;
}

/**
 * Returns the fingerprint of each part, by its key. A fingerprint covers the inode and the ctime of every file, which no
 * program can set, so neither a changed part nor a copy repeats it.
 */
export async function findParts(labDir: string): Promise<Map<string, string>> {
  const listings = await Promise.all(
    globSync(parents, { cwd: labDir })
      .sort()
      .map((parent) => listTree(labDir, parent)),
  );
  const trees = Map.groupBy(listings.flat(), ({ root }) => root)
    .values()
    .filter(([top]) => /^[\w./:+-]+$/.test(top!.root));
  const parts = new Map<string, string>();
  for (const linked of Map.groupBy(trees, ([top]) => top!.inode).values()) {
    const files = linked.flat();
    if (isLarge(files) && hasAllLinks(files))
      parts.set(linked.map(([top]) => top!.root).join(" "), fingerprintOf(files));
  }
  return parts;
}

export function pathsOf(key: string): string[] {
  return key.split(" ");
}

/** Lists each directory before its content. */
async function listTree(labDir: string, parent: string): Promise<Entry[]> {
  const args = [join(labDir, parent), "-mindepth", "1", "-printf", "%y %i %n %s %m:%U:%G:%T@ %C@ %P\\0"];
  const result = await execute("find", args, { timeoutMs: Infinity });
  if (result.exitCode !== 0 && result.exitCode !== incompleteExitCode) throw new ProcessError("find", result);
  // A file name need not be valid UTF-8.
  const lines = result.stdoutBytes.toString("latin1").split("\0").slice(0, -1);
  return lines.map((line) => {
    const [, type, inode = "", links, size, attributes = "", ctime = "", name, path = ""] =
      /^(.) (\d+) (\d+) (\d+) (\S+) (\S+) ([^/]+)(.*)$/s.exec(line)!;
    const linkCount = type === "d" ? 1 : Number(links);
    return {
      root: `${parent}/${name}`,
      path,
      inode,
      links: linkCount,
      sizeBytes: Number(size),
      attributes,
      ctime,
    };
  });
}

function isLarge(files: readonly Entry[]): boolean {
  return files.reduce((sum, { sizeBytes }) => sum + Math.max(sizeBytes, blockBytes), 0) >= minBytes;
}

/** A hard link cannot be restored across archives. */
function hasAllLinks(files: readonly Entry[]): boolean {
  const linked = files.filter(({ links }) => links > 1);
  return Map.groupBy(linked, ({ inode }) => inode)
    .values()
    .every((names) => names.length === names[0]!.links);
}

/** Omits the ctime of a root, which changes when a restore moves the part. */
function fingerprintOf(files: readonly Entry[]): string {
  const hash = createHash("sha256");
  for (const { root, path, inode, sizeBytes, attributes, ctime } of files)
    hash.update(`${inode} ${sizeBytes} ${attributes} ${path && ctime} ${root}${path}\0`);
  return hash.digest("hex");
}
