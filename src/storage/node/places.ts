/** What a class's directory or volume group offers on this node: how much room, and which way of enforcing a size. */
import { stat, statfs } from "node:fs/promises";
import { join } from "node:path";
import { ignoring } from "#files/pinned.ts";
import type { NewVolume, Placement } from "../plan/calls.ts";
import { roomIn } from "../plan/placement.ts";
import type { Backend } from "./backend.ts";
import type { Quotas } from "./directories.ts";
import { whyNoLoopDevices } from "./images.ts";
import { hasLogicalVolume, roomInGroup } from "./logical-volumes.ts";
import type { Shelf, Volume, VolumeRecord } from "./shelf.ts";
import { lackOf } from "./tools.ts";
import type { Tools } from "./tools.ts";

export interface Site {
  shelf: Shelf;
  tools: Tools;
  loadQuotas(): Promise<Quotas>;
  backendOf(volume: Volume): Backend;
}

export type Way = Pick<
  VolumeRecord,
  "enforcement" | "fsType" | "projectId" | "volumeGroup" | "whyUnenforced"
>;

/** Far from the ids that administrators and the kubelet give. */
const firstProject = 0x7400_0000;

/** Rejects where the node lacks the place. */
export async function roomAt(
  site: Site,
  { directory = site.shelf.path, volumeGroup, overcommit }: Omit<Placement, "fsType">,
): Promise<number> {
  if (volumeGroup !== undefined) return roomInGroup(site.tools, volumeGroup);
  const found = await stat(directory).catch(ignoring("ENOENT", "ENOTDIR"));
  if (!found?.isDirectory()) throw new Error(`there is no directory ${directory}`);
  let [promisedBytes, usedBytes] = [0, 0];
  for (const volume of await site.shelf.all()) {
    const isHere = (await stat(volume.directory).catch(ignoring("ENOENT")))?.dev === found.dev;
    // A snapshot never takes more than it has.
    if (!isHere || volume.isSnapshot || volume.enforcement === "lvm") continue;
    promisedBytes += volume.sizeBytes;
    usedBytes += Math.min(
      await site
        .backendOf(volume)
        .usedBytes(volume)
        .catch(() => 0),
      volume.sizeBytes,
    );
  }
  const { bsize, blocks, bavail } = await statfs(directory);
  const isNodeDisk = (await stat(site.shelf.path)).dev === found.dev;
  const space = { totalBytes: blocks * bsize, availableBytes: bavail * bsize, isNodeDisk };
  return roomIn({ ...space, promisedBytes, usedBytes }, overcommit);
}

/** The best that the class allows. A copy is of the same make as its source. Rejects with why there is none. */
export async function chooseWay(
  site: Site,
  { placement, isBlock }: Pick<NewVolume, "placement" | "isBlock">,
  source?: Volume,
): Promise<Way> {
  const { directory = site.shelf.path, volumeGroup, enforcement: wanted } = placement;
  const fsType = isBlock ? undefined : (source?.fsType ?? placement.fsType);
  const noMaker = fsType && lackOf(site.tools, `mkfs.${fsType}`);
  const disk = fsType === undefined ? {} : { fsType };
  if (source !== undefined && source.volumeGroup !== volumeGroup)
    throw new Error(
      `a copy stays in the ${source.volumeGroup ? `volume group ${source.volumeGroup}` : "directories"} of its source: take a class like the source's`,
    );
  if (volumeGroup !== undefined) {
    if (noMaker) throw new Error(noMaker);
    return { enforcement: "lvm", volumeGroup, ...disk };
  }
  const needsImage = isBlock || source?.enforcement === "image";
  const needsDirectory = source !== undefined && !needsImage;
  if (wanted !== undefined && (wanted === "image" ? needsDirectory : needsImage))
    throw new Error(
      `the class has enforcement: ${wanted}, and ${isBlock ? "a block volume" : "a copy of this source"} ${needsImage ? "needs" : "can't be"} an image`,
    );
  if (wanted === "none") return { enforcement: "none" };
  const reasons: string[] = [];
  if (!needsImage && wanted !== "image") {
    const quotas = await site.loadQuotas();
    if (quotas.areEnforced(directory))
      return { enforcement: "quota", projectId: await freeProject(site, quotas, directory) };
    reasons.push(`the file system of ${directory} is not mounted with project quotas`);
  }
  if (!needsDirectory && wanted !== "quota") {
    const why = noMaker || (await whyNoLoopDevices(site.tools));
    if (why === undefined) return { enforcement: "image", ...disk };
    reasons.push(why);
  }
  if (needsImage || wanted !== undefined) throw new Error(reasons.join(", and "));
  return { enforcement: "none", whyUnenforced: reasons.join(", and ") };
}

/** What an earlier node has left on the administrator's disks must not be made anew, and removed when that fails. */
export async function requireUnused(
  { tools }: Site,
  { directory, volumeGroup }: Placement,
  id: string,
): Promise<void> {
  const isThere =
    volumeGroup === undefined
      ? directory !== undefined && (await stat(join(directory, id)).catch(ignoring("ENOENT"))) !== undefined
      : await hasLogicalVolume(tools, volumeGroup, id);
  if (isThere) throw new Error(`${volumeGroup ?? directory}/${id} exists, and this node has not made it`);
}

async function freeProject({ shelf }: Site, quotas: Quotas, directory: string): Promise<number> {
  const taken = new Set((await shelf.all()).map(({ projectId }) => projectId));
  let project = firstProject;
  while (taken.has(project) || !quotas.read(directory, project).isFree) project++;
  return project;
}
