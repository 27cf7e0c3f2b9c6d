/** Stops a node that cannot trust or write its data directory, before it changes anything there. */
import { X509Certificate } from "node:crypto";
import { chmodSync, statSync } from "node:fs";
import { isValidPem, pkiPath } from "#cluster/pki/files.ts";
import { identityPath } from "#cluster/state/identity.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { readLastMembership } from "#cluster/state/last-membership.ts";
import { FatalError, hasCode } from "#lib/base/errors.ts";
import { readIfExists } from "#lib/host/files.ts";

export function requireUsableDataDirectory(dataDir: string, identity: NodeIdentity): void {
  const problem = readOnlyProblem(dataDir);
  // Unlike after "badDataDir", the supervisor keeps starting the node.
  if (problem !== undefined) throw new FatalError("corrupt", problem);
  const name = readLastMembership(dataDir)?.member.name;
  // The node would issue itself the other member's certificates, and take that member's place.
  if (name !== undefined && name !== identity.name && isCertifiedAs(dataDir, name))
    throw new FatalError(
      "badDataDir",
      `${identityPath(dataDir)} belongs to ${identity.name}, but the other files belong to ${name}; ` +
        'restore it, or run "trivet reset --yes --keep-volumes" and join again',
    );
}

/** Returns the cause and the remedy if the file system has turned read-only. */
export function readOnlyProblem(dataDir: string): string | undefined {
  try {
    // After an error, ext4 rejects changes, but may still be listed as writable.
    chmodSync(dataDir, statSync(dataDir).mode);
  } catch (error) {
    if (hasCode(error, "EROFS"))
      return `the file system of ${dataDir} is read-only: check "dmesg" for disk errors, then repair and remount it`;
  }
  return undefined;
}

function isCertifiedAs(dataDir: string, name: string): boolean {
  const path = pkiPath(dataDir, "peer.crt");
  const certificate = readIfExists(path) ?? "";
  return (
    isValidPem(path, certificate) && new X509Certificate(certificate).toLegacyObject().subject.CN === name
  );
}
