/** Plans a migration, and checks the plan against the nodes of both clusters. It only reads, and is all of a dry run. */
import { formatVolumeSize, volumeSize } from "#storage/local/plan/placement.ts";
import { isNodeReady } from "#control-plane/controllers/nodes/node-conditions.ts";
import { readIdentity } from "#cluster/state/identity.ts";
import { formatMebibytes } from "#lib/async/progress.ts";
import { errorMessage, FatalError, toError } from "#lib/base/errors.ts";
import { planProbes } from "#migration/compare/probes.ts";
import type { Probe } from "#migration/compare/observation.ts";
import { freeSpaceAt, isVacant, measureBytes } from "#migration/data/directories.ts";
import type { ImageTransfer } from "#migration/data/image-plan.ts";
import { k3sRegistriesFile } from "#migration/hosts/distributions.ts";
import { executeOn, findProgram, HostError, hostOf } from "#migration/hosts/host.ts";
import type { Host } from "#migration/hosts/host.ts";
import { readCluster } from "#migration/objects/read-cluster.ts";
import { findBlockers } from "#migration/pause/pause-plan.ts";
import { Inventory, nameOf } from "#migration/plan/inventory.ts";
import type { MigrationPlan, VolumeTransfer } from "#migration/plan/plan.ts";
import { planMigration } from "#migration/plan/planner.ts";
import { formatPlan, section, summarize } from "#migration/plan/report.ts";
import type { ClusterSnapshot } from "#migration/plan/snapshot.ts";
import { copyDataAnnotation, isWithin } from "#migration/plan/volumes.ts";
import { fullImageName } from "#node/kubelet/plan/image-policy.ts";
import type { Node } from "#kube/kinds/resources.ts";
import { requireAbleToClosePorts } from "./comparison.ts";
import { surveyImages } from "./images.ts";
import { MigrationError, planInputsOf, withTarget } from "./migration.ts";
import type { Migration } from "./migration.ts";
import { checkThisMachine } from "./same-machine.ts";
import { describeImported, surveySettings } from "./settings.ts";
import { copyOf } from "./volumes.ts";
import type { Hosts } from "./volumes.ts";

export interface Survey {
  plan: MigrationPlan;
  hosts: Hosts;
  images: ImageTransfer[];
  /** The source's node from which settings and behavior are read. */
  server: Host | undefined;
  /** Empty once the source has been observed. */
  probes: Probe[];
  /** Describes the distribution's settings that the new node gets. */
  imported: string[];
  /** What prevents the migration, apart from the plan's conflicts. */
  blockers: Error[];
}

export async function surveyClusters(migration: Migration, source: ClusterSnapshot): Promise<Survey> {
  const { state } = migration;
  const target = state.isSameMachine ? undefined : await withTarget(migration, readCluster);
  if (target) requireAbleToClosePorts(migration, readIdentity(migration.dataDir)?.settings.serviceProxy);
  const hosts: Hosts = {
    source: (name) => hostIn(migration, source, name),
    target: (name) => (target ? hostIn(migration, target, name) : { name }),
  };
  const sourceHosts = nodesOf(source)
    .filter(isNodeReady)
    .map((node) => hosts.source(nameOf(node)));
  const server = sourceHosts.find(({ name }) => isServer(source, name)) ?? sourceHosts[0];
  const lostSettings = state.phase === "copy" ? await surveySettings(state, nodesOf(source), server) : [];
  const inputs = { ...planInputsOf(migration), source, target };
  const blockers = (state.phase === "copy" ? findBlockers(source) : []).map(
    (text): Error => new MigrationError(text),
  );
  const block = (error: unknown): undefined => void blockers.push(toError(error));
  const { volumes } = planMigration(inputs);
  const involved = volumes
    .flatMap(({ sourceNode, targetNode }) => [
      sourceNode ? hosts.source(sourceNode) : [],
      hosts.target(targetNode),
    ])
    .flat();
  await Promise.all(
    new Map(involved.map((host) => [host.ssh?.address, host]))
      .values()
      .map((host) => requireRsync(host).catch(block)),
  );
  const usedBytes: Record<string, number> = {};
  for (const each of blockers.length === 0 ? volumes : [])
    usedBytes[each.volume] =
      copyOf(state, each)?.usedBytes ?? (await checkVolume(each, volumes, hosts).catch(block)) ?? 0;
  const plan = planMigration({ ...inputs, usedBytes });
  if (plan.lostProtections.length > 0 && !state.options.acceptLostProtections)
    block(
      new MigrationError(
        `Trivet would not enforce the protections of ${summarize(plan.lostProtections)}: replace them, or add --accept-lost-protections`,
      ),
    );
  await requireCapacity(migration, plan).catch(block);
  plan.problems.push(...lostSettings);
  const images = (await surveyImages(migration, source, plan, sourceHosts).catch(block)) ?? [];
  if (state.isSameMachine) await checkThisMachine(migration, plan).catch(block);
  else if (state.distribution === "k3s" && sourceHosts[0]) await reportRegistries(plan, sourceHosts[0]);
  const scope = { isSameMachine: state.isSameMachine, checksRoutes: !state.options.skipRouteChecks };
  const probes = state.phase === "copy" ? planProbes(source, plan, scope) : [];
  return { plan, hosts, images, server, probes, imported: describeImported(state), blockers };
}

/** The exceptions to the rule that the source's data stays as it is. */
export function formatIrreversible(isSameMachine: boolean): string[] {
  return section("An abort does not undo this", [
    "- Stopping the source's pods erases their emptyDir and generic ephemeral volumes.",
    "- NFS, CSI and other network volumes are not copied: Trivet's pods write to the original data.",
    ...(isSameMachine
      ? [
          `- They also write to the original data of hostPath mounts without a PVC, of PVs of a device or a single file, of hand-written volumes, and of volumes with ${copyDataAnnotation}=false.`,
        ]
      : []),
  ]);
}

export function formatSurvey(
  { plan, images, probes, imported, blockers }: Survey,
  isVerbose: boolean,
): string[] {
  const sizes = new Map(plan.images.map(({ image, sizeBytes }) => [fullImageName(image), sizeBytes]));
  const imageBytes = images.reduce((sum, { name }) => sum + (sizes.get(name) ?? 0), 0);
  return [
    ...formatPlan(plan, isVerbose),
    ...section("Settings from the source, unless Trivet's configuration has its own", imported),
    ...section(
      `Images to copy${imageBytes > 0 ? ` (at least ${formatMebibytes(imageBytes)} before unpacking)` : ""}`,
      images.map(
        ({ name, node, isSourceOnly }) => `${name} from ${node}${isSourceOnly ? "" : " (saves a pull)"}`,
      ),
    ),
    ...section("HEAD requests that compare the two clusters (--skip-route-checks turns them off)", [
      ...new Set(probes.flatMap((each) => (each.kind === "route" ? each.url : []))),
    ]),
    ...section(
      "Must be fixed first",
      blockers.map(({ message }) => `- ${message}`),
    ),
  ];
}

export function nodesOf({ objects }: ClusterSnapshot): Node[] {
  return new Inventory(objects.filter(({ kind }) => kind === "Node")).list<Node>("Node");
}

function isServer(cluster: ClusterSnapshot, name: string): boolean {
  const { labels = {} } = nodesOf(cluster).find((each) => nameOf(each) === name)?.metadata ?? {};
  return Object.keys(labels).some((key) => /\/(control-plane|microk8s-controlplane)$/.test(key));
}

function hostIn({ state }: Migration, cluster: ClusterSnapshot, name: string): Host {
  // After a reboot, this machine may have another address than the snapshot shows.
  if (state.isSameMachine) return { name };
  const node = nodesOf(cluster).find((each) => nameOf(each) === name);
  if (node === undefined) throw new MigrationError(`node ${name} no longer exists`);
  return hostOf(node, state.options);
}

/** On this machine, rsync is installed when it is needed. */
async function requireRsync(host: Host): Promise<void> {
  if (host.ssh === undefined) return;
  const path = await findProgram(host, "rsync").catch((cause: unknown) => {
    const remedy =
      "Root on this machine must be able to log in without a prompt, as root or as a user with sudo: see --ssh-user and --ssh-key";
    throw new HostError(`${errorMessage(cause).replace(/\.$/, "")}. ${remedy}`, { cause });
  });
  if (path === undefined)
    throw new HostError(`rsync is not installed on node ${host.name}: install the package rsync there`);
}

/** Returns the size of the volume's data. */
async function checkVolume(
  transfer: VolumeTransfer,
  all: readonly VolumeTransfer[],
  hosts: Hosts,
): Promise<number> {
  const { volume, sourceNode, targetNode, path } = transfer;
  const refusal = (text: string): Error =>
    new MigrationError(
      `cannot copy volume ${volume}: ${text}, or skip its data with "kubectl annotate pv ${volume} ${copyDataAnnotation}=false" on the source`,
    );
  if (sourceNode === undefined) throw refusal("several nodes could hold its data. Give it a nodeAffinity");
  if (!path.startsWith("/")) throw refusal("its path is not absolute. Replace it");
  const from = { host: hosts.source(sourceNode), path };
  const usedBytes = await measureBytes(from);
  if (usedBytes === undefined)
    throw refusal(`${path} is not a directory on node ${sourceNode}. Mount or create it`);
  if (!transfer.keepsPath) return usedBytes;
  const to = { host: hosts.target(targetNode), path };
  const rival = all.find(
    (each) =>
      each !== transfer &&
      each.keepsPath &&
      each.targetNode === targetNode &&
      (isWithin(path, each.path) || isWithin(each.path, path)),
  );
  if (rival)
    throw refusal(
      `volume ${rival.volume} also needs ${path} on node ${targetNode}. Separate them with --node`,
    );
  if (!(await isVacant(to, from)))
    throw refusal(`${path} already exists on node ${targetNode}. Move it away`);
  const { bytes: freeBytes } = await freeSpaceAt(to);
  if (freeBytes < usedBytes)
    throw noSpace(`${path} on node ${targetNode}`, freeBytes, usedBytes, "mount a disk there");
  return usedBytes;
}

async function requireCapacity({ state, storage, placement }: Migration, plan: MigrationPlan): Promise<void> {
  const missing = plan.volumes.filter((each) => !each.keepsPath && copyOf(state, each) === undefined);
  for (const [node, volumes] of Map.groupBy(missing, ({ targetNode }) => targetNode)) {
    const neededBytes = volumes.reduce((sum, each) => sum + each.capacityBytes, 0);
    const freeBytes = await storage.capacityBytes(node, placement);
    if (freeBytes < neededBytes)
      throw noSpace(
        `node ${node}`,
        freeBytes,
        neededBytes,
        "add --volume-parameter directory=PATH or overcommit=FACTOR",
      );
  }
}

function noSpace(place: string, freeBytes: number, neededBytes: number, remedy: string): FatalError {
  const [free, needed] = [freeBytes, neededBytes].map((bytes) =>
    formatVolumeSize(bytes && volumeSize(bytes, undefined)),
  );
  return new FatalError(
    "diskFull",
    `${place} has space for ${free}, but the volumes need ${needed}: free some space, or ${remedy}`,
  );
}

async function reportRegistries(plan: MigrationPlan, host: Host): Promise<void> {
  // The survey of the images has reported an unreachable node.
  const result = await executeOn(host, ["test", "-s", k3sRegistriesFile]).catch(() => undefined);
  if (result?.exitCode === 0)
    plan.problems.push({
      objects: [],
      cause: `The mirrors and logins in ${k3sRegistriesFile} are not copied to other machines.`,
      remedy:
        'Copy the file and its certificates to each node, and run "trivet up --registries-file FILE" there.',
    });
}
