/**
 * Completes `restore --new-keys` at the node's first start, before the API port opens. The new CAs already reject every old
 * certificate. This revokes the credentials that the restored datastore would still accept, or exchange for new ones.
 */
import { readFileSync } from "node:fs";
import type { Backend, Operation } from "#lib/backend/backend.ts";
import { prefixEnd } from "#lib/backend/key-range.ts";
import { removeDurably } from "#lib/host/files.ts";
import { registryObject } from "#kube/contracts/registry.ts";
import { retireJoinTokens } from "#cluster/membership/retired-tokens.ts";
import { machinePrefix } from "#cluster/pki/machines.ts";
import { credentialPrefix, reclaimNodeName, revokeNode } from "#cluster/pki/node-credentials.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { revocationMarkPath } from "./restore-mark.ts";
import { isRemoved, nodeNames, nodePrefix } from "./revival.ts";

/** Trivet's other records are deleted, so that a new kind of credential cannot be forgotten here. */
const keptPrefixes = [
  credentialPrefix,
  machinePrefix,
  "/trivet/address-claims",
  "/trivet/api-names",
  "/trivet/encryption/keyring",
  "/trivet/migrations",
  "/trivet/node-taints/",
  "/trivet/retired-shared-tokens",
  // This record is empty by then. Without it, a machine with a revoked token is told to keep trying.
  "/trivet/shared-tokens",
];
/** The new CA would sign a request that was already approved. */
const deletedObjects = [
  "/registry/certificatesigningrequests/",
  "/registry/podcertificaterequests/",
  "/registry/secrets/kube-system/bootstrap-token-",
];
/** The add-on creates new passwords. */
const registryPasswordsKey = `/registry/secrets/${registryObject.namespace}/${registryObject.name}`;

/** Can be repeated after a crash. Nodes that were not removed keep their Node objects, and so their labels. */
export async function revokeRestoredAccess(
  dataDir: string,
  backend: Backend,
  self: Pick<NodeIdentity, "name" | "epoch"> & { certificate: string },
  nowMs: number,
): Promise<void> {
  const isOther = (name: string): boolean => name !== "" && name !== self.name;
  const removedNodes = readFileSync(revocationMarkPath(dataDir), "utf8").split("\n").filter(isOther);
  await reclaimNodeName(backend, self, self.certificate, nowMs);
  await retireJoinTokens(backend);
  const records = new Map<string, Uint8Array>();
  for (const key of ["/trivet/", nodePrefix, ...deletedObjects])
    for (const kv of (await backend.range({ key, end: prefixEnd(key) })).kvs) records.set(kv.key, kv.value);
  for (const name of new Set([...nodeNames(records), ...removedNodes]))
    if (isOther(name) && !isRemoved(records, name)) await revokeNode(backend, name, nowMs);
  const deletions = [
    ...records.keys().filter((key) => ![...keptPrefixes, nodePrefix].some((each) => key.startsWith(each))),
    ...removedNodes.map((name) => nodePrefix + name),
    registryPasswordsKey,
  ].map((key): Operation => ({ type: "delete", key }));
  await backend.transact({ compare: [], success: deletions, failure: [] });
  removeDurably(revocationMarkPath(dataDir));
}
