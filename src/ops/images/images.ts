/** Imports, exports, lists and removes images in the local node's containerd. */
import { existsSync, rmSync, statSync } from "node:fs";
import {
  exportImages,
  importArchive as importInto,
  listImages as listRuntimeImages,
  removeImage,
  resolveNames,
} from "#node/kubelet/images/images.ts";
import { findCtr } from "#node/kubelet/containerd/choice.ts";
import { snapshotterOf } from "#node/kubelet/containerd/snapshotter.ts";
import { imagesCommand, removeName } from "#node/kubelet/images/ctr.ts";
import { fullImageName } from "#node/kubelet/plan/image-policy.ts";
import { requireNode } from "#ops/admin-client/node-access.ts";
import { requireNotPaused } from "#ops/service/pause-mark.ts";
import { nodePaths } from "#cluster/state/paths.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { removeShared, shareImages, notifyKubelet } from "./shared-images.ts";
import type { ShareOutcome } from "./shared-images.ts";

/** Shares images with all nodes. `archive` is the file that they were just imported from. */
export function shareLocalImages(
  dataDir: string,
  names: string[],
  archive?: string,
): Promise<ShareOutcome[]> {
  requireContainerdSocket(dataDir);
  return shareImages(dataDir, archive === undefined ? names.map(fullImageName) : names, archive);
}

/** Imports a Docker or OCI archive on this node, and returns the names of its images. Errors call it `title`. */
export async function importArchive(
  dataDir: string,
  file: string,
  options: { name: string | readonly string[] | undefined; title?: string; warn: (text: string) => void },
): Promise<string[]> {
  if (!existsSync(file)) throw new Error(`${file} does not exist`);
  if (!statSync(file).isFile()) throw new Error(`${file} is not a file: specify a Docker or OCI archive`);
  const socket = requireContainerdSocket(dataDir);
  try {
    return await importInto(socket, file, options);
  } catch (cause) {
    throw new Error(
      `failed to import ${options.title ?? file} as a Docker or OCI archive: ${errorMessage(cause)}`,
      {
        cause,
      },
    );
  }
}

export async function exportArchive(dataDir: string, file: string, names: string[]): Promise<void> {
  const socket = requireContainerdSocket(dataDir);
  const isNew = !existsSync(file);
  try {
    await exportImages(socket, file, await namesToExport(dataDir, names));
  } catch (error) {
    if (isNew) rmSync(file, { force: true });
    throw error;
  }
}

/** Returns the arguments with which the node's ctr writes the archive to standard output. */
export async function exportToStdoutArguments(dataDir: string, names: string[]): Promise<string[]> {
  const command = await imagesCommand(requireContainerdSocket(dataDir), "export");
  return [...command, "-", ...(await namesToExport(dataDir, names))];
}

/** Returns the qualified names of these images or, by default, of all tagged images that are not built in. */
async function namesToExport(dataDir: string, names: string[]): Promise<string[]> {
  const socket = requireContainerdSocket(dataDir);
  if (names.length > 0) return (await Promise.all(names.map((name) => resolveNames(socket, name)))).flat();
  const all = (await listImages(dataDir)).map(({ name }) => name).filter(isUserImageName);
  if (all.length === 0) throw new Error("failed to export images: this node has only built-in ones");
  return all;
}

/** Returns false for digests and built-in images. */
export function isUserImageName(name: string): boolean {
  return !/sha256:|^trivet\.local\//.test(name);
}

export async function listImages(dataDir: string): Promise<{ name: string; sizeBytes: number }[]> {
  const images = await listRuntimeImages(requireContainerdSocket(dataDir));
  return images
    .flatMap(({ id, names, sizeBytes }) =>
      (names.length > 0 ? names : [id]).map((name) => ({ name, sizeBytes })),
    )
    .sort((a, b) => (a.name < b.name ? -1 : 1));
}

/** Removes shared images from all nodes, and other images from this node. */
export async function removeImages(dataDir: string, names: string[]): Promise<void> {
  const socket = requireContainerdSocket(dataDir);
  const resolved = new Set((await Promise.all(names.map((name) => resolveNames(socket, name)))).flat());
  // Digests come first, because removing an image's last tag removes them too.
  for (const name of [...resolved].sort((a, b) => Number(b.includes("@")) - Number(a.includes("@")))) {
    if (await removeShared(dataDir, name)) await removeName(socket, name);
    else await removeImage(socket, name);
    await notifyKubelet(dataDir);
  }
}

export function requireContainerdSocket(dataDir: string): string {
  requireNotPaused(dataDir);
  const socket = nodePaths(dataDir).containerdSocket;
  if (existsSync(socket)) return socket;
  if (requireNode(dataDir).role === "witness")
    throw new Error("this node is a witness, which runs no containers");
  throw new Error(`the node's containerd is not running (${dataDir}): start it with "trivet start"`);
}

/** Returns the ctr for the node's containerd, and the variables that point it at the node's images. */
export async function nodeCtr(
  dataDir: string,
): Promise<{ program: string; environment: Record<string, string> }> {
  const dir = nodePaths(dataDir).containerd;
  const environment = {
    CONTAINERD_ADDRESS: requireContainerdSocket(dataDir),
    CONTAINERD_NAMESPACE: "k8s.io",
    CONTAINERD_SNAPSHOTTER: snapshotterOf(dir),
  };
  return { program: await findCtr(dir), environment };
}
