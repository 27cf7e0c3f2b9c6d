/**
 * Probes a reachable host whose kubelet has stopped reporting, to find out what still runs on it. The leader connects
 * to the kubelet's port and to the pods. A pod counts as running if the result is inconclusive.
 */
import { matchesLabelSelector, matchesSelectorMap } from "#kube/kinds/label-selector.ts";
import { networkPolicies, services } from "#kube/kinds/resources.ts";
import type { Node, Pod } from "#kube/kinds/resources.ts";
import { probePorts } from "../controller.ts";
import type { Plan, PortProbeResult, View } from "../controller.ts";

/** A single round may fail because of packet loss. */
const failureThreshold = 2;
/** The limits for one round. Successive rounds rotate through the pods. */
const maxPods = 32;
const maxPorts = 3;
/** The port to probe if a pod has none. A refused connection shows that its sandbox exists. */
const discardPort = 9;

export interface ProbeResults {
  rounds: number;
  /** The number of consecutive failed rounds for the node. */
  misses: number;
  /** The number of consecutive failed rounds by pod UID. */
  podMisses: ReadonlyMap<string, number>;
}

export const noProbeResults: ProbeResults = { rounds: 0, misses: 0, podMisses: new Map() };

export function hasNodeFailed({ misses }: ProbeResults): boolean {
  return misses >= failureThreshold;
}

export function hasPodFailed({ podMisses }: ProbeResults, pod: Pod): boolean {
  return (podMisses.get(uidOf(pod)) ?? 0) >= failureThreshold;
}

/** Runs one round of probes, and returns the updated results. */
export function* probeNode(
  view: View,
  node: Node,
  pods: readonly Pod[],
  before: ProbeResults,
): Plan<ProbeResults> {
  const running = pods.filter(({ status }) => status.phase === "Running" && status.podIP !== undefined);
  const first = (before.rounds * maxPods) % Math.max(1, running.length);
  const probed = [...running.slice(first), ...running.slice(0, first)]
    .slice(0, maxPods)
    .map((pod) => ({ pod, ...portsOf(view, pod) }));
  const [kubelet, ...results] = yield* probePorts([
    {
      address: node.status.addresses?.find(({ type }) => type === "InternalIP")?.address ?? "",
      port: node.status.daemonEndpoints?.kubeletEndpoint?.Port ?? 0,
    },
    ...probed.flatMap(({ pod, ports }) => ports.map((port) => ({ address: pod.status.podIP ?? "", port }))),
  ]);
  const isHung = kubelet !== "refused" && ![kubelet, ...results].includes("answered");
  const podMisses = new Map(running.map((pod) => [uidOf(pod), before.podMisses.get(uidOf(pod)) ?? 0]));
  for (const { pod, ports, mustListen } of probed) {
    const isRunning = results.splice(0, ports.length).some((result) => mayRun(view, pod, result, mustListen));
    podMisses.set(uidOf(pod), isRunning ? 0 : (podMisses.get(uidOf(pod)) ?? 0) + 1);
  }
  // A hostNetwork pod without a required port appears to run as long as the host does, so it proves nothing.
  const conclusive = running.filter((pod) => pod.spec.hostNetwork !== true || portsOf(view, pod).mustListen);
  const areAllDown = conclusive.length > 0 && conclusive.every((pod) => podMisses.get(uidOf(pod)) !== 0);
  const isAlive = kubelet === "answered" || !(isHung || areAllDown);
  return { rounds: before.rounds + 1, misses: isAlive ? 0 : before.misses + 1, podMisses };
}

function mayRun(view: View, { metadata }: Pod, result: PortProbeResult, mustListen: boolean): boolean {
  if (result === "refused") return !mustListen;
  if (result !== "unreachable") return true;
  // A NetworkPolicy may have dropped the probe.
  return view
    .list(networkPolicies, metadata.namespace)
    .some(({ spec }) => matchesLabelSelector(spec.podSelector ?? {}, metadata.labels));
}

/** A running pod must listen on the ports that Services and its probes use. A containerPort alone is only a hint. */
function portsOf(view: View, { metadata, spec }: Pod): { ports: number[]; mustListen: boolean } {
  const declared = spec.containers.flatMap(({ ports = [] }) => ports.filter(isTcp));
  const probeTargetPorts = spec.containers
    .flatMap(({ readinessProbe, livenessProbe }) => [readinessProbe, livenessProbe])
    .map((probe) => probe?.httpGet ?? probe?.tcpSocket ?? probe?.grpc)
    .flatMap((target) => (target === undefined || "host" in target ? [] : [target.port]));
  const serviceTargetPorts = view
    .list(services, metadata.namespace)
    .filter((service) => matchesSelectorMap(service.spec.selector, metadata.labels))
    .flatMap((service) => (service.spec.ports ?? []).filter(isTcp))
    .map(({ port, targetPort }) => targetPort ?? port);
  const used = [...probeTargetPorts, ...serviceTargetPorts].flatMap((port) =>
    typeof port === "number" ? port : (declared.find(({ name }) => name === port)?.containerPort ?? []),
  );
  const ports = [...new Set([...used, ...declared.map(({ containerPort }) => containerPort)])];
  return { ports: ports.length > 0 ? ports.slice(0, maxPorts) : [discardPort], mustListen: used.length > 0 };
}

function isTcp({ protocol = "TCP" }: { protocol?: string }): boolean {
  return protocol === "TCP";
}

function uidOf(pod: Pod): string {
  return pod.metadata.uid;
}
