/** Runs `ctr` for operations that CRI does not offer, such as importing archives and resolving names to digests. */
import { dirname } from "node:path";
import type { Descriptor } from "#kube/contracts/shared-images.ts";
import { ProcessError, execute } from "#lib/host/subprocess.ts";
import type { RunOptions } from "#lib/host/subprocess.ts";
import { findCtr } from "../containerd/choice.ts";
import type { Snapshotter } from "../containerd/snapshotter.ts";

export type Bytes = Iterable<Uint8Array> | AsyncIterable<Uint8Array>;

/** Returns stdout. Rejects with the last line of stderr, or with the input's error. */
export async function ctr(socket: string, args: readonly string[], options?: RunOptions): Promise<string> {
  const program = await findCtr(dirname(socket));
  const result = await execute(program, ["--address", socket, "--namespace", "k8s.io", ...args], options);
  if (result.exitCode === 0) return result.stdout;
  if (result.failure?.kind === "input") throw result.failure.error;
  const cause = new ProcessError("ctr", result);
  const lastLine = result.stderr.trim().split("\n").at(-1);
  throw lastLine && !result.failure ? new Error(lastLine.replace(/^ctr: /, ""), { cause }) : cause;
}

/** From 2.0 on, these commands otherwise use the transfer service, which has other rules for names and platforms. */
export async function imagesCommand(socket: string, name: "import" | "export" | "tag"): Promise<string[]> {
  const help = await ctr(socket, ["images", name, "--help"], { timeoutMs: 60_000 });
  return ["images", name, ...(help.includes("--local") ? ["--local"] : [])];
}

/** Imports and unpacks an uncompressed archive. Nothing is flushed or verified: see `importTar`. */
export async function unpackTar(
  socket: string,
  tar: Bytes,
  snapshotter: Snapshotter = "overlayfs",
  signal?: AbortSignal,
): Promise<void> {
  await ctr(socket, [...(await imagesCommand(socket, "import")), "--all-platforms", "-"], {
    input: tar,
    env: { CONTAINERD_SNAPSHOTTER: snapshotter },
    signal,
    timeoutMs: Infinity,
  });
}

/** Returns the manifest or index to which each image name resolves. */
export async function imageRoots(socket: string): Promise<Map<string, Omit<Descriptor, "size">>> {
  return parseImageRoots(await ctr(socket, ["images", "list"]));
}

export function parseImageRoots(imageList: string): Map<string, Omit<Descriptor, "size">> {
  const rows = imageList.matchAll(/^(\S+) +(\S+) +(sha256:\w+)/gm);
  return new Map(rows.map(([, name = "", mediaType = "", digest = ""]) => [name, { mediaType, digest }]));
}

/** Maps the digest of each blob of a pulled image to the digest of its uncompressed form. */
export async function pulledBlobs(socket: string): Promise<Map<string, string>> {
  const labelsOf = parseBlobLabels(await ctr(socket, ["content", "list"]));
  const pulled = new Map<string, string>();
  for (const [digest, labels] of labelsOf) {
    if (!labels.includes("containerd.io/distribution.source.")) continue;
    // A pull does not label layers that are already unpacked.
    const parts = labels.match(/(?<=gc\.ref\.content\.[\w.]+=)sha256:\w+/g) ?? [];
    for (const each of [digest, ...parts])
      pulled.set(each, /\/uncompressed=(sha256:\w+)/.exec(labelsOf.get(each) ?? "")?.[1] ?? each);
  }
  return pulled;
}

/** Maps each image name to the repositories that its manifest was pulled from, as HOST/PATH without a port. */
export async function pullSources(socket: string): Promise<Map<string, string[]>> {
  return parsePullSources(await ctr(socket, ["content", "list"]), await ctr(socket, ["images", "list"]));
}

export function parsePullSources(contentList: string, imageList: string): Map<string, string[]> {
  const labelsOf = parseBlobLabels(contentList);
  // Commas separate both the labels and the paths within a label.
  const sourcesOf = (labels = "") =>
    [...labels.matchAll(/distribution\.source\.([^=]+)=([^=\s]+)(?=,[^,=]+=|\s*$)/g)].flatMap(
      ([, host, paths = ""]) => paths.split(",").map((path) => `${host}/${path}`),
    );
  return new Map(
    [...parseImageRoots(imageList)].map(([name, { digest }]) => [name, sourcesOf(labelsOf.get(digest))]),
  );
}

/** Removes one name. Unlike CRI's RemoveImage, this keeps the image's other names. */
export async function removeName(socket: string, name: string): Promise<void> {
  await ctr(socket, ["images", "remove", name]);
}

export async function copyName(socket: string, from: string, to: string): Promise<void> {
  await ctr(socket, [...(await imagesCommand(socket, "tag")), "--force", from, to]);
}

export async function removeBlob(socket: string, digest: string): Promise<void> {
  await ctr(socket, ["content", "remove", digest]);
}

function parseBlobLabels(contentList: string): Map<string, string> {
  const lines = contentList.matchAll(/^(sha256:\w+)(.*)/gm);
  return new Map(lines.map(([, digest = "", labels = ""]) => [digest, labels]));
}
