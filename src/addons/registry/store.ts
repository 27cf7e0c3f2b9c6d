/**
 * Lists and deletes the images that this node's registry server (CNCF Distribution) stores, and tracks when they
 * change, for replication.
 */
import { randomUUID } from "node:crypto";
import { EventEmitter, once } from "node:events";
import { statSync } from "node:fs";
import { join } from "node:path";
import * as v from "valibot";
import type { Clock } from "#lib/base/ports.ts";
import type { CollectedGarbage, RegistryTag } from "#kube/contracts/registry.ts";
import { runAsStoreOwner } from "./distribution.ts";
import { RegistryClient } from "./registry-client.ts";
import { findGarbage, referencesIn } from "./garbage.ts";
import type { RetentionPolicy, References } from "./garbage.ts";
import { linkName, parseListing, storeName } from "./layout.ts";
import type { StoreContents, Link } from "./layout.ts";
import { binaryName } from "./binary.ts";
import { PushLock } from "./push-lock.ts";

const linkFields = { repository: v.string(), digest: v.string() };
export const inventorySchema = v.object({
  /** Changes when the store's directory is recreated. */
  storeId: v.string(),
  version: v.string(),
  tags: v.array(v.object({ ...linkFields, tag: v.string() })),
  manifests: v.array(v.object(linkFields)),
});
export type Inventory = v.InferOutput<typeof inventorySchema>;

const pathsPerCommand = 200;

export class ImageStore {
  readonly dir: string;
  readonly api: RegistryClient;
  readonly pushes: PushLock;
  readonly #changes = new EventEmitter();
  readonly #epoch = randomUUID();
  #changeCount = 0;

  constructor(dir: string, socketPath: string, clock: Clock) {
    this.dir = dir;
    this.api = new RegistryClient(binaryName, { socketPath });
    this.pushes = new PushLock(clock);
  }

  /** An opaque value that changes whenever a tag or manifest changes. */
  get version(): string {
    return `${this.#epoch}.${this.#changeCount}`;
  }

  get changes(): number {
    return this.#changeCount;
  }

  /** Returns the number of changes in a version, or undefined if the version is from before the server's start. */
  changesIn(version: string): number | undefined {
    const [epoch, count] = version.split(".");
    return epoch === this.#epoch ? Number(count) : undefined;
  }

  markChanged(): void {
    this.#changeCount++;
    this.#changes.emit("change");
  }

  /** Waits until the version differs from `known` or the timeout expires, and returns the current version. */
  async versionAfter(known: string, timeoutMs: number): Promise<string> {
    if (known === this.version)
      await Promise.allSettled([once(this.#changes, "change", { signal: AbortSignal.timeout(timeoutMs) })]);
    return this.version;
  }

  /** The returned contents are at least as recent as the returned version. */
  async inventory(): Promise<Inventory> {
    const { version } = this;
    const { ino, birthtimeMs } = statSync(join(this.dir, storeName));
    const { tags, manifests } = await this.#contents();
    return {
      storeId: `${ino}-${birthtimeMs}`,
      version,
      tags: tags.map(({ repository, tag, digest }) => ({ repository, tag, digest })),
      manifests: manifests.map(({ repository, digest }) => ({ repository, digest })),
    };
  }

  async references(link: Link): Promise<References | undefined> {
    const manifest = await this.api.manifest(link);
    return manifest && referencesIn(manifest.bytes.toString());
  }

  /**
   * Removes the matching tags and returns their count. Unlike a deletion through the API, this keeps the image's other
   * tags.
   */
  untag(matches: (tag: RegistryTag) => boolean): Promise<number> {
    return this.pushes.runExclusive(async () => {
      const tags = (await this.#contents()).tags.filter(matches);
      await this.#remove(tags.map((each) => each.path));
      return tags.length;
    });
  }

  /** Restarts the retention period of each manifest that is tagged or used, as if it were pushed now. */
  async renew(isUsed: (digest: string) => boolean, nowMs: number): Promise<void> {
    const { tags, manifests } = await this.#contents();
    const tagged = new Set(tags.map(linkName));
    const links = manifests.flatMap((each) =>
      tagged.has(linkName(each)) || isUsed(each.digest) ? `${each.path}/link` : [],
    );
    await this.#runOnPaths(["touch", "-c", "-d", `@${Math.floor(nowMs / 1000)}`], links);
  }

  /** Collects garbage while pulls continue. Deletes nothing if a manifest cannot be read. */
  collect(keep: RetentionPolicy["manifest"], isDryRun = false): Promise<CollectedGarbage> {
    return this.pushes.runExclusive(async () => {
      const contents = await this.#contents();
      const references = new Map<string, References>();
      for (const each of contents.manifests) {
        const found = references.get(each.digest) ?? (await this.references(each));
        if (found) references.set(each.digest, found);
      }
      const pinned = this.pushes.pinned();
      const { paths, ...collected } = findGarbage(contents, references, { manifest: keep, pinned });
      if (!isDryRun) await this.#remove(paths);
      return collected;
    });
  }

  async #contents(): Promise<StoreContents> {
    const find = (...args: string[]) =>
      runAsStoreOwner(this.dir, "find", `${storeName}/`, "-ignore_readdir_race", "-type", "f", ...args);
    const tags = await find("-path", "*/current/link", "!", "-empty", "-exec", "grep", "-H", "", "{}", "+");
    return parseListing(tags + (await find("-printf", String.raw`%p %s %T@\n`)));
  }

  async #runOnPaths(command: readonly string[], paths: readonly string[]): Promise<void> {
    for (let start = 0; start < paths.length; start += pathsPerCommand)
      await runAsStoreOwner(this.dir, ...command, "--", ...paths.slice(start, start + pathsPerCommand));
  }

  async #remove(paths: readonly string[]): Promise<void> {
    try {
      await this.#runOnPaths(["rm", "-rf"], paths);
    } finally {
      if (paths.length > 0) this.markChanged();
    }
  }
}
