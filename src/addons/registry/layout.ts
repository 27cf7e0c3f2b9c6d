/**
 * Parses a listing of the image registry's files into tags, manifests and blobs. The layout is that of CNCF
 * Distribution's filesystem driver, and is the same in 2.x and 3.
 */
import type { RegistryTag } from "#kube/contracts/registry.ts";

/** A repository's link to a manifest or blob. */
export interface Link {
  repository: string;
  digest: string;
}

/** `path` is the directory to remove in order to delete the item. */
type Stored<T> = T & { path: string };

export interface StoreContents {
  tags: Stored<RegistryTag>[];
  manifests: Stored<Link & { pushedMs: number }>[];
  layers: Stored<Link>[];
  blobs: Stored<{ digest: string; sizeBytes: number }>[];
  uploads: Stored<{ repository: string; id: string; sizeBytes: number }>[];
}

export const storeName = "store";
const root = `${storeName}/docker/registry/v2`;
/** Exists from the first push on. */
export const repositoriesPath = `${root}/repositories`;
// No component of a repository name starts with an underscore.
const inRepository = `${repositoriesPath}/(?<repository>[^_/][^/]*(?:/[^_/][^/]*)*)`;
const digestPath = String.raw`(?<algorithm>sha\d+)/(?:\w\w/)?(?<hex>\w+)`;
const sizeAndTime = String.raw` (?<size>\d+) (?<seconds>[\d.]+)`;

/** `listing` has a line "PATH SIZE SECONDS" for each file, and a line "PATH:CONTENT" for each tag link. */
export function parseListing(listing: string): StoreContents {
  const lines = listing.split("\n");
  function find(directory: string, file: string) {
    const pattern = new RegExp(`^(?<path>${directory})/${file}$`);
    return lines
      .map((line) => pattern.exec(line)?.groups)
      .filter((groups) => groups !== undefined)
      .map(({ path = "", repository = "", tag = "", id = "", algorithm, hex, size, seconds }) => {
        const numbers = { sizeBytes: Number(size), pushedMs: Number(seconds) * 1000 };
        return { path, repository, tag, id, digest: `${algorithm}:${hex}`, ...numbers };
      });
  }
  return {
    tags: find(
      `${inRepository}/_manifests/tags/(?<tag>[^/]+)`,
      String.raw`current/link:(?<algorithm>sha\d+):(?<hex>\w+)`,
    ),
    manifests: find(`${inRepository}/_manifests/revisions/${digestPath}`, `link${sizeAndTime}`),
    layers: find(`${inRepository}/_layers/${digestPath}`, `link${sizeAndTime}`),
    blobs: find(`${root}/blobs/${digestPath}`, `data${sizeAndTime}`),
    uploads: find(`${inRepository}/_uploads/(?<id>[^/]+)`, `data${sizeAndTime}`),
  };
}

/**
 * Returns the directories that make a repository appear in the catalog. Their parent may contain nested repositories.
 */
export function repositoryPaths(repository: string): string[] {
  return ["_manifests", "_layers", "_uploads"].map((each) => `${repositoriesPath}/${repository}/${each}`);
}

export function linkName({ repository, digest }: Link): string {
  return `${repository}@${digest}`;
}

export function tagName({ repository, tag }: RegistryTag): string {
  return `${repository}:${tag}`;
}
