/** Reads and cleans up the CNI state files of this node's pods: address leases and cached results. */
import { readFile, readdir, rm } from "node:fs/promises";
import { isIP } from "node:net";
import { basename, join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import * as v from "valibot";
import { ignoreErrorCodes } from "#lib/base/errors.ts";
import { parseJson, tryParseJson } from "#lib/base/validate.ts";
import { overlay } from "#network/overlay/compile-overlay.ts";

import { networkName } from "./cni-config.ts";
import type { PodPort } from "./compile-sources.ts";

export interface AddressLease {
  ip: string;
  sandboxId: string;
  path: string;
}

const portMappingSchema = v.object({ HostIP: v.exactOptional(v.string()) });
/** `sandbox` is the path of the network namespace, for a device in the pod. */
const interfaceSchema = v.object({
  name: v.string(),
  mac: v.exactOptional(v.string()),
  sandbox: v.exactOptional(v.string()),
});
/** The result that the CNI library caches in order to tear down a pod's network. */
const attachmentSchema = v.object({
  capabilityArgs: v.nullish(v.object({ portMappings: v.nullish(v.array(portMappingSchema)) })),
  result: v.object({
    cniVersion: v.exactOptional(v.string()),
    interfaces: v.nullish(v.array(interfaceSchema)),
    ips: v.nullish(v.array(v.object({ address: v.string() }))),
  }),
});
type Attachment = v.InferOutput<typeof attachmentSchema>;
type End = v.InferOutput<typeof interfaceSchema>;

const ignoreMissing = ignoreErrorCodes("ENOENT");
const resultsDirectory = "/var/lib/cni/results";
const writeGraceMs = 200;

/**
 * host-local keeps one file per address, which starts with the sandbox ID. Only addresses that pass the filter are
 * read.
 */
export async function readLeases(
  dataDir: string,
  shouldInclude = (_ip: string) => true,
): Promise<AddressLease[]> {
  const directory = join(dataDir, networkName);
  const leases: AddressLease[] = [];
  for (const ip of (await readdir(directory).catch(ignoreMissing)) ?? []) {
    if (isIP(ip) === 0 || !shouldInclude(ip)) continue;
    const path = join(directory, ip);
    const sandboxId = (await readFile(path, "utf8").catch(ignoreMissing))?.split(/\s/)[0];
    if (sandboxId) leases.push({ ip, sandboxId, path });
  }
  return leases;
}

/** Returns undefined until the sandbox's network is set up, and for a sandbox on another network. */
export async function readAttachment(
  sandboxId: string,
  results = resultsDirectory,
): Promise<Attachment | undefined> {
  const path = join(results, `${networkName}-${sandboxId}-eth0`);
  const text = await readFile(path, "utf8").catch(ignoreMissing);
  if (text) return parseJson(attachmentSchema, text, path);
  // With a plugin such as Multus in front, the result has the name of that plugin's network.
  const [other] = await pathsIn(results, (name) => name.endsWith(`-${sandboxId}-eth0`));
  return other === undefined ? undefined : readIfOnPodBridge(other);
}

/** Returns the two ends of the pod's veth pair. */
export function endsOf(attachment: Attachment | undefined): Record<"hostEnd" | "podEnd", End | undefined> {
  const ends = attachment?.result.interfaces ?? [];
  return {
    hostEnd: ends.find(({ name, sandbox }) => !sandbox && name !== overlay.bridge),
    podEnd: ends.find(({ sandbox }) => sandbox),
  };
}

/** Returns the ports of the pod bridge by the paths of their results. A result never changes, so `known` ones are not read. */
export async function readPodPorts(known: ReadonlyMap<string, PodPort>): Promise<Map<string, PodPort>> {
  const ports = new Map<string, PodPort>();
  for (const path of await pathsIn(resultsDirectory, isPodResult)) {
    const port = known.get(path) ?? portOf(await readIfOnPodBridge(path));
    if (port !== undefined) ports.set(path, port);
  }
  return ports;
}

function portOf(attachment: Attachment | undefined): PodPort | undefined {
  const { hostEnd, podEnd } = endsOf(attachment);
  const ips = attachment?.result.ips?.map(({ address }) => address.split("/")[0]!) ?? [];
  return hostEnd && podEnd?.mac ? { device: hostEnd.name, mac: podEnd.mac, ips } : undefined;
}

function isPodResult(name: string): boolean {
  return /-[0-9a-f]{64}-eth0$/.test(name);
}

/**
 * Removes the cached results of all Trivet sandboxes on this host. Killed sandboxes leave them behind. Resolves with
 * the paths of their network namespaces in /run/netns.
 */
export async function removeAttachments(results = resultsDirectory): Promise<string[]> {
  const namespaces: string[] = [];
  for (const path of await pathsIn(results, isPodResult)) {
    const sandboxId = path.split("-").at(-2)!;
    const attachment = await readIfOnPodBridge(path);
    if (!attachment && basename(path) !== `${networkName}-${sandboxId}-eth0`) continue;
    for (const { sandbox = "" } of attachment?.result.interfaces ?? [])
      if (/^(\/var)?\/run\/netns\/cni-[\w-]+$/.test(sandbox)) namespaces.push(sandbox);
    for (const each of [join(results, `cni-loopback-${sandboxId}-lo`), path]) await rm(each, { force: true });
  }
  return namespaces;
}

async function readIfOnPodBridge(path: string): Promise<Attachment | undefined> {
  const attachment = tryParseJson(attachmentSchema, (await readFile(path).catch(ignoreMissing)) ?? "");
  return attachment?.result.interfaces?.some(({ name }) => name === overlay.bridge) ? attachment : undefined;
}

/**
 * Neither the CNI library nor host-local flushes its files, so a power cut can leave them without content. An empty result
 * makes every teardown of its sandbox fail, and an empty lease is never released. Resolves with the removed paths.
 */
export async function removeTornFiles(dataDir: string, results = resultsDirectory): Promise<string[]> {
  const torn = await findTornFiles([
    ...(await pathsIn(results, (name) => /-[0-9a-f]{64}-/.test(name))),
    ...(await pathsIn(join(dataDir, networkName), (name) => isIP(name) !== 0)),
  ]);
  // A containerd that has outlived the kubelet may be between creating a file and writing it.
  if (torn.length > 0) await delay(writeGraceMs);
  const stillTorn = await findTornFiles(torn);
  for (const path of stillTorn) await rm(path, { force: true });
  return stillTorn;
}

async function pathsIn(directory: string, shouldInclude: (name: string) => boolean): Promise<string[]> {
  return ((await readdir(directory).catch(ignoreMissing)) ?? [])
    .filter(shouldInclude)
    .map((name) => join(directory, name));
}

/** Depending on the file system, lost content reads as nothing or as zeros. */
async function findTornFiles(paths: readonly string[]): Promise<string[]> {
  const contents = await Promise.all(paths.map((path) => readFile(path).catch(ignoreMissing)));
  return paths.filter((_, index) => contents[index]?.length === 0 || contents[index]?.includes(0));
}
