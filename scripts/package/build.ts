/** What the makers of the three kinds of packages are given, and what they hand back. */
import type { Architecture } from "#release/manifest.ts";

export interface Build {
  /** The checkout. */
  root: string;
  version: string;
  /** The time of every file and document. */
  epochSeconds: number;
  /** Hardly any compression: for tests. */
  quick: boolean;
  /** Downloads, kept between builds. */
  cacheDir: string;
  /** On the file system of the cache; removed after the build. */
  workDir: string;
  /** What is here at the end is published. */
  finishedDir: string;
}

/** One package to be made. */
export interface Target {
  architecture: Architecture;
  /** Empty, and the maker's own. */
  directory: string;
  /** Where the package is written. */
  file: string;
}

/** Another project's work that a package carries. */
export interface Component {
  name: string;
  version: string;
  type: "application" | "library";
  /** An SPDX expression. */
  license: string;
  licenseText: string;
  /** Its package URL, which names no host. */
  purl: string;
  /** Of the file that it came in, in hexadecimal. */
  hash?: { alg: "SHA-256" | "SHA-512"; content: string };
  /** What is linked into it. */
  parts?: Pick<Component, "name" | "version" | "purl">[];
}
