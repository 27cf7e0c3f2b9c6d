/**
 * Stores the keys of a worker or witness, whose certificate a control-plane node issues. From the first change on,
 * `pki/issued.json` holds them, so that they change atomically. The PEM files are then copies, for other programs.
 */
import * as v from "valibot";
import { tryParseJson } from "#lib/base/validate.ts";
import { readIfExists, removeDurably, writeFileAtomicSync } from "#lib/host/files.ts";
import type { TlsCredentials } from "#lib/tls/credentials.ts";
import { corruptFileError, mustRead, pkiPath } from "./files.ts";
import { initialPosition, positionSchema } from "./phases.ts";

export const issuedRoleSchema = v.picklist(["worker", "witness"]);
export type IssuedRole = v.InferOutput<typeof issuedRoleSchema>;

/** A former public key of the node, and its signature of the key that replaced it. */
export const formerKeySchema = v.object({ publicKey: v.string(), signature: v.string() });

const issuedKeysSchema = v.object({
  tls: v.object({ ca: v.string(), cert: v.string(), key: v.string() }),
  /** Only this CA and its successors may change these keys. */
  newestCa: v.string(),
  /** See `servedCrossCertificates`. */
  crossCertificates: v.string(),
  position: positionSchema,
  /** The last position whose work the node has completed. */
  installed: positionSchema,
  /** Newest first. */
  formerKeys: v.array(formerKeySchema),
  /** False from a change of the key until the cluster has bound the node's name to it. */
  isRegistered: v.boolean(),
});
export type IssuedKeys = v.InferOutput<typeof issuedKeysSchema>;

const stateFile = "issued.json";
const pemFiles = {
  worker: { ca: "ca.crt", key: "agent.key", cert: "agent.crt" },
  witness: { ca: "peer-ca.crt", key: "peer.key", cert: "peer.crt" },
} as const;

/** Throws FatalError when a file is missing or corrupt. */
export function readIssuedKeys(dataDir: string, role: IssuedRole): IssuedKeys {
  const path = pkiPath(dataDir, stateFile);
  const text = readIfExists(path);
  const keys = text === undefined ? readJoinedKeys(dataDir, role) : tryParseJson(issuedKeysSchema, text);
  if (keys === undefined) throw corruptFileError(path);
  return keys;
}

/** The caller then updates the copies with `writeIssuedPemFiles`. */
export function writeIssuedKeys(dataDir: string, keys: IssuedKeys): void {
  writeFileAtomicSync(pkiPath(dataDir, stateFile), JSON.stringify(keys));
}

export function writeJoinedKeys(dataDir: string, role: IssuedRole, tls: TlsCredentials): void {
  removeDurably(pkiPath(dataDir, stateFile));
  writeIssuedPemFiles(dataDir, role, tls);
}

/** Writes only the files that differ. */
export function writeIssuedPemFiles(dataDir: string, role: IssuedRole, tls: TlsCredentials): void {
  for (const part of ["ca", "key", "cert"] as const) {
    const path = pkiPath(dataDir, pemFiles[role][part]);
    if (readIfExists(path) !== tls[part]) writeFileAtomicSync(path, tls[part]);
  }
}

/** A node that joined after a rotation learns its generation at its first check-in. */
function readJoinedKeys(dataDir: string, role: IssuedRole): IssuedKeys {
  const read = (part: keyof TlsCredentials): string => mustRead(pkiPath(dataDir, pemFiles[role][part]));
  const tls = { ca: read("ca"), cert: read("cert"), key: read("key") };
  return {
    tls,
    newestCa: tls.ca,
    crossCertificates: "",
    position: initialPosition,
    installed: initialPosition,
    formerKeys: [],
    isRegistered: true,
  };
}
