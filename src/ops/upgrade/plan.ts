/**
 * Decides whether an upgrade may start, and in which order the nodes are upgraded. The plan is a pure function of what
 * the nodes run now, not of recorded progress, so repeating the command resumes an interrupted upgrade.
 */
import { capabilityOfRelease, explainTooOld, isTooOld } from "#lib/base/old-releases.ts";
import { kubernetesMin } from "#lib/base/version.ts";
import { compareVersions, minorOf } from "#release/versions.ts";
import { quorumRisk } from "./health.ts";
import type { Health } from "./health.ts";
import type { Findings, NodeFacts, Target } from "./steps.ts";

export interface UpgradeInputs {
  version: string;
  nodes: { facts: NodeFacts; target: Target }[];
  /** An error message for each node that could not be inspected. */
  absent: string[];
  health: Health;
  /** The version of the API servers, or undefined if none is reachable. */
  kubernetesVersion: string | undefined;
  removedApis: RemovedApi[];
}

export interface RemovedApi {
  /** GROUP/VERSION/RESOURCE, as listed in a release manifest. */
  api: string;
  /** The objects that would become inaccessible, or whose field managers would fail. */
  users: string[];
  /** The number of requests since the API servers started, excluding lists and watches, which controllers send. */
  requests: number;
}

export interface Plan extends Findings {
  /** The nodes to upgrade, in order. */
  moves: NodeFacts[];
  /** Problems that make the upgrade impossible. */
  errors: string[];
}

/** The disk space that is reserved for the datastore. */
const reserveBytes = 128 * 2 ** 20;
const maxUsersShown = 5;

export function planUpgrade(inputs: UpgradeInputs): Plan {
  const { version, health, removedApis } = inputs;
  const outdated = inputs.nodes.filter(({ facts }) => facts.version !== version);
  const moves = sortForUpgrade(
    outdated.map(({ facts }) => facts),
    health,
  );
  const errors = outdated.map(
    ({ facts, target }) =>
      checkAge(facts, version) ?? checkCompatibility(facts, target) ?? checkVersionSkew(inputs, target),
  );
  const risks = [
    ...inputs.absent,
    ...inputs.nodes.map(({ facts }) => readinessProblem(facts)),
    ...(moves.length === 0 ? [] : inputs.nodes.map(({ facts }) => rotationRisk(facts))),
    ...moves.map(({ name }) => quorumRisk(health, name)),
    ...(moves.length === 0 ? [] : [checkMixedReleases(inputs)]),
    ...removedApis.filter(({ users }) => users.length > 0).map((each) => describeRemovedApi(version, each)),
  ];
  const notes = [
    ...removedApis.filter(({ users }) => users.length === 0).map((each) => describeRemovedApi(version, each)),
    ...moves.flatMap((node) => notesFor(node, inputs)),
  ];
  return { moves, errors: distinct(errors), risks: distinct(risks), notes: distinct(notes) };
}

/**
 * Non-voters go first, so that the release is tested on the nodes that matter least to the datastore. The leader
 * follows the other voters, so that leadership moves only once. Workers go last, because a kubelet must not be newer
 * than the API server.
 */
export function sortForUpgrade<T extends Pick<NodeFacts, "name" | "role">>(
  nodes: readonly T[],
  { leader, members }: Health,
): T[] {
  function rank({ name, role }: T): number {
    if (role === "worker") return 3;
    if (name === leader) return 2;
    return members.some((each) => each.name === name && each.role === "voter") ? 1 : 0;
  }
  return nodes.toSorted((a, b) => rank(a) - rank(b) || a.name.localeCompare(b.name, "en", { numeric: true }));
}

/** Returns one line, which is all that is shown of a failed step. */
export function describeRisks(risks: readonly string[]): string {
  return `${risks.join("; ")}; fix that, or use --force`;
}

export function readinessProblem({ name, notReadyReason }: NodeFacts): string | undefined {
  return notReadyReason === undefined ? undefined : `${name} is not Ready: ${notReadyReason}`;
}

/** This can be forced, because a stuck rotation may need a newer release. */
export function rotationRisk({ keys }: NodeFacts): string | undefined {
  return keys?.isRotating
    ? 'the cluster is rotating its keys: "trivet rotate-keys --dry-run" shows whether it has finished'
    : undefined;
}

function checkAge(node: NodeFacts, version: string): string | undefined {
  if (isTooOld(node.version)) return explainTooOld(node.name, node.version);
  const isEarlier = capabilityOfRelease(version) < capabilityOfRelease(node.version);
  if (!isTooOld(version) && !(isEarlier && node.isMigrated)) return undefined;
  return `${version} cannot run on the data of ${node.version}: to return to ${version}, restore a backup that was taken with that version`;
}

function checkCompatibility(node: NodeFacts, { manifest, package: file }: Target): string | undefined {
  const { name, storedFormat } = node;
  const { version, formats, architecture = "all", glibcMin = "0", nodeVersion } = manifest;
  if (storedFormat !== undefined && storedFormat > formats.max)
    return `${version} reads the datastore up to format ${formats.max}, and ${name} has stored format ${storedFormat}: to return to ${version}, restore a backup that was taken with that version`;
  if (storedFormat !== undefined && storedFormat < formats.min)
    return `${version} reads the datastore from format ${formats.min} on, and ${name} has stored format ${storedFormat}: upgrade to an intermediate release first`;
  if (node.installed.kind === "image" && node.installed.version !== version)
    return `${name} runs from a container image: recreate its container from the image of ${version}, with the same volume`;
  if (file === undefined) {
    if (node.installed.version !== version)
      return `${name} has ${node.installed.version} installed: install ${version} there too, or specify its package ("trivet upgrade FILE --cluster")`;
  } else if (architecture !== "all" && architecture !== node.architecture)
    return `${file.file} is for ${architecture}, and ${name} is an ${node.architecture} machine: use the package for ${node.architecture}`;
  else if (compareVersions(node.glibc, glibcMin) < 0)
    return `${version} needs glibc ${glibcMin} or later, and ${name} has ${node.glibc}: upgrade its operating system first`;
  else if (manifest.kind === "npm" && nodeVersion !== node.nodeVersion)
    return `${version} runs on Node ${nodeVersion}, which is missing on ${name} and not included in the npm package: use the archive, or run "npm install -g ${file.file}" and then "trivet upgrade"`;
  // The package file is stored next to the unpacked release until it is installed.
  const neededBytes = reserveBytes + (node.staged.includes(version) ? 0 : 1.5 * (file?.unpackedBytes ?? 0));
  if (node.freeBytes >= neededBytes) return undefined;
  return `the disk of ${name} has ${mebibytes(node.freeBytes)} free, and the upgrade needs ${mebibytes(neededBytes)}: free up space and try again`;
}

/**
 * Checks the Kubernetes version skew. The newer of the two releases defines how old the other may be. As upstream, a
 * kubelet must not be newer than the API server.
 */
function checkVersionSkew(
  { kubernetesVersion, nodes }: UpgradeInputs,
  { manifest }: Target,
): string | undefined {
  if (kubernetesVersion === undefined) return undefined;
  const [from, to] = [minorOf(kubernetesVersion), minorOf(manifest.kubernetesVersion)];
  const versions = `${manifest.version} is Kubernetes 1.${to}, and the cluster is 1.${from}`;
  const oldest = minorOf(to > from ? manifest.kubernetesMin : kubernetesMin);
  if (Math.min(from, to) < oldest) return `${versions}: switch to an intermediate release first`;
  const onlyWorkers = nodes.every(({ facts }) => facts.role === "worker");
  return to > from && onlyWorkers ? `${versions}: upgrade the control-plane nodes first` : undefined;
}

function checkMixedReleases({ health, nodes, version }: UpgradeInputs): string | undefined {
  const all = [...health.nodes, ...nodes.map(({ facts }) => facts)];
  const others = distinct(all.map((each) => each.version)).filter((each) => each !== version);
  if (others.length < 2) return undefined;
  return `the cluster runs ${others.toSorted(compareVersions).join(" and ")}: bring all nodes to one of them before ${version}`;
}

function describeRemovedApi(version: string, { api, users, requests }: RemovedApi): string {
  const use = users.length === 0 ? "no object uses" : `is used by ${abbreviate(users)}`;
  return `${version} removes ${api}, which ${use}${requests > 0 ? `; requests since the API servers started: ${requests}` : ""}`;
}

function abbreviate(users: readonly string[]): string {
  const more = users.length > maxUsersShown ? ` and ${users.length - maxUsersShown} more` : "";
  return `${users.slice(0, maxUsersShown).join(", ")}${more}`;
}

function notesFor({ name, version, canRollBack }: NodeFacts, inputs: UpgradeInputs): string[] {
  const voters = inputs.health.members.filter(({ role }) => role === "voter");
  const isNeededForQuorum = voters.length < 3 && voters.some((each) => each.name === name);
  const notes: string[] = [];
  if (compareVersions(inputs.version, version) < 0) notes.push(`this is a downgrade from ${version}`);
  if (!canRollBack)
    notes.push(`${name} cannot roll back automatically: the files of ${version} have been replaced`);
  if (isNeededForQuorum)
    notes.push(
      `the API is unavailable while ${name} restarts, since there are fewer than three voters; pods keep running`,
    );
  return notes;
}

function distinct(texts: (string | undefined)[]): string[] {
  return [...new Set(texts)].filter((each) => each !== undefined);
}

function mebibytes(bytes: number): string {
  return `${Math.round(bytes / 2 ** 20)} MiB`;
}
