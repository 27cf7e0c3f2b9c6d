/** Checks that every node has started its mDNS responder. */
import { fault, nameOf, waitingFor } from "#addons/readiness/check.ts";
import type { Cluster, Finding } from "#addons/readiness/check.ts";
import { reportOf } from "#kube/contracts/mdns.ts";

export function checkMdns({ nodes }: Cluster): Finding[] {
  const starting = nodes.filter((node) => reportOf(node) === undefined);
  return [
    ...waitingFor("the mDNS responder of", starting.map(nameOf)),
    ...nodes.flatMap((node) =>
      (reportOf(node)?.errors ?? []).map((each) => fault(`node ${nameOf(node)}: ${each}`)),
    ),
  ];
}
