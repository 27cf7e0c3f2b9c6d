/**
 * Reduces the images of an OCI archive to the platforms that the archive has. `docker save` with the containerd image store
 * and `ctr images export` write a whole index with the blobs of one platform, which containerd refuses to import.
 */
import { hash } from "node:crypto";
import type { Descriptor } from "#kube/contracts/shared-images.ts";
import { tryParseJson } from "#lib/base/validate.ts";
import { documentSchema, isDescriptor, isIndex } from "../image-sharing/manifests.ts";
import type { ArchiveContents } from "./archive-file.ts";
import type { Document } from "../image-sharing/manifests.ts";

export interface IndexEntry extends Descriptor {
  platform?: { os?: string; architecture?: string; variant?: string };
  annotations?: Record<string, string>;
}

export interface PlatformOptions {
  /** This node's architecture. */
  architecture: string;
  /** An archive may leave out layers that the node has. Called only for blobs that the archive lacks. */
  isOnNode: (digest: string) => boolean;
}

const indexType = "application/vnd.oci.image.index.v1+json";
const maxEntries = 1024;

export class ArchivePlatforms {
  /** The indexes that `rootOf` has generated, by their paths in an archive. */
  readonly newFiles = new Map<string, string>();
  readonly #documents: ReadonlyMap<string, string>;
  readonly #digests: ReadonlySet<string>;
  readonly #options: PlatformOptions;

  constructor({ documents, files }: ArchiveContents, options: PlatformOptions) {
    this.#documents = documents;
    this.#digests = new Set(files.values());
    this.#options = options;
  }

  /**
   * Returns the manifest or index for the entries of one name, or undefined if no platform is complete. A complete
   * image for this node keeps its digest. If several entries have the same platform, the last wins.
   */
  rootOf(entries: readonly IndexEntry[]): Descriptor | undefined {
    const all = entries.flatMap((entry) => this.#manifestsOf(entry));
    const complete = all.filter((manifest) => this.#isComplete(manifest));
    const images = complete.filter((each) => !isAttachment(each)).map((each) => this.#withPlatform(each));
    const imageFor = (...architectures: string[]) =>
      images.findLast(
        ({ platform }) => platform?.os === "linux" && architectures.includes(platform.architecture ?? ""),
      );
    // containerd accepts a manifest for another architecture, but rejects an index without this node's architecture.
    if (!imageFor(this.#options.architecture)) return imageFor("amd64", "arm64") ?? images.at(-1);
    const isOneImage = new Set(entries.map(({ digest }) => digest)).size === 1;
    if (isOneImage && complete.length === all.length) return entries[0];
    const manifests = [...new Map(images.map((each) => [platformName(each), each])).values()];
    return manifests.length === 1 ? manifests[0] : this.#addIndex(manifests);
  }

  /** Returns the configuration digests of all platforms. */
  configsOf(entry: IndexEntry): string[] {
    const configs = this.#manifestsOf(entry).map((manifest) => this.#read(manifest).config);
    return configs.filter(isDescriptor).map(({ digest }) => digest);
  }

  /** An index that is missing or invalid is returned like an incomplete manifest. */
  #manifestsOf(root: IndexEntry): IndexEntry[] {
    const [queue, found]: [IndexEntry[], IndexEntry[]] = [[root], []];
    for (const entry of queue) {
      const children = isIndex(entry) && this.#read(entry).manifests;
      if (!Array.isArray(children) || !children.every(isDescriptor)) found.push(entry);
      else if (queue.length + children.length > maxEntries)
        throw new Error("the image has too many manifests");
      else queue.push(...children);
    }
    return found;
  }

  #isComplete(manifest: IndexEntry): boolean {
    const { config, layers } = this.#read(manifest);
    const isAvailable = (blob: unknown) =>
      isDescriptor(blob) && (this.#digests.has(blob.digest) || this.#options.isOnNode(blob.digest));
    return [config, layers ?? []].flat().every(isAvailable);
  }

  #withPlatform(manifest: IndexEntry): IndexEntry {
    const { os, architecture, variant } = this.#read(this.#read(manifest).config);
    const configPlatform = { os: os ?? "", architecture: architecture ?? "", ...(variant && { variant }) };
    const { mediaType, digest, size, platform = configPlatform } = manifest;
    return { mediaType, digest, size, platform };
  }

  #addIndex(manifests: readonly IndexEntry[]): Descriptor {
    const text = JSON.stringify({ schemaVersion: 2, mediaType: indexType, manifests });
    const sum = hash("sha256", text);
    this.newFiles.set(`blobs/sha256/${sum}`, text);
    return { mediaType: indexType, digest: `sha256:${sum}`, size: Buffer.byteLength(text) };
  }

  #read(blob: unknown): Document {
    const text = isDescriptor(blob) && this.#documents.get(blob.digest);
    return (text && tryParseJson(documentSchema, text)) || {};
  }
}

/** Whether the entry is an attestation or a signature of another entry. */
export function isAttachment({ platform, annotations }: IndexEntry): boolean {
  return platform?.os === "unknown" || annotations?.["io.containerd.manifest.subject"] !== undefined;
}

function platformName({ platform }: IndexEntry): string {
  return [platform?.os, platform?.architecture, platform?.variant].join("/");
}
