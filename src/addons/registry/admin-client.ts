/**
 * The client behind `trivet registry`: administers the built-in image registry through the local node's management API.
 * The registry's primary is the node that accepts pushes, and its standby holds a read-only copy.
 */
import * as v from "valibot";
import { NotRunningError } from "#lib/base/errors.ts";
import type { Schema } from "#lib/base/validate.ts";
import type { CollectedGarbage, RegistryTag } from "#kube/contracts/registry.ts";
import { queryManagement } from "#ops/admin-client/management-client.ts";
import { requireControlPlane } from "#ops/admin-client/node-access.ts";
import { readStatus } from "#ops/status/node-status.ts";

/** The timeout is long, because a move copies all images. */
const requestTimeoutMs = 6 * 3_600_000;

const accessSchema = v.object({
  primary: v.string(),
  address: v.string(),
  ca: v.string(),
  passwords: v.object({ push: v.string(), pull: v.string() }),
});
const tagSchema = v.object({ repository: v.string(), tag: v.string(), digest: v.string() });
const garbageSchema = v.object({ manifests: v.number(), blobs: v.number(), sizeBytes: v.number() });

/** Returns the registry's address and credentials after the action. */
export function registryAccess(
  dataDir: string,
  action: "access" | "rotate" | "move" | "move?force" = "access",
) {
  return call(accessSchema, dataDir, action);
}

export async function listRegistryTags(dataDir: string): Promise<RegistryTag[]> {
  return (await call(v.object({ tags: v.array(tagSchema) }), dataDir, "inventory")).tags;
}

export async function untagImage(dataDir: string, image: string): Promise<void> {
  if ((await call(v.number(), dataDir, `untag?image=${encodeURIComponent(image)}`)) === 0)
    throw new Error(`the registry has no tag ${image}: see "trivet registry list"`);
}

export function collectRegistryGarbage(dataDir: string, dryRun = false): Promise<CollectedGarbage> {
  return call(garbageSchema, dataDir, dryRun ? "gc?dryRun" : "gc");
}

/** Deletes the images and passwords on all control-plane nodes. */
export async function purgeRegistry(dataDir: string): Promise<void> {
  await call(v.unknown(), dataDir, "purge");
  const unreachable: string[] = [];
  for (const { name, apiAddress } of (await readStatus(dataDir)).highAvailability.members) {
    try {
      if (apiAddress !== "") await call(v.unknown(), dataDir, "purge", [apiAddress]);
    } catch (error) {
      if (!(error instanceof NotRunningError)) throw error;
      unreachable.push(name);
    }
  }
  if (unreachable.length > 0)
    throw new Error(
      `failed to reach ${unreachable.join(", ")}, where images may remain: run "trivet registry purge --yes" again later`,
    );
}

function call<T>(schema: Schema<T>, dataDir: string, action: string, endpoints?: string[]): Promise<T> {
  requireControlPlane(dataDir);
  return queryManagement(
    schema,
    dataDir,
    "POST",
    `registry/${action}`,
    undefined,
    requestTimeoutMs,
    endpoints,
  );
}
