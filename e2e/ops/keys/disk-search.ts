/** Searches files for secrets: as bytes, in hexadecimal, and anywhere in text that is base64-encoded once or twice. */
import { readdirSync } from "node:fs";
import { join, relative } from "node:path";
import { contentOf } from "../../harness/on-disk.ts";

/** A line break of PEM can split one of two adjacent pieces of this size, but not both. */
const pieceBytes = 12;

/** Returns the names of the secrets that are below `directory`, each with the files that contain it. */
export function findSecrets(directory: string, secrets: Record<string, Buffer>): Record<string, string[]> {
  const patterns = Object.entries(secrets).flatMap(([name, secret]) =>
    [secret.subarray(0, pieceBytes), secret.subarray(pieceBytes, 2 * pieceBytes)]
      .flatMap(encodingsOf)
      .map((bytes) => ({ name, bytes })),
  );
  // One pass for each of a thousand patterns would take minutes.
  const byPrefix = Map.groupBy(patterns, ({ bytes }) => bytes.readUIntBE(0, 3));
  const found: Record<string, string[]> = {};
  for (const [file, content] of filesBelow(directory))
    for (let offset = 0; offset + 3 <= content.length; offset++)
      for (const { name, bytes } of byPrefix.get(content.readUIntBE(offset, 3)) ?? [])
        if (bytes.equals(content.subarray(offset, offset + bytes.length))) (found[name] ??= []).push(file);
  return found;
}

/** Returns the files with a private key in PEM, which finds even the keys that the test does not know. */
export function filesWithPrivateKeys(directory: string): string[] {
  const patterns = encodingsOf(Buffer.from(" PRIVATE KEY-----"));
  return [...filesBelow(directory)]
    .filter(([, content]) => patterns.some((each) => content.includes(each)))
    .map(([file]) => file);
}

export function* filesBelow(directory: string): Generator<[file: string, content: Buffer]> {
  for (const entry of readdirSync(directory, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    if (entry.isFile()) yield [relative(directory, path), contentOf(path)];
  }
}

function encodingsOf(bytes: Buffer): Buffer[] {
  const once = [
    Buffer.from(bytes.toString("hex")),
    ...inBase64(bytes, "base64"),
    ...inBase64(bytes, "base64url"),
  ];
  return [bytes, ...once, ...once.flatMap((each) => inBase64(each, "base64"))];
}

/** Returns, for each of the three alignments, the characters that do not depend on the surrounding bytes. */
function inBase64(bytes: Buffer, encoding: "base64" | "base64url"): Buffer[] {
  return [0, 1, 2].map((start) =>
    Buffer.from(bytes.toString(encoding, start, bytes.length - ((bytes.length - start) % 3))),
  );
}
