/** The input and output types of the package builders. */
import type { Architecture } from "#release/manifest.ts";

export interface Build {
  /** The root of the checkout. */
  root: string;
  version: string;
  architectures: readonly Architecture[];
  /** The timestamp of every file and document. */
  epochSeconds: number;
  /** The address of the repository on a forge, from which the release's locations are derived. A local build has none. */
  repository: string | undefined;
  /** The armored public keys that verify later releases. */
  keys: string | undefined;
  /** Uses minimal compression, for tests. */
  quick: boolean;
  /** Holds downloads between builds. */
  cacheDir: string;
  /** A temporary directory on the cache's file system. It is removed after the build. */
  workDir: string;
  /** The files in this directory are published at the end of the build. */
  finishedDir: string;
}

/** One package to build. */
export interface Target {
  architecture: Architecture;
  /** An empty staging directory for this package. */
  directory: string;
  /** The output path. */
  file: string;
}

/** Third-party software that a package bundles. */
export interface Component {
  name: string;
  version: string;
  type: "application" | "library";
  /** An SPDX expression. */
  license: string;
  licenseText: string;
  /** The package URL (purl). It contains no host name. */
  purl: string;
  /** The hexadecimal digest of the downloaded file. */
  hash?: { alg: "SHA-256" | "SHA-512"; content: string };
  /** The libraries that are statically linked into the component. */
  parts?: Pick<Component, "name" | "version" | "purl">[];
  /** The Debian source package. */
  source?: { suite: string; name: string; version: string };
}
