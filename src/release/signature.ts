/** Verifies a release's OpenPGP signature with gpgv, against keys that are already on the host. */
import { mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { readIfExists } from "#lib/host/files.ts";
import { ProcessError, execute } from "#lib/host/subprocess.ts";
import { ownTree } from "./tree.ts";

/** The public keys in a release tree. Each release brings the keys that may sign its successors. */
export const keysName = "release-keys.asc";
/** The keys that the administrator trusts in addition. */
export const addedKeysPath = `/etc/trivet/${keysName}`;

const armoredKeys = /^-----BEGIN PGP PUBLIC KEY BLOCK-----\s[^]*?^-----END PGP PUBLIC KEY BLOCK-----/gm;

/** Returns a keyring for gpgv, or undefined if this release was built without keys and none were added. */
export function readInstalledKeys(paths = [join(ownTree, keysName), addedKeysPath]): Buffer | undefined {
  const keys = paths.flatMap((path) => {
    const text = readIfExists(path)?.replace(/^\uFEFF/, "");
    if (text === undefined) return [];
    const blocks = text.match(armoredKeys);
    if (blocks === null)
      throw new Error(`${path} has no public key: it must be the output of "gpg --export --armor"`);
    // The headers contain a colon, and the checksum starts with "=".
    return blocks.map((block) => Buffer.from(block.match(/^[\w+/]+=*(?=\s*$)/gm)?.join("") ?? "", "base64"));
  });
  return keys.length === 0 ? undefined : Buffer.concat(keys);
}

/**
 * Resolves if one of the detached signatures is valid. During a change of keys, a release is signed with both the old
 * and the new one. Rejects with a reason that completes "failed to verify FILE: ".
 */
export async function verifySignature(content: Buffer, signature: Buffer, keyring: Buffer): Promise<void> {
  using home = mkdtempDisposableSync(join(tmpdir(), "trivet-gpgv-"));
  for (const [name, bytes] of Object.entries({ content, signature, keyring }))
    writeFileSync(join(home.path, name), bytes);
  const args = ["--homedir=.", "--keyring=./keyring", "--status-fd=1", "signature", "content"];
  const result = await execute("gpgv", args, { cwd: home.path, timeoutMs: 60_000 });
  if (result.failure) throw new ProcessError("gpgv", result);
  // The exit code reports an unknown key as an error, and an expired or revoked one as a success.
  const keysWith = (status: string): string[] =>
    result.stdout.match(new RegExp(`(?<=^\\[GNUPG:\\] (?:${status}) )\\w+`, "gm")) ?? [];
  if (keysWith("BADSIG").length > 0)
    throw new Error("it does not match its signature, so it has been changed");
  if (keysWith("GOODSIG").length > 0 && keysWith("VALIDSIG").length > 0) return;
  const [outdated] = keysWith("EXPKEYSIG|REVKEYSIG");
  const [unknown] = keysWith("NO_PUBKEY");
  if (outdated === undefined && unknown === undefined)
    throw new Error(`its signature is not valid (${result.stderr.trim().split("\n")[0]})`);
  const key = unknown === undefined ? `the expired or revoked key ${outdated}` : `the unknown key ${unknown}`;
  throw new Error(
    `it is signed with ${key}. If the project has announced a new key, append that to ${addedKeysPath}`,
  );
}
