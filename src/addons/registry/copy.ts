/**
 * Replicates images from the built-in registry's primary node, which accepts pushes, to its read-only standby. The copy
 * goes through both registries' APIs, which verify every digest. The standby deletes only images that it has seen
 * disappear from the same store on the primary. A primary that returns with an empty disk, or that took over with a
 * partial copy, therefore cannot wipe the standby.
 */
import { existsSync } from "node:fs";
import { readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import { writeFileAtomic } from "#lib/host/files.ts";
import { parseJson } from "#lib/base/validate.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { RegistryClient } from "./registry-client.ts";
import { referencesIn } from "./garbage.ts";
import { linkName, tagName } from "./layout.ts";
import type { Link } from "./layout.ts";
import { requireFreeSpace } from "./free-space.ts";
import type { ImageStore, Inventory } from "./store.ts";
import { inventorySchema } from "./store.ts";

const lastInventoryFile = "primary.json";

/** `desired` is the primary's inventory. After a failure, the next call resumes at the blob that failed. */
export async function copyImages(
  primary: RegistryClient,
  desired: Inventory,
  store: ImageStore,
): Promise<void> {
  try {
    await addMissing(primary, desired, store);
  } finally {
    // Delete even after a failure, because that may free the disk space that the copy needs.
    await removeDropped(desired, store);
  }
}

/**
 * Deletes the saved inventory of the previous primary, which no longer applies once this node has become the primary.
 */
export function forgetPrimary(dir: string): Promise<void> {
  return rm(join(dir, lastInventoryFile), { force: true });
}

/** False on a standby that has just taken the role, or has lost its disk. */
export function hasCopied(dir: string): boolean {
  return existsSync(join(dir, lastInventoryFile));
}

async function addMissing(primary: RegistryClient, desired: Inventory, store: ImageStore): Promise<void> {
  const localInventory = await store.inventory();
  const manifests = new Set(desired.manifests.map(linkName));
  const done = new Set(localInventory.manifests.map(linkName));

  async function copyManifest(link: Link, reference: string): Promise<void> {
    const manifest = await primary.manifest(link);
    if (manifest === undefined) return;
    let hasAllBlobs = true;
    for (const digest of referencesIn(manifest.bytes.toString()).parts) {
      const part = { repository: link.repository, digest };
      if (manifests.has(linkName(part))) await copyOnce(part);
      else if (!(await copyBlob(primary, part, store))) hasAllBlobs = false;
    }
    const request = { headers: { "content-type": manifest.mediaType }, body: manifest.bytes };
    try {
      (await store.api.sendOrThrow("PUT", `/v2/${link.repository}/manifests/${reference}`, request)).resume();
    } catch (error) {
      // An image with a deleted blob must not block the other images.
      if (hasAllBlobs || !(error instanceof StatusError && error.code === 400)) throw error;
    }
  }

  async function copyOnce(link: Link): Promise<void> {
    if (done.has(linkName(link))) return;
    done.add(linkName(link));
    await copyManifest(link, link.digest);
  }

  const tagged = new Map(localInventory.tags.map((each) => [tagName(each), each.digest]));
  for (const each of desired.tags)
    if (tagged.get(tagName(each)) !== each.digest) {
      await copyManifest(each, each.tag);
      done.add(linkName(each));
    }
  for (const each of desired.manifests) await copyOnce(each);
}

/** Returns false if the primary does not have the blob. */
async function copyBlob(
  primary: RegistryClient,
  { repository, digest }: Link,
  store: ImageStore,
): Promise<boolean> {
  const blobs = `/v2/${repository}/blobs`;
  if ((await store.api.find("HEAD", `${blobs}/${digest}`))?.resume()) return true;
  const body = await primary.find("GET", `${blobs}/${digest}`);
  if (body === undefined) return false;
  let upload: string | undefined;
  try {
    requireFreeSpace(store.dir, Number(body.headers["content-length"] ?? 0));
    upload = (await store.api.sendOrThrow("POST", `${blobs}/uploads/`)).resume().headers.location;
    (await store.api.sendOrThrow("PUT", `${upload}&digest=${digest}`, { body })).resume();
    return true;
  } catch (error) {
    body.destroy();
    if (upload !== undefined) (await store.api.send("DELETE", upload)).resume();
    throw error;
  }
}

async function removeDropped(desired: Inventory, store: ImageStore): Promise<void> {
  const file = join(store.dir, lastInventoryFile);
  const lastInventory = existsSync(file) ? parseJson(inventorySchema, await readFile(file), file) : undefined;
  const dropped = namesIn(lastInventory?.storeId === desired.storeId ? lastInventory : desired).difference(
    namesIn(desired),
  );
  if (dropped.size > 0) {
    await store.untag((each) => dropped.has(tagName(each)) || dropped.has(linkName(each)));
    await store.collect((each) => !dropped.has(linkName(each)));
  }
  await writeFileAtomic(file, JSON.stringify(desired), { mode: 0o644 });
}

function namesIn({ tags, manifests }: Inventory): Set<string> {
  return new Set([...tags.map(tagName), ...manifests.map(linkName)]);
}
