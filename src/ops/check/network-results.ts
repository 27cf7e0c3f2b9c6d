/** Turns the termination messages of the client pods (see manifests.ts) into results with remedies. */
import { abbreviateNames } from "#kube/contracts/resilience-report.ts";
import type { Pod } from "#kube/kinds/resources.ts";
import { failure } from "#ops/diagnostics/problem.ts";
import type { Problem } from "#ops/diagnostics/problem.ts";
import { resultOf, skipped } from "./result.ts";
import type { CheckResult } from "./result.ts";

export const networkChecks = ["dns", "services", "packets"];

const firewallStep = "Allow traffic from the pod CIDR in the node's firewall, and check the node's log.";

/** A `rangeConflict` explains any lost connection, so it replaces the other remedies. */
export function networkResults(
  servers: readonly Pod[],
  clients: readonly Pod[],
  rangeConflict?: string,
): CheckResult[] {
  if (clients.length === 0) return networkChecks.map((name) => skipped(name, "no pod ran"));
  const failed = clients.flatMap(({ spec, status }) =>
    (status?.containerStatuses?.[0]?.state?.terminated?.message ?? "").split("\n").map((line) => {
      const [test, peerIp, mtu] = line.split(" ");
      const peer = servers.find((each) => each.status?.podIPs?.some(({ ip }) => ip === peerIp));
      const nodes = [spec?.nodeName ?? "", ...(peer ? [peer.spec?.nodeName ?? ""] : [])];
      return { test, mtu, place: nodes.sort().join(" and ") };
    }),
  );
  const placesOf = (test: string): Set<string> =>
    new Set(failed.filter((each) => each.test === test).map(({ place }) => place));
  const routingStep = rangeConflict && `Fix the routing conflict first: ${rangeConflict}.`;
  const problem = (places: Set<string>, title: string, cause: string, nextStep: string): Problem[] =>
    places.size === 0
      ? []
      : [failure(title, `${cause} ${abbreviateNames([...places].sort())}`, routingStep ?? nextStep)];
  const packets = [
    ...problem(
      placesOf("ping"),
      "Pods cannot reach pods on other nodes",
      "packets are lost between",
      "Allow the pod network's port between the nodes: UDP 8472 for VXLAN, or the port of WireGuard or your CNI plugin.",
    ),
    ...problem(
      placesOf("mtu").difference(placesOf("ping")),
      "Full-size packets are lost",
      `small packets arrive, but those of ${failed.find(({ mtu }) => mtu)?.mtu} bytes do not, between`,
      `Run "trivet up --mtu BYTES" on every node with the MTU of the path between them, and recreate the pods.`,
    ),
  ];
  return [
    resultOf(
      "dns",
      problem(
        placesOf("dns"),
        "Cluster DNS does not work",
        "a Service's name did not resolve on",
        firewallStep,
      ),
    ),
    resultOf("services", [
      ...problem(
        placesOf("service"),
        "Pods cannot reach a Service",
        "its cluster IP did not respond on",
        packets.length > 0
          ? "Fix the packet loss between the nodes first."
          : `Load the br_netfilter module. ${firewallStep}`,
      ),
      ...problem(
        placesOf("api"),
        "Pods cannot reach the API",
        'the Service "kubernetes" did not respond on',
        firewallStep,
      ),
    ]),
    servers.length > 1 ? resultOf("packets", packets) : skipped("packets", "only one node runs pods"),
  ];
}
