/** Reads and writes the PEM files under `DATA/pki`. */
import { createPrivateKey, X509Certificate } from "node:crypto";
import { join } from "node:path";
import { FatalError } from "#lib/base/errors.ts";
import { readIfExists } from "#lib/host/files.ts";
import type { KeyAndCertificate } from "./signing.ts";

/** Advice for a missing or corrupt key file. */
const recoveryAdvice =
  'restore the keys from a backup ("trivet restore FILE --keys-only --yes"), or, if the cluster has other nodes, ' +
  'run "trivet reset --yes --keep-volumes" and join again';

export function pkiPath(dataDir: string, file: string): string {
  return join(dataDir, "pki", file);
}

export function readKeyPair(dataDir: string, name: string): KeyAndCertificate {
  return {
    key: mustRead(pkiPath(dataDir, `${name}.key`)),
    certificate: mustRead(pkiPath(dataDir, `${name}.crt`)),
  };
}

export function mustRead(path: string): string {
  const text = readIfExists(path);
  if (text !== undefined) return text;
  throw new FatalError("badDataDir", `${path} is missing; ${recoveryAdvice}`);
}

export function requireValidFiles(dataDir: string, files: readonly string[]): void {
  for (const path of files.map((file) => pkiPath(dataDir, file)))
    if (!isValidPem(path, mustRead(path))) throw corruptFileError(path);
}

export function isValidPem(path: string, text: string): boolean {
  try {
    if (path.endsWith(".key")) createPrivateKey(text);
    else new X509Certificate(text);
    return true;
  } catch {
    return false;
  }
}

export function corruptFileError(path: string): FatalError {
  return new FatalError("badDataDir", `${path} is corrupt; ${recoveryAdvice}`);
}
