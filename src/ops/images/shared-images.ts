/**
 * The CLI side of image sharing, in which nodes copy imported images from each other without a registry. A cluster-wide
 * catalog lists the shared images. A proposal is an image that a worker imported under a name that is in use, and needs
 * approval. Requests go through the local kubelet, so they also work on a worker.
 */
import { existsSync } from "node:fs";
import { json } from "node:stream/consumers";
import { setTimeout } from "node:timers/promises";
import * as v from "valibot";
import { digestsInArchive } from "#node/kubelet/images/archive-file.ts";
import { LocalImages } from "#node/kubelet/image-sharing/local-images.ts";
import { stageImage } from "#node/kubelet/image-sharing/staging.ts";
import { requestKubelet } from "#node/kubelet/image-sharing/blob-transfer.ts";
import { errorMessage } from "#lib/base/errors.ts";
import {
  beingCopied,
  catalogueSchema,
  imageDistributionSchema,
  notReported,
} from "#kube/contracts/shared-images.ts";
import type { Catalogue, ImageDistribution, ImportedImage } from "#kube/contracts/shared-images.ts";
import { callManagement } from "#ops/admin-client/management-client.ts";
import { requireNode } from "#ops/admin-client/node-access.ts";
import { readCredentials } from "#cluster/pki/pki.ts";
import { nodePaths, imageSharingPaths } from "#cluster/state/paths.ts";
import { validate } from "#lib/base/validate.ts";
import type { Schema } from "#lib/base/validate.ts";

export type ShareOutcome = { name: string } & (
  | { kind: "shared"; spread: ImageDistribution }
  | { kind: "proposed"; digest: string }
  | { kind: "deferred" }
  | { kind: "refused"; reason: string }
);

export interface ImageOverview {
  images: ImageDistribution[];
  proposals: ImportedImage[];
}

const stateSchema = v.object({
  isDisabled: v.boolean(),
  catalogue: v.optional(catalogueSchema),
  refusals: v.record(v.string(), v.string()),
});
type State = v.InferOutput<typeof stateSchema>;
const distributionSchema = v.object({
  spreads: v.array(imageDistributionSchema),
  readyNodes: v.array(v.string()),
});

const disabledMessage = 'image sharing is disabled: run "trivet enable image-sharing"';
const requestTimeoutMs = 14_000;
/** How long an import waits for the Ready nodes to report their copies. Copying continues afterwards. */
const copyTimeoutMs = 60_000;

/**
 * Shares images from containerd, and waits for other nodes to copy them. `archive` is the file that they were just
 * imported from.
 */
export async function shareImages(
  dataDir: string,
  names: readonly string[],
  archive?: string,
): Promise<ShareOutcome[]> {
  if ((await readSharingState(dataDir))?.isDisabled) {
    await notifyKubelet(dataDir);
    return names.map((name) => ({ name, kind: "refused", reason: disabledMessage }));
  }
  const location = imageSharingPaths(nodePaths(dataDir), requireNode(dataDir).name);
  let digests: Promise<Set<string>> | undefined;
  const archiveDigests = async () =>
    archive === undefined ? new Set<string>() : (digests ??= digestsInArchive(archive));
  const staged: (ImportedImage | ShareOutcome)[] = [];
  for (const name of names)
    staged.push(
      await stageImage(location, name, archiveDigests).catch((error: unknown): ShareOutcome => ({
        name,
        kind: "refused",
        reason: errorMessage(error),
      })),
    );
  const state = await notifyKubelet(dataDir);
  const startedMs = performance.now();
  const outcomes: ShareOutcome[] = [];
  for (const each of staged)
    outcomes.push("kind" in each ? each : await waitForOutcome(dataDir, each, state, startedMs));
  return outcomes;
}

export async function imageOverview(dataDir: string): Promise<ImageOverview> {
  const { proposals } = await requireCatalog(dataDir);
  return { images: (await callKubelet(dataDir, "GET", "spread", distributionSchema)).spreads, proposals };
}

export async function approveImage(dataDir: string, name: string, digest: string): Promise<void> {
  if (requireNode(dataDir).role === "worker")
    throw new Error("images must be approved on a control-plane node");
  await requireCatalog(dataDir);
  await callManagement(dataDir, "POST", "images/approve", { name, digest });
}

/** Removes the image from all nodes. Returns false if it is not shared. */
export async function removeShared(dataDir: string, name: string): Promise<boolean> {
  const dir = nodePaths(dataDir).sharedImages;
  const catalogue = (await readSharingState(dataDir))?.catalogue;
  const isWorker = requireNode(dataDir).role === "worker";
  const localRecords = existsSync(dir) ? new LocalImages(dir).all() : [];
  // If the cluster's catalog is unavailable, use the node's local records.
  const known = localRecords
    .filter(({ stage }) => (catalogue ? stage === "offered" : stage !== "retired"))
    .map(({ image }) => image);
  if (catalogue) known.push(...catalogue.images, ...(isWorker ? [] : catalogue.proposals));
  if (!known.some((each) => each.name === name)) return false;
  if (isWorker) throw new Error(`${name} is shared by all nodes: remove it on a control-plane node`);
  await callManagement(dataDir, "POST", "images/remove", { name });
  return true;
}

/** Notifies the kubelet that containerd's images changed. Returns undefined if it is down; it rescans at startup. */
export function notifyKubelet(dataDir: string): Promise<State | undefined> {
  return callKubelet(dataDir, "POST", "changed", stateSchema).catch(() => undefined);
}

async function waitForOutcome(
  dataDir: string,
  { id, name, root }: ImportedImage,
  state: State | undefined,
  startedMs: number,
): Promise<ShareOutcome> {
  const reason = state?.refusals[id];
  if (reason !== undefined) return { name, kind: "refused", reason };
  if (state?.catalogue?.proposals.some((each) => each.id === id))
    return { name, kind: "proposed", digest: root.digest };
  const isSameImage = (image: ImportedImage) => image.name === name && image.root.digest === root.digest;
  if (!state?.catalogue?.images.some(isSameImage)) return { name, kind: "deferred" };
  for (;;) {
    const cluster = await callKubelet(dataDir, "GET", "spread", distributionSchema).catch(() => undefined);
    const waitedMs = performance.now() - startedMs;
    if (cluster) {
      const spread = cluster.spreads.find(({ image }) => isSameImage(image));
      if (!spread)
        return { name, kind: "refused", reason: "it was imported again or removed in the meantime" };
      const isCopying = spread.missing.some(
        (each) => cluster.readyNodes.includes(each.node) && [beingCopied, notReported].includes(each.reason),
      );
      if (!isCopying || waitedMs >= copyTimeoutMs) return { name, kind: "shared", spread };
    } else if (waitedMs >= copyTimeoutMs) return { name, kind: "deferred" };
    await setTimeout(50 + waitedMs / 10);
  }
}

async function requireCatalog(dataDir: string): Promise<Catalogue> {
  requireNode(dataDir);
  const state = await readSharingState(dataDir);
  if (state?.isDisabled) throw new Error(disabledMessage);
  if (!state?.catalogue) throw new Error('the node or the cluster is not responding: see "trivet status"');
  return state.catalogue;
}

function readSharingState(dataDir: string): Promise<State | undefined> {
  return callKubelet(dataDir, "GET", "state", stateSchema).catch(() => undefined);
}

async function callKubelet<T>(dataDir: string, method: string, route: string, schema: Schema<T>): Promise<T> {
  const { name, ports } = requireNode(dataDir);
  const self = { name, address: "127.0.0.1", port: ports.agent };
  const credentials = readCredentials(dataDir, "agent");
  const response = await requestKubelet(
    self,
    credentials,
    method,
    `/images/${route}`,
    AbortSignal.timeout(requestTimeoutMs),
  );
  return validate(schema, await json(response), "the kubelet's response");
}
