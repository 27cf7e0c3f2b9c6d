/**
 * Recognizes the documented differences that change what follows, so that the rest of a scenario cannot be compared.
 * A rule checks the cause and the effect, so that it does not excuse another difference in the same step.
 */
import { getPath } from "../replay/json.ts";
import type { Outcome } from "./outcome.ts";
import type { Action, Scenario } from "./scenario.ts";
import { signatureOf } from "./verdict.ts";
import type { Difference } from "./verdict.ts";

interface Departure extends Difference {
  actions: Action[];
  earlier: Action[];
  /** `missing` and `unexpected`. */
  lines: string[];
  /** Trivet's lines in this step, and in the earlier ones, in which it agrees with upstream. */
  own: string[];
  history: string[];
  /** The lines of each of upstream's runs in this step. */
  runs: string[][];
}

const rules: Record<string, (departure: Departure) => boolean> = {
  "a run that an edited schedule has missed starts immediately": ({ actions, unexpected }) =>
    has(actions, "body.spec.schedule") && some(unexpected, /^created Job\//),

  "a budget is updated when a workload is scaled or deleted": ({ actions, missing, unexpected }) =>
    (has(actions, "body.spec.replicas") || targets(actions, "delete", workloads).length > 0) &&
    missing.length === 0 &&
    all(unexpected, /^. PodDisruptionBudget\/\S+ status/),

  "a slice that an earlier Service has orphaned is replaced": ({ actions, earlier, missing, unexpected }) =>
    actions.some((action) => getPath(action, "create.kind") === "Service") &&
    earlier.some((action) => getPath(action, "propagationPolicy") === "Orphan") &&
    missing.length === 0 &&
    all(unexpected, /^(\+|created) EndpointSlice\//),

  "Progressing describes the new ReplicaSet": ({ actions, missing, unexpected }) =>
    editsTemplateAndReplicas(actions) &&
    missing.length === 0 &&
    all(unexpected, /^. Deployment\/\S+ status.conditions.Progressing /),

  "a Deployment shrinks a ReplicaSet before it has counted the new pods": ({ actions, lines, missing }) =>
    has(targets(actions, "patch", /^ReplicaSet#/), "body.spec.replicas") &&
    some(missing, /^\+ .*"ReplicaSetUpdated"/) &&
    all(lines, /^. Deployment\/\S+ status.conditions.Progressing /),

  "a paused Deployment keeps its only ReplicaSet": ({ actions, missing, unexpected }) =>
    has(actions, "body.spec.paused") &&
    some(missing, /^removed ReplicaSet\//) &&
    some(unexpected, /^\+ ReplicaSet\/\S+ spec.replicas = [1-9]/) &&
    !some(missing, /^created /),

  "an unavailable old pod stays": ({ actions, earlier, missing, unexpected }) => {
    const counts =
      /^. (Deployment|ReplicaSet)\/\S+ (spec.replicas|status.(r|(fullyLabeled|terminating|unavailable)R)eplicas) /;
    const deletions = missing.filter((line) => !counts.test(line));
    return (
      editsTemplateAndReplicas(actions) &&
      has(earlier, "body.spec.template") &&
      all(unexpected, counts) &&
      deletions.length > 0 &&
      all(deletions, /^\+ Pod\/\S+ metadata.deletion/)
    );
  },

  // The sizes and all other counts agree, so the additional pods are terminating.
  "a ReplicaSet creates pods for a size that it has only briefly": ({
    actions,
    lines,
    missing,
    unexpected,
  }) =>
    has(targets(actions, "patch", /^(Deployment\/|ReplicaSet#)/), "body.spec.replicas") &&
    some(missing, /^created Pod\//) !== some(unexpected, /^created Pod\//) &&
    some(lines, /^. Deployment\/\S+ status.terminatingReplicas /) &&
    all(lines, /^(created|\+) Pod\/|^. \S+ status.terminatingReplicas /),

  "an unscheduled pod that a finalizer keeps fails sooner": ({ own, history, lines, unexpected }) =>
    some([...history, ...own], /^\+ Pod\/\S+ metadata.finalizers /) &&
    some([...history, ...own], /^\+ Pod\/\S+ metadata.deletionTimestamp /) &&
    some(history, /^\+ Pod\/\S+ status.conditions.PodScheduled .*"False"/) &&
    some(lines, /^. Pod\/\S+ status.phase = "Pending"/) &&
    some(unexpected, /^\+ Pod\/\S+ status.phase = "Failed"/) &&
    all(lines, /^. (Pod\/\S+ status.(phase|observedGeneration)|\S+ status.terminatingReplicas) /),

  "a StatefulSet's pod is created as soon as its old PVC is gone": ({ own, lines, missing, unexpected }) => {
    const pod = unexpected.map((line) => /^created Pod\/(\S+)$/.exec(line)?.[1]).find(Boolean);
    const isOfPod = (line: string): boolean => `${line} `.includes(`${pod} `);
    return (
      own.includes(`removed Pod/${pod}`) &&
      own.some((line) => line.startsWith("removed PersistentVolumeClaim/") && isOfPod(line)) &&
      !some(missing, /^(created|removed) /) &&
      lines.every((line) => isOfPod(line) || /^. StatefulSet\/\S+ status.\w*[rR]eplicas /.test(line))
    );
  },

  "a StatefulSet that cannot create a pod keeps its revisions": ({ own, history, missing, unexpected }) =>
    [...history, ...own]
      .findLast((line) => /^\+ StatefulSet\/\S+ status.replicas /.test(line))
      ?.endsWith(" 0") === true &&
    some(history, /^- Pod\/\S+ metadata.ownerReferences /) &&
    some(missing, /^- ControllerRevision\/\S+ revision /) &&
    all(missing, /^- ControllerRevision\//) &&
    all(unexpected, /^\+ ControllerRevision\/\S+ metadata.ownerReferences /),

  // Upstream's test binaries predate these two changes of 1.37.
  "a Parallel StatefulSet replaces unavailable pods first": (departure) => {
    const { own, history, lines, missing, unexpected } = departure;
    if (!configures(departure, "podManagementPolicy", "Parallel")) return false;
    const latest = (field: string): string | undefined =>
      [...history, ...own]
        .findLast((line) => line.startsWith("+ ") && line.includes(`${field} = `))
        ?.split(" = ")[1];
    const deletedIn = (side: readonly string[]): string[] =>
      side.flatMap(
        (line) => /^(?:removed|\+(?=.* metadata.deletionTimestamp )) (Pod\/\S+)/.exec(line)?.[1] ?? [],
      );
    const [replaced, spared] = [deletedIn(unexpected), deletedIn(missing)];
    const isReady = (pod: string): boolean => {
      const last = history.findLast(
        (line) => line === `created ${pod}` || line.startsWith(`+ ${pod} status.conditions.Ready `),
      );
      return (
        Boolean(last?.includes('"True"')) && !some(own, new RegExp(`^. ${pod} status.conditions.Ready `))
      );
    };
    const pods = [...replaced, ...spared];
    return (
      pods.length > 0 &&
      (!replaced.some(isReady) || Number(latest("spec.minReadySeconds")) > 0) &&
      (spared.length === 0 || Number(latest("status.availableReplicas")) < Number(latest("spec.replicas"))) &&
      lines.every(
        (line) =>
          pods.includes(line.split(" ")[1]!) || /^. StatefulSet\/\S+ status.\w*[rR]eplicas /.test(line),
      )
    );
  },

  "an update with OnDelete completes": (departure) =>
    configures(departure, "updateStrategy.type", "OnDelete") &&
    some(departure.unexpected, /^\+ StatefulSet\/\S+ status.currentRevision /) &&
    all(departure.missing, /^. StatefulSet\/\S+ status.currentReplicas /) &&
    all(
      departure.unexpected,
      /^. StatefulSet\/\S+ status.current(Revision|Replicas) |^- ControllerRevision\//,
    ),

  "topology spread is retried when a pod starts to terminate": (departure) =>
    some(departure.own, /^\+ Pod\/\S+ metadata.deletionTimestamp /) &&
    isPlacedSooner(departure, "topology spread constraints"),

  "pod affinity with a namespace selector is retried when a pod is bound": (departure) =>
    some(departure.own, /^\+ Pod\/\S+ spec.nodeName /) &&
    JSON.stringify(departure.earlier).includes('"namespaceSelector"') &&
    isPlacedSooner(departure, "pod affinity rules"),

  "an attach limit is retried when a VolumeAttachment is removed": (departure) =>
    some(departure.own, /^removed VolumeAttachment\//) && isPlacedSooner(departure, "max volume count"),

  "a volume fits several waiting claims, and upstream's choice varies": ({ missing, unexpected, runs }) => {
    const binding = unexpected
      .map((line) => /^\+ PersistentVolume\/\S+ spec.claimRef /.exec(line))
      .find(Boolean);
    const choices = runs.map((run) => binding && run.find((line) => line.startsWith(binding[0])));
    return missing.length === 0 && choices.every(Boolean) && new Set(choices).size > 1;
  },

  "preemption has a choice of nodes with equal victims": (departure) => {
    if (!signatureOf(departure).endsWith("DisruptionTarget, Pod status.nominatedNodeName")) return false;
    const actions = [...departure.earlier, ...departure.actions];
    // Victims are equal if they have the same priority, and started together or not at all.
    const rankOf = (name: string): string => {
      const at = actions.findIndex((action) => getPath(action, "create.metadata.name") === name);
      const start = actions.findIndex(
        (action, index) => index > at && "kubelets" in action && action.kubelets !== "stop",
      );
      return JSON.stringify([getPath(actions[at], "create.spec.priorityClassName"), start]);
    };
    const victimsIn = (lines: readonly string[]): string =>
      lines
        .flatMap((line) => /^\+ Pod\/(\S+) metadata.deletionTimestamp/.exec(line)?.[1] ?? [])
        .map(rankOf)
        .sort()
        .join();
    return victimsIn(departure.missing) === victimsIn(departure.unexpected);
  },
};

const workloads = /^(Deployment|ReplicaSet|ReplicationController|StatefulSet)\b/;

/** Returns the name of the rule that explains a difference, if there is one. */
export function documentedCause(
  { steps }: Scenario,
  difference: Difference,
  upstream: readonly Outcome[],
  trivet: Outcome,
): string | undefined {
  const { step, missing, unexpected } = difference;
  const departure = {
    ...difference,
    actions: steps[step]!.actions,
    earlier: steps.slice(0, step).flatMap((each) => each.actions),
    lines: [...missing, ...unexpected],
    own: trivet[step]!,
    history: trivet.slice(0, step).flat(),
    runs: upstream.map((run) => run[step] ?? []),
  };
  return Object.keys(rules).find((name) => rules[name]!(departure));
}

/** Whether only Trivet has found a node for a pod that upstream last rejected for this reason. */
function isPlacedSooner({ history, lines, missing, unexpected }: Departure, reason: string): boolean {
  const placement = /^\+ (Pod\/\S+) (spec.nodeName|status.nominatedNodeName) /;
  const pod = unexpected.map((line) => placement.exec(line)?.[1]).find(Boolean);
  const rejection = [...history, ...missing].findLast((line) =>
    line.startsWith(`+ ${pod} status.conditions.PodScheduled `),
  );
  const isConsequence = (line: string): boolean =>
    line.includes(` ${pod} `) ||
    (unexpected.includes(line) && /^\S+ (PersistentVolume(Claim)?|VolumeAttachment)\//.test(line));
  return (
    Boolean(rejection?.includes(reason)) && !some(missing, / spec.nodeName /) && lines.every(isConsequence)
  );
}

/** Whether any action so far has given a field of a spec this value. */
function configures({ earlier, actions }: Departure, field: string, value: string): boolean {
  return [...earlier, ...actions].some((action) =>
    ["create", "body"].some((part) => getPath(action, `${part}.spec.${field}`) === value),
  );
}

function editsTemplateAndReplicas(actions: readonly Action[]): boolean {
  return has(targets(actions, "patch", /^Deployment\//), "body.spec.template", "body.spec.replicas");
}

function targets(actions: readonly Action[], verb: "patch" | "delete", reference: RegExp): Action[] {
  return actions.filter((action) => reference.test(String(getPath(action, verb))));
}

function has(actions: readonly Action[], ...paths: string[]): boolean {
  return actions.some((action) => paths.every((path) => getPath(action, path) !== undefined));
}

function some(lines: readonly string[], pattern: RegExp): boolean {
  return lines.some((line) => pattern.test(line));
}

function all(lines: readonly string[], pattern: RegExp): boolean {
  return lines.every((line) => pattern.test(line));
}
