/**
 * Decides under which names an archive's images are imported. containerd stores the names of an OCI archive as they are
 * written, while CRI looks up fully qualified names only, so the archive's table of contents is rewritten. Does no I/O.
 */
import { normalize } from "node:path";
import * as v from "valibot";
import { isDescriptor } from "../image-sharing/manifests.ts";
import { fullImageName, isImageId, isValidImageName, registryOf } from "../plan/image-policy.ts";
import type { ArchiveContents } from "./archive-file.ts";
import { ArchivePlatforms, isAttachment } from "./archive-platforms.ts";
import type { IndexEntry, PlatformOptions } from "./archive-platforms.ts";

export interface ImportOptions extends PlatformOptions {
  /** Replaces the names of the archive's only image. */
  name?: string | readonly string[] | undefined;
}

export interface ImportPlan {
  names: string[];
  warnings: string[];
  /** The files to add to the archive or to replace in it, by path. */
  files: Map<string, string>;
}

/** An entry of docker's manifest.json. */
const dockerImageSchema = v.object({
  Config: v.string(),
  RepoTags: v.nullish(v.array(v.string())),
  Layers: v.nullish(v.array(v.string())),
});
const indexSchema = v.object({ manifests: v.array(v.custom<IndexEntry>(isDescriptor)) });

interface Candidate<Entry> {
  entry: Entry;
  /** All entries of one image have the same identity. */
  identity: string;
  names: string[];
  /** OCI archives may have a tag without a repository in place of a name. */
  tag?: string | undefined;
}

export const imageNameAnnotation = "io.containerd.image.name";
const refNameAnnotation = "org.opencontainers.image.ref.name";

/** Throws if the archive has no image that a pod could refer to, or if a named image is incomplete. */
export function planImport(contents: ArchiveContents, options: ImportOptions): ImportPlan {
  if (contents.files.has("oci-layout")) return planOciImport(contents, options);
  if (!contents.files.has("manifest.json"))
    throw new Error(
      'unrecognized image format: the archive has no manifest, as after "docker export". Use "docker save"',
    );
  const candidates = dockerImagesOf(contents).map((entry) => ({
    entry,
    identity: entry.Config,
    names: entry.RepoTags ?? [],
  }));
  const { named, warnings } = assignNames(candidates, options.name);
  const manifest = [...named].map(([name, entries]) => {
    const { Config, Layers } = entries.at(-1)!;
    return { Config, Layers: Layers ?? [], RepoTags: [name] };
  });
  return {
    names: [...named.keys()],
    warnings,
    files: new Map([["manifest.json", JSON.stringify(manifest)]]),
  };
}

function planOciImport(contents: ArchiveContents, options: ImportOptions): ImportPlan {
  const listed = readJson(contents, "index.json");
  if (!v.is(indexSchema, listed)) throw new Error("index.json is missing or invalid");
  const platforms = new ArchivePlatforms(contents, options);
  const candidates = listed.manifests
    .filter((entry) => !isAttachment(entry))
    .map((entry: IndexEntry): Candidate<IndexEntry> => {
      const { [imageNameAnnotation]: name, [refNameAnnotation]: ref } = entry.annotations ?? {};
      const annotatedName = name || (ref && /[/:@]/.test(ref) ? ref : undefined);
      const names = annotatedName ? [annotatedName] : dockerNamesOf(contents, platforms.configsOf(entry));
      return { entry, identity: entry.digest, names, tag: ref };
    });
  const { named, warnings } = assignNames(candidates, options.name);
  const manifests = [...named].map(([name, sameName]) => {
    const root = platforms.rootOf(sameName);
    if (!root)
      throw new Error(
        `image ${name} is incomplete: for every platform, blobs are missing or corrupt. Save the image again`,
      );
    return { ...root, annotations: { [imageNameAnnotation]: name } };
  });
  const index = JSON.stringify({ schemaVersion: 2, manifests });
  return {
    names: [...named.keys()],
    warnings,
    files: new Map([...platforms.newFiles, ["index.json", index]]),
  };
}

function assignNames<Entry>(
  candidates: readonly Candidate<Entry>[],
  override: ImportOptions["name"],
): { named: Map<string, Entry[]>; warnings: string[] } {
  const images = [...Map.groupBy(candidates, ({ identity }) => identity).values()];
  if (images.length === 0) throw new Error("the archive has no image");
  if (override !== undefined && images.length > 1)
    throw new Error(`--name needs an archive with one image, but this archive has ${images.length}`);
  const named = new Map<string, Entry[]>();
  for (const { entry, names } of candidates)
    for (const name of (override === undefined ? names : [override].flat()).flatMap(qualify))
      named.getOrInsert(name, []).push(entry);
  if (named.size === 0) {
    const { tag } = candidates[0]!;
    throw new Error(
      `the image has no name${tag ? `, only the tag ${JSON.stringify(tag)}` : ""}, so no pod could use it. Add --name NAME:TAG, or save the image by its name`,
    );
  }
  const unnamed = images.filter(
    (group) => override === undefined && group.every(({ names }) => names.length === 0),
  );
  const warnings = [
    ...unnamed.map(
      ([first]) => `skipped image ${JSON.stringify(first!.tag ?? first!.identity)}, which has no name`,
    ),
    ...[...named.keys()]
      .filter((name) => override === undefined && registryOf(name) === "localhost")
      .map(
        (name) =>
          `pods must refer to ${name} with the prefix "localhost/"; --name imports it under another name`,
      ),
  ];
  return { named, warnings };
}

/** A reference with a tag and a digest yields both names. */
function qualify(name: unknown): string[] {
  if (typeof name !== "string" || !isValidImageName(name) || isImageId(name))
    throw new Error(`${JSON.stringify(name)} is not a valid image name: choose another with --name`);
  const tagged = /^(.*:[^/:]+)@/.exec(name)?.[1];
  return (tagged === undefined ? [name] : [tagged, name]).map(fullImageName);
}

/** An archive in both formats may have the repository in manifest.json only. */
function dockerNamesOf(contents: ArchiveContents, configs: readonly string[]): string[] {
  return dockerImagesOf(contents)
    .filter(({ Config }) => configs.includes(contents.files.get(normalize(Config)) ?? ""))
    .flatMap(({ RepoTags }) => RepoTags ?? []);
}

function dockerImagesOf(contents: ArchiveContents): v.InferOutput<typeof dockerImageSchema>[] {
  const images = readJson(contents, "manifest.json") ?? [];
  if (!v.is(v.array(dockerImageSchema), images)) throw new Error("manifest.json is invalid");
  return images;
}

function readJson({ files, documents }: ArchiveContents, path: string): unknown {
  return JSON.parse(documents.get(files.get(path) ?? "") ?? "null");
}
