/** Reads a release's SHA256SUMS from a directory or a server, and decides whether its signature is acceptable. */
import { existsSync, readFileSync } from "node:fs";
import { buffer } from "node:stream/consumers";
import { errorMessage } from "#lib/base/errors.ts";
import { findExecutable } from "#lib/host/paths.ts";
import { installPackages } from "#ops/service/preflight.ts";
import { DownloadError, httpGet, withoutCredentials } from "#release/http-get.ts";
import { verifySignature } from "#release/signature.ts";

export interface Trust {
  /** The installed public keys. Without any, no signature can be verified. */
  keys: Buffer | undefined;
  /** Whether a download without a signature is refused. A local directory never needs one. */
  requiresSignature: boolean;
}

export interface Checksums {
  /** By file name. */
  sums: Map<string, string>;
  /** Set if a signature could not be checked. */
  warning?: string;
}

export const sumsName = "SHA256SUMS";
const sizeBytesMax = 2 ** 20;

export function isUrl(location: string): boolean {
  return location.includes("://");
}

/** Returns undefined if the location has no SHA256SUMS. A signature that is present must be valid. */
export async function readChecksums(location: string, trust: Trust): Promise<Checksums | undefined> {
  const path = `${location}/${sumsName}`;
  const displayPath = withoutCredentials(path);
  const content = await readIfPresent(path);
  if (content === undefined) return undefined;
  const sums = parseSums(content.toString());
  const unverified = (reason: string): Checksums =>
    isUrl(location) ? { sums, warning: `the release's signature is not verified: ${reason}` } : { sums };
  if (trust.keys === undefined) return unverified("this build of Trivet has no release key");
  const signature = await readIfPresent(`${path}.asc`).catch((error: unknown) => {
    // An object store that forbids listing answers 403 for a missing file.
    if (trust.requiresSignature || !(error instanceof DownloadError)) throw error;
    return undefined;
  });
  if (signature === undefined && trust.requiresSignature && isUrl(location))
    throw new Error(
      `failed to verify ${displayPath}: there is no ${sumsName}.asc beside it. Copy the release's signature there, or pass --allow-unsigned`,
    );
  if (signature === undefined) return unverified(`failed to download ${displayPath}.asc`);
  if (findExecutable("gpgv") === undefined) {
    // An upgrade from local files must work offline.
    if (!isUrl(location))
      return { sums, warning: "the release's signature is not verified: gpgv is not installed" };
    await installPackages(["gpgv"]);
  }
  await verifySignature(content, signature, trust.keys).catch((cause: unknown) => {
    throw new Error(`failed to verify ${displayPath}: ${errorMessage(cause)}`, { cause });
  });
  return { sums };
}

async function readIfPresent(path: string): Promise<Buffer | undefined> {
  if (!isUrl(path)) return existsSync(path) ? readFileSync(path) : undefined;
  return buffer(httpGet(path, { sizeBytesMax })).catch((error: unknown) => {
    if (error instanceof DownloadError && error.isNotFound) return undefined;
    throw error;
  });
}

/** Reads the output of `sha256sum`, with or without `--tag`. */
function parseSums(text: string): Map<string, string> {
  const lines = text
    .replaceAll(/^SHA256 ?\((.+)\) ?= (\w+)$/gm, "$2  $1")
    .matchAll(/^\uFEFF?([\da-f]{64}) [ *](?:\.\/)?(.+)$/gim);
  return new Map(lines.map(([, sum = "", name = ""]) => [name, sum.toLowerCase()]));
}
