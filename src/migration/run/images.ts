/** Copies images from the containerd of the source's nodes, without a registry. */
import { createHash } from "node:crypto";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { nodePaths } from "#cluster/state/paths.ts";
import { errorMessage, hasCode } from "#lib/base/errors.ts";
import { writeFileAtomic } from "#lib/host/files.ts";
import { parseNodeImages, planImages } from "#migration/data/image-plan.ts";
import type { ImageTransfer, NodeImage } from "#migration/data/image-plan.ts";
import { installationOf } from "#migration/hosts/distributions.ts";
import { HostError, runOn, streamFrom } from "#migration/hosts/host.ts";
import type { Host } from "#migration/hosts/host.ts";
import type { MigrationPlan } from "#migration/plan/plan.ts";
import type { ClusterSnapshot } from "#migration/plan/snapshot.ts";
import { imageRoots } from "#node/kubelet/images/ctr.ts";
import { fullImageName } from "#node/kubelet/plan/image-policy.ts";
import { importArchive, shareLocalImages } from "#ops/images/images.ts";
import { formatCount } from "#ops/undo/plan/step.ts";
import { MigrationError, step } from "./migration.ts";
import type { Migration } from "./migration.ts";
import { migrationPaths, saveState } from "./state.ts";
import type { ImageCopy } from "./state.ts";

type Report = (text: string) => void;

/** Returns the images that remain to be copied, and adds what it could not find to the plan's problems. */
export async function surveyImages(
  migration: Migration,
  source: ClusterSnapshot,
  plan: MigrationPlan,
  hosts: readonly Host[],
): Promise<ImageTransfer[]> {
  const { state, dataDir } = migration;
  const found = (await Promise.all(hosts.map((host) => listImages(migration, plan, host)))).flat();
  const present = state.isSameMachine ? undefined : await imageRoots(nodePaths(dataDir).containerdSocket);
  for (const name of plan.images.filter(({ isLocal }) => isLocal).map(({ image }) => fullImageName(image)))
    if (!present?.has(name) && !found.some((each) => each.name === name))
      plan.problems.push({
        objects: [],
        cause: `The image ${name} was not found on the source's nodes.`,
        remedy: 'Run "trivet images import".',
      });
  return planImages(source, plan.images, found).filter(({ name, digest, isRequired }) => {
    const own = state.images.find((each) => each.name === name);
    if (own !== undefined) return own.digest !== digest;
    const existing = present?.get(name)?.digest;
    if (isRequired && (existing ?? digest) !== digest && !state.options.keepExisting)
      throw new MigrationError(
        `another image named ${name} already exists in Trivet: run "trivet images remove ${name}", or add --keep-existing`,
      );
    return existing === undefined;
  });
}

/** On the same machine, the archives wait on disk for `importImages`. */
export async function copyImages(
  migration: Migration,
  images: readonly ImageTransfer[],
  hostOf: (node: string) => Host,
): Promise<void> {
  const { state, dataDir } = migration;
  if (!state.isSameMachine) await importImages(migration);
  if (images.length === 0) return;
  await step(migration, "copying images", async ({ onProgress }) => {
    for (const { node, name, digest, isSourceOnly, isRequired } of images) {
      onProgress(name);
      const copy: ImageCopy = { name, digest, isSourceOnly, isRequired };
      const fetch = ctrCommand(migration, "content", "fetch", name).join(" ");
      const remedy = `If containerd has discarded its layers, import it again on node ${node}, or run "${fetch}" there`;
      await attempt(copy, remedy, onProgress, async () => {
        const file = join(
          migrationPaths(dataDir).images,
          `${createHash("sha256").update(name).digest("hex")}.tar`,
        );
        await writeFileAtomic(
          file,
          streamFrom(hostOf(node), ctrCommand(migration, "images", "export", "-", name)),
        );
        copy.file = file;
      });
      state.images = [...state.images.filter((each) => each.name !== name), copy];
      saveState(migration);
      if (!state.isSameMachine) await importImage(migration, copy, onProgress);
    }
    return formatCount(images.length, "image");
  });
}

export async function importImages(migration: Migration): Promise<void> {
  const pending = migration.state.images.filter(({ file }) => file !== undefined);
  if (pending.length === 0) return;
  await step(migration, "importing images", async ({ onProgress }) => {
    for (const copy of pending) await importImage(migration, copy, onProgress);
    return formatCount(pending.length, "image");
  });
}

async function importImage(migration: Migration, copy: ImageCopy, report: Report): Promise<void> {
  const { file } = copy;
  if (file === undefined) return;
  await attempt(copy, "Check the free space, and run the same command again", report, async () => {
    const names = await importArchive(migration.dataDir, file, { name: undefined, warn: report });
    for (const outcome of copy.isSourceOnly ? await shareLocalImages(migration.dataDir, names, file) : [])
      if (outcome.kind === "refused") report(`${outcome.name} is only on this node: ${outcome.reason}`);
  });
  delete copy.file;
  saveState(migration);
  rmSync(file, { force: true });
}

/** containerd cannot export a pulled image whose layers it has discarded. Only a required image fails the migration. */
async function attempt(
  { name, isRequired }: ImageCopy,
  remedy: string,
  report: Report,
  work: () => Promise<void>,
): Promise<void> {
  try {
    await work();
  } catch (cause) {
    if (hasCode(cause, "ENOSPC")) throw cause;
    if (isRequired)
      throw new MigrationError(`failed to copy image ${name}: ${errorMessage(cause)}. ${remedy}`, { cause });
    report(`skipped ${name}: ${errorMessage(cause)}`);
  }
}

async function listImages(migration: Migration, plan: MigrationPlan, host: Host): Promise<NodeImage[]> {
  const list = (noun: string) =>
    runOn(host, ctrCommand(migration, noun, "list"), { timeoutMs: migration.timeoutMs });
  try {
    return parseNodeImages(host.name, ...(await Promise.all([list("images"), list("content")])));
  } catch (error) {
    if (!(error instanceof HostError)) throw error;
    plan.problems.push({
      objects: [{ type: "Node", namespace: undefined, name: host.name }],
      cause: `The images of this node are not copied: ${error.message}`,
      remedy:
        'If some of them are in no registry, fix the access to the node, or use "trivet images import".',
    });
    return [];
  }
}

function ctrCommand({ state }: Migration, ...args: string[]): string[] {
  return [...(installationOf(state.distribution)?.ctr ?? ["ctr"]), "--namespace", "k8s.io", ...args];
}
