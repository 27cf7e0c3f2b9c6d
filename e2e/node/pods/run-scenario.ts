/**
 * Runs a pod scenario (a pod spec, actions and a final state) on a test node. It normalizes the resulting status and
 * events, so that they can be compared with those recorded from upstream's kubelet 1.34 ("the recorded kubelet").
 */
import type { ContainerStatus, Pod, PodStatus } from "#node/kubelet/types.ts";
import type { ResourceName } from "#kube/client/types.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { pods } from "#kube/kinds/resources.ts";
import * as resources from "#kube/kinds/resources.ts";
import { waitFor } from "../../harness/harness.ts";
import { nodeName } from "./scratch-node.ts";
import type { ScratchNode } from "./scratch-node.ts";
import { main } from "./scenario.ts";
import type { PodScenario } from "./scenario.ts";

export const recordingPath = new URL("recorded.yaml", import.meta.url);

export interface Outcome {
  status?: PodStatus;
  events?: string[];
}

export interface ObservedPod {
  /** Every status that the pod has had. */
  history(): PodStatus[];
  /** Returns the outcome so far. */
  outcome(): Outcome;
}

interface Event extends KubeObject {
  type: string;
  reason: string;
  message: string;
}

export function createPod(
  { client }: ScratchNode,
  name: string,
  { spec, metadata }: Omit<PodScenario, "end"> = {},
): Promise<Pod> {
  return client.create<Pod>(pods, {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name, namespace: "default", ...metadata },
    spec: { nodeName, automountServiceAccountToken: false, ...main(), ...spec },
  });
}

/** Creates the pod, runs the scenario's steps, calls `observe`, and deletes the pod. */
export async function runPodScenario<T>(
  node: ScratchNode,
  name: string,
  scenario: PodScenario,
  observe: (observed: ObservedPod) => Promise<T>,
): Promise<T> {
  const { resourceVersion = "" } = (await createPod(node, name, scenario)).metadata;
  const abort = new AbortController();
  const watch = <O extends KubeObject>(resource: ResourceName, field: string): O[] => {
    const seen: O[] = [];
    const options = {
      namespace: "default",
      fieldSelector: `${field}=${name}`,
      resourceVersion,
      signal: abort.signal,
    };
    void (async () => {
      for await (const { type, object } of node.client.watch<O>(resource, options))
        if (type !== "BOOKMARK") seen.push(object);
    })();
    return seen;
  };
  const states = watch<Pod>(pods, "metadata.name");
  const events = watch<Event>(resources.events, "involvedObject.name");
  const history = () => states.map(({ status }) => status ?? {});
  try {
    let from = 0;
    for (const [state, action] of scenario.steps ?? []) {
      const pod = await waitFor(`${name}: the state before a step`, () =>
        states.slice(from).find(({ status }) => state(status ?? {})),
      );
      from = states.length;
      await action(node, pod);
    }
    return await observe({ history, outcome: () => outcomeOf(scenario, history(), from, events) });
  } finally {
    abort.abort();
    await node.client.delete(pods, "default", name, { gracePeriodSeconds: 0 });
  }
}

/** `from` is the index in `history` at which the last step ran. */
function outcomeOf(
  scenario: PodScenario,
  history: readonly PodStatus[],
  from: number,
  events: readonly Event[],
): Outcome {
  const status = history.slice(from).findLast(scenario.end);
  const lines = events
    .map(({ type, reason, message }) => `${type} ${reason}: ${message}`)
    .filter((line) => scenario.events?.test(line));
  // The restart count in a crash loop depends on the host's speed.
  const loops = JSON.stringify(history).includes("CrashLoopBackOff");
  // Container IDs are replaced with numbers, which preserves which IDs are equal.
  const ids: string[] = [];
  // The recorded kubelet is older than these two fields of a pod's status.
  const compared = status && { ...status, resources: undefined, allocatedResources: undefined };
  const text = JSON.stringify(compared ?? null, (key, value: unknown) => {
    if (key === "containerID")
      return `container ${ids.indexOf(String(value)) + 1 || ids.push(String(value))}`;
    if (key === "restartCount" && loops && value !== 0) return "some";
    if (typeof value === "string") return normalize(value);
    if (typeof value !== "object" || value === null || Array.isArray(value)) return value;
    // Only Kubernetes 1.37 and later give this condition a reason and a message.
    if ("reason" in value && value.reason === "PodSandboxNotReady")
      return { ...value, reason: undefined, message: undefined };
    // Unlike later versions, the recorded kubelet loses the previous termination whenever its garbage collection runs.
    const settled = (value as ContainerStatus).state?.terminated ? { ...value, lastState: {} } : value;
    return Object.fromEntries(Object.entries(settled).sort(([a], [b]) => (a < b ? -1 : 1)));
  });
  return {
    ...(status ? { status: JSON.parse(text) as PodStatus } : {}),
    ...(scenario.events ? { events: [...new Set(lines.map(normalize))].sort() } : {}),
  };
}

function normalize(text: string): string {
  return text
    .replace(/^2\d{3}-.*Z$/, "TIME")
    .replace(/[0-9a-f]{64}/g, "HASH")
    .replace(/[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/g, "UID")
    .replace(/10\.199\.78\.\d+/g, "POD-IP")
    .replace(/^back-off \w+/, "back-off WAIT")
    .replace(/capacity: \d+/, "capacity: ALL")
    .replace(/used: \d+/, "used: SOME")
    .replace(/usage \(\d+\)/g, "usage (SOME)")
    // The recorded kubelet uses older wording for these events.
    .replace(/(Created|Started) container:? \S+$/, (_, verb: string) => `Container ${verb.toLowerCase()}`)
    .replace(/already present on machine$/, "$& and can be accessed by the pod")
    // These messages come from containerd and runc, and depend on their versions.
    .replace(/failed to (create containerd|exec in container|generate).*/s, "RUNTIME'S WORDS");
}
