/** Formats a plan for the terminal. It prints names and settings, never the content of a Secret. */
import { formatVolumeSize, volumeSize } from "#storage/local/plan/placement.ts";
import { unprintable } from "#kube/kinds/metadata.ts";
import { formatCount } from "#ops/undo/plan/step.ts";
import { releaseNamesOf } from "./helm.ts";
import { objectNameOf } from "./inventory.ts";
import type { MigrationPlan, ObjectName, Problem } from "./plan.ts";
import { generatedReason } from "./selection.ts";

const titles = { microk8s: "MicroK8s", k3s: "k3s", kubernetes: "Kubernetes" };
/** Longer lists are summarized by kind, unless the user must act on them. */
const maxListed = 5;

export const conflictRemedy =
  "delete them from Trivet, or add --keep-existing to leave the source's objects behind";

/** `isVerbose` lists every object that is left behind. */
export function formatPlan(plan: MigrationPlan, isVerbose = false): string[] {
  const { source, copies, leftBehind, problems, conflicts } = plan;
  return [
    `Source: ${titles[source.distribution]} ${source.version}`,
    ...section(`Copied (${formatCount(copies.length, "object")})`, copiedLines(plan)),
    ...section("Translated", translatedLines(plan)),
    ...section("Settings for Trivet", settingLines(plan)),
    ...section("Data", dataLines(plan)),
    ...section(
      `Left behind (${formatCount(leftBehind.length, "object")}${isVerbose ? "" : "; --verbose lists each"})`,
      [...Map.groupBy(leftBehind, ({ reason }) => reason)].flatMap(([reason, names]) =>
        isVerbose
          ? [`${reason}:`, ...names.map((each) => `  ${formatName(each)}`)]
          : `${reason}: ${reason === generatedReason ? formatCount(names.length, "object") : summarize(names)}`,
      ),
    ),
    ...section("Will not work, or needs your attention", formatProblems(problems)),
    ...section(`Already in Trivet (${conflictRemedy})`, conflicts.map(formatName)),
  ].map(sanitize);
}

export function formatAttention(problems: readonly Problem[]): string[] {
  return section("Needs your attention", formatProblems(problems));
}

function formatProblems(problems: readonly Problem[]): string[] {
  return problems
    .flatMap(({ cause, objects, remedy }) => [
      `- ${cause}`,
      ...new Set(objects.map((each) => `    ${formatName(each)}`)),
      `  What to do: ${remedy}`,
    ])
    .map(sanitize);
}

export function formatName({ type, namespace, name }: ObjectName): string {
  return sanitize(`${kindOf(type)} ${namespace === undefined ? name : `${namespace}/${name}`}`);
}

export function summarize(names: readonly ObjectName[]): string {
  return names.length > maxListed ? countByKind(names) : names.map(formatName).join(", ");
}

export function section(title: string, lines: readonly string[]): string[] {
  return lines.length === 0 ? [] : ["", `${title}:`, ...lines.map((line) => `  ${line}`)];
}

function copiedLines({ copies }: MigrationPlan): string[] {
  const scopes = Map.groupBy(
    copies.map(({ object }) => objectNameOf(object)),
    ({ namespace }) => (namespace === undefined ? "cluster-wide" : `namespace ${namespace}`),
  );
  return [
    ...[...scopes].map(([scope, names]) => `${scope}: ${countByKind(names)}`).sort(),
    ...labelled("Helm releases", releaseNamesOf(copies)),
  ];
}

function translatedLines({ copies }: MigrationPlan): string[] {
  const notes = copies.flatMap((copy) => copy.notes.map((note) => ({ ...objectNameOf(copy.object), note })));
  return [...Map.groupBy(notes, ({ note }) => note)].map(([note, names]) => `${summarize(names)}: ${note}`);
}

function settingLines({ settings, nodeNames }: MigrationPlan): string[] {
  return [
    ...labelled(
      "nodes",
      Object.entries(nodeNames).map(([from, to]) => `${from} -> ${to}`),
    ),
    ...labelled("add-ons", settings.addons),
    ...labelled("load balancer pool, from MetalLB", settings.loadBalancerPool),
    ...labelled("address of the ingress", settings.ingressAddresses?.split(",") ?? []),
    ...Object.entries(settings.nodeLabels).flatMap(([node, labels]) =>
      labelled(
        `labels of ${node}`,
        Object.entries(labels).map((label) => label.join("=")),
      ),
    ),
  ];
}

function dataLines({ volumes, images }: MigrationPlan): string[] {
  const size = (bytes: number): string => formatVolumeSize(volumeSize(bytes, undefined));
  return [
    ...volumes.map(
      ({ namespace, claim, sourceNode = "unknown node", path, targetNode, usedBytes, capacityBytes }) =>
        `PVC ${namespace}/${claim} (${usedBytes === undefined ? "" : `${size(usedBytes)} of `}${size(capacityBytes)}): ${sourceNode}:${path} -> ${targetNode}`,
    ),
    ...images
      .filter(({ isLocal }) => isLocal)
      .map(
        ({ image, sizeBytes }) => `image ${image}${sizeBytes === undefined ? "" : ` (${size(sizeBytes)})`}`,
      ),
    ...[...Map.groupBy(volumes, ({ targetNode }) => targetNode)].map(
      ([node, placed]) =>
        `space needed for volumes on ${node}: ${size(placed.reduce((sum, each) => sum + each.capacityBytes, 0))}`,
    ),
  ];
}

function labelled(label: string, items: readonly string[]): string[] {
  return items.length === 0 ? [] : [`${label}: ${items.join(", ")}`];
}

function countByKind(names: readonly ObjectName[]): string {
  return [...Map.groupBy(names, ({ type }) => kindOf(type))]
    .map(([kind, { length }]) => `${kind} (${length})`)
    .sort()
    .join(", ");
}

function kindOf(type: string): string {
  return type.split(".")[0]!;
}

/** Names and paths come from the source's users, and could contain terminal escapes. */
export function sanitize(line: string): string {
  return line.replaceAll(unprintable, "\uFFFD");
}
