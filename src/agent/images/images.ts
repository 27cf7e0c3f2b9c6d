/**
 * The images that Trivet makes itself, without any registry, and the import and export of archives. The
 * pause image holds pods' namespaces; the demo image is a busybox with a small web server.
 */
import { execFile } from "node:child_process";
import { readFile, stat } from "node:fs/promises";
import { arch } from "node:os";
import { promisify } from "node:util";
import { findProgram } from "#client/host-paths.ts";
import { RuntimeClient } from "../cri/runtime-client.ts";
import { readArchive } from "./archive-file.ts";
import { ctr, importTar } from "./ctr.ts";
import { demoEntries } from "./demo.ts";
import { dockerArchive } from "./docker-archive.ts";
import type { LayerEntry } from "./docker-archive.ts";
import type { Architecture } from "./elf.ts";
import { pauseProgram } from "./pause-program.ts";
import { sharedLibraries } from "./shared-libraries.ts";

export const pauseImageName = "trivet.local/pause:0.1";
export const demoImageName = "trivet.local/demo:0.1";

/** The architecture of this machine. */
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

/** @param busybox path of a busybox; a dynamic one takes its libraries along. */
export async function buildDemoImage(busybox = findBusybox()): Promise<Buffer> {
  const libraries: LayerEntry[] = [];
  for (const path of await sharedLibraries(busybox))
    libraries.push({ path: path.slice(1), type: "file", mode: 0o755, data: await readFile(path) });
  const binary = await readFile(busybox);
  const { stdout } = await promisify(execFile)(busybox, ["--list"]);
  return dockerArchive({
    name: demoImageName,
    architecture: hostArchitecture(),
    entries: demoEntries(
      binary,
      stdout.split("\n").filter((name) => name !== "" && name !== "busybox"),
    ).concat(libraries),
    config: {
      Entrypoint: ["/bin/demo"],
      Env: ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "PORT=8080"],
      WorkingDir: "/",
      ExposedPorts: { "8080/tcp": {} },
    },
  });
}

/**
 * Imports a docker or OCI archive (plain or gzipped) into containerd for use by pods. Returns the
 * names of the images in it. A string is a path.
 */
export function importArchive(socket: string, archive: Uint8Array | string): Promise<string[]> {
  return importTar(socket, typeof archive === "string" ? readArchive(archive) : [archive]);
}

/** Writes the images into an archive (OCI layout with docker's manifest) at the path. */
export async function exportImages(socket: string, path: string, names: readonly string[]): Promise<void> {
  await ctr(socket, ["images", "export", path, ...names]);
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

export async function removeImage(socket: string, name: string): Promise<void> {
  const runtime = new RuntimeClient(socket);
  try {
    if (!(await runtime.imageStatus(name))) throw new Error(`image ${name} is not on this node`);
    await runtime.removeImage(name);
  } finally {
    runtime.close();
  }
}

/** Makes and imports the pause image unless it is there: no pod runs without it. */
export async function ensurePauseImage(socket: string): Promise<void> {
  const present = (await listImages(socket)).some((each) => each.names.includes(pauseImageName));
  if (!present) await importArchive(socket, await buildPauseImage());
}

/** Makes and imports the demo image unless it is there. One that is smaller than its files lacks some, and is replaced. */
export async function ensureDemoImage(socket: string): Promise<void> {
  const busybox = findBusybox();
  let sizeBytes = 0;
  for (const path of [busybox, ...(await sharedLibraries(busybox))]) sizeBytes += (await stat(path)).size;
  const present = (await listImages(socket)).find((each) => each.names.includes(demoImageName));
  if ((present?.sizeBytes ?? 0) < sizeBytes) await importArchive(socket, await buildDemoImage(busybox));
}

function findBusybox(): string {
  const path = findProgram("busybox");
  if (path === undefined)
    throw new Error('busybox is not installed: "apt-get install busybox-static" brings it');
  return path;
}
