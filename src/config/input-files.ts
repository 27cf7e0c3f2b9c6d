/** Reads config.yaml and the files that it names. They steer root, and may have been saved on another system. */
import { createHash } from "node:crypto";
import { readFileSync, statSync } from "node:fs";
import type { SharedToken } from "#cluster/shared-token.ts";
import { deriveSharedToken } from "#cluster/shared-token.ts";

const sizeBytesMax = 1024 * 1024;

export class MissingFileError extends Error {
  override name = "MissingFileError";
}

/** UTF-8, or UTF-16 with a byte order mark. A pipe is fine. */
export function readInput(path: string): string {
  const stats = statSync(path, { throwIfNoEntry: false });
  if (stats === undefined) throw new MissingFileError(`${path} does not exist`);
  if (path === "/dev/null") return "";
  if (!(stats.isFile() || stats.isFIFO())) throw new Error(`${path} is not a file`);
  if (stats.size > sizeBytesMax) throw new Error(`${path} is larger than 1 MiB: is it the right file?`);
  if ((stats.mode & 0o002) !== 0) throw new Error(`every user may change ${path}: run "chmod o-w ${path}"`);
  const bytes = readFileSync(path);
  const encoding = { fffe: "utf-16le", feff: "utf-16be" }[bytes.toString("hex", 0, 2)] ?? "utf-8";
  return new TextDecoder(encoding).decode(bytes);
}

export function readSecret(path: string, warn: (text: string) => void): string {
  const secret = readInput(path).trim();
  if (secret === "") throw new Error(`${path} is empty`);
  if ((statSync(path).mode & 0o004) !== 0) warn(`every user may read ${path}: run "chmod 600 ${path}"`);
  return secret;
}

export function readToken(path: string, warn: (text: string) => void): SharedToken {
  const text = readSecret(path, warn);
  if (/^\S{16,}$/.test(text)) return deriveSharedToken(text);
  throw new Error(
    `${path} must hold one word of at least 16 random characters: "trivet token generate" prints one`,
  );
}

/** Tells whether content has changed, without keeping it. */
export function digestOf(content: unknown): string {
  return createHash("sha256").update(JSON.stringify(content)).digest("hex");
}
