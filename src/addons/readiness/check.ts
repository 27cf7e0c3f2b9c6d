/** A check finds what keeps an enabled add-on from doing its job, as a client of the cluster sees it. */
import type { ApiClient } from "#kube/client/types.ts";
import { abbreviateNames } from "#kube/contracts/resilience-report.ts";
import type { Node } from "#kube/kinds/resources.ts";
import type { Identified } from "#kube/kinds/object.ts";

/** A command polls the check until it finds nothing. */
export type AddonCheck = (cluster: Cluster) => Finding[] | Promise<Finding[]>;

export interface Cluster {
  client: ApiClient;
  /** The Ready nodes that run Trivet. The others catch up when they return. */
  nodes: Node[];
  isEnabled(addon: string): boolean;
}

export interface Finding {
  cause: string;
  /** `starting` is a step of a normal start. A `note` may be what the administrator wants. */
  kind: "starting" | "note" | "fault";
}

export function waitingFor(what: string, names: readonly string[]): Finding[] {
  return names.length === 0
    ? []
    : [{ cause: `waiting for ${what} ${abbreviateNames(names)}`, kind: "starting" }];
}

export function fault(cause: string): Finding {
  return { cause, kind: "fault" };
}

export function nameOf({ metadata }: Identified): string {
  return metadata.name;
}
