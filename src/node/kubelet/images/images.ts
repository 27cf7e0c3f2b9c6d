/**
 * Builds Trivet's built-in images without a registry, and imports and exports archives. The pause image holds a pod's
 * namespaces. The demo image is busybox with a small web server.
 */
import { readFile, stat } from "node:fs/promises";
import { arch } from "node:os";
import type { Logger } from "#lib/base/ports.ts";
import { findExecutable } from "#lib/host/paths.ts";
import { run } from "#lib/host/subprocess.ts";
import { RuntimeClient } from "../cri/runtime-client.ts";
import { namesOf } from "../plan/image-gc.ts";
import { fullImageName, repositoryOf } from "../plan/image-policy.ts";
import { appendToArchive, scanArchive } from "./archive-file.ts";
import type { Archive } from "./archive-file.ts";
import { ctr, imagesCommand, removeName } from "./ctr.ts";
import { demoEntries } from "./demo.ts";
import { dockerArchive } from "./docker-archive.ts";
import type { LayerEntry } from "./docker-archive.ts";
import type { Architecture } from "./elf.ts";
import { ImageStore } from "./image-store.ts";
import { planImport } from "./import-plan.ts";
import type { ImportOptions } from "./import-plan.ts";
import { awaitImageId, importTar } from "./import-tar.ts";
import { pauseProgram } from "./pause-program.ts";
import { sharedLibraries } from "./shared-libraries.ts";
import { VerifiedImages } from "./verified-images.ts";

export const pauseImageName = "trivet.local/pause:0.1";
export const demoImageName = "trivet.local/demo:0.1";

export function hostArchitecture(): Architecture {
  return arch() === "arm64" ? "arm64" : "amd64";
}

export function buildPauseImage(architecture: Architecture = hostArchitecture()): Promise<Buffer> {
  return dockerArchive({
    name: pauseImageName,
    architecture,
    entries: [{ path: "pause", type: "file", mode: 0o755, data: pauseProgram(architecture) }],
    config: { Entrypoint: ["/pause"], WorkingDir: "/", User: "65535:65535" },
  });
}

/** @param busybox the path of a busybox binary. If it is dynamically linked, its libraries are included. */
export async function buildDemoImage(busybox = findBusybox()): Promise<Buffer> {
  return dockerArchive({
    name: demoImageName,
    architecture: hostArchitecture(),
    entries: await demoLayer(busybox),
    config: {
      Entrypoint: ["/bin/demo"],
      Env: ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "PORT=8080"],
      WorkingDir: "/",
      ExposedPorts: { "8080/tcp": {} },
    },
  });
}

export async function demoLayer(busybox = findBusybox()): Promise<LayerEntry[]> {
  const libraries: LayerEntry[] = [];
  for (const path of await sharedLibraries(busybox))
    libraries.push({ path: path.slice(1), type: "file", mode: 0o755, data: await readFile(path) });
  const binary = await readFile(busybox);
  const stdout = await run(busybox, ["--list"]);
  const applets = stdout.split("\n").filter((name) => name !== "" && name !== "busybox");
  return demoEntries(binary, applets).concat(libraries);
}

/**
 * Imports a docker or OCI archive (plain, gzip or zstd) into containerd for use by pods. Returns the
 * fully qualified names of its images.
 */
export async function importArchive(
  socket: string,
  archive: Archive,
  { name, warn }: Pick<ImportOptions, "name"> & { warn?: (text: string) => void } = {},
): Promise<string[]> {
  using store = new ImageStore(socket);
  const [contents, blobs] = await Promise.all([scanArchive(archive), store.blobs()]);
  let isPartial = false;
  const isOnNode = (digest: string): boolean => {
    isPartial ||= blobs.has(digest);
    return blobs.has(digest);
  };
  const { names, warnings, files } = planImport(contents, {
    name,
    architecture: hostArchitecture(),
    isOnNode,
  });
  await importTar(store, {
    bytes: appendToArchive(archive, contents, files),
    names,
    digests: contents.files.values(),
    isPartial,
  });
  for (const warning of warnings) warn?.(warning);
  return names;
}

/** Writes the images into an archive (OCI layout with docker's manifest) at the path. */
export async function exportImages(socket: string, path: string, names: readonly string[]): Promise<void> {
  await ctr(socket, [...(await imagesCommand(socket, "export")), path, ...names], { timeoutMs: Infinity });
}

export interface ListedImage {
  id: string;
  names: string[];
  sizeBytes: number;
}

export async function listImages(socket: string): Promise<ListedImage[]> {
  const runtime = new RuntimeClient(socket);
  try {
    const images = await runtime.listImages();
    return images.map(({ id, repoTags, repoDigests, size }) => ({
      id,
      names: [...repoTags, ...repoDigests],
      sizeBytes: Number(size),
    }));
  } finally {
    runtime.close();
  }
}

/** Returns the fully qualified name, or all names of the image if the reference is its ID. */
export async function resolveNames(socket: string, reference: string): Promise<string[]> {
  using store = new ImageStore(socket);
  const name = fullImageName(reference);
  const image = await store.runtime.imageStatus(reference);
  if (!image || namesOf(image).includes(name)) return [name];
  return namesOf(image).length > 0 ? namesOf(image) : [image.id];
}

/**
 * Removes a name, and deletes the image if that was its last name. The digest that a pull records is removed with the
 * repository's last tag.
 */
export async function removeImage(socket: string, reference: string): Promise<void> {
  using store = new ImageStore(socket);
  const name = fullImageName(reference);
  const image = await store.runtime.imageStatus(reference);
  if (!image) throw new Error(`image ${reference} is not on this node`);
  const hasOtherNames =
    image.repoTags.some((each) => each !== name) ||
    image.repoDigests.some((each) => repositoryOf(each) !== repositoryOf(name));
  if (!hasOtherNames || !namesOf(image).includes(name)) return await store.runtime.removeImage(image.id);
  await removeName(socket, name);
  await awaitImageId(store.runtime, name, [undefined]);
}

/** Builds and imports the pause image if it is missing. No pod can run without it. */
export function ensurePauseImage(socket: string, logger: Logger): Promise<void> {
  return ensureBuiltIn(socket, logger, { name: pauseImageName, sizeBytes: 0, build: buildPauseImage });
}

/**
 * Builds and imports the demo image if it is missing. An image smaller than its files is incomplete and is replaced.
 */
export async function ensureDemoImage(socket: string, logger: Logger): Promise<void> {
  const busybox = findBusybox();
  let sizeBytes = 0;
  for (const path of [busybox, ...(await sharedLibraries(busybox))]) sizeBytes += (await stat(path)).size;
  await ensureBuiltIn(socket, logger, {
    name: demoImageName,
    sizeBytes,
    build: () => buildDemoImage(busybox),
  });
}

async function ensureBuiltIn(
  socket: string,
  logger: Logger,
  { name, sizeBytes, build }: { name: string; sizeBytes: number; build: () => Promise<Buffer> },
): Promise<void> {
  using store = new ImageStore(socket);
  const present = await new VerifiedImages(store.runtime, logger).imageStatus(name);
  if (!present || Number(present.size) < sizeBytes) await importArchive(socket, await build());
}

function findBusybox(): string {
  const path = findExecutable("busybox");
  if (path === undefined) throw new Error('busybox is not installed: run "trivet up" to install it');
  return path;
}
