/** Checks the nodes before the add-on is enabled. Nodes before capability 5 can neither sign nor request certificates. */
import type { Client } from "#kube/client/types.ts";
import { nodePredates } from "#kube/contracts/node-capability.ts";
import { abbreviateNames } from "#kube/contracts/resilience-report.ts";
import { nodes } from "#kube/kinds/resources.ts";
import { StatusError } from "#lib/base/errors.ts";
import { firstReleaseWith } from "#lib/base/old-releases.ts";

export async function requireCurrentNodes(client: Client): Promise<void> {
  const old = (await client.list(nodes)).items.filter((node) => nodePredates(node, "kubernetes137"));
  if (old.length === 0) return;
  const names = abbreviateNames(old.map(({ metadata }) => metadata.name));
  throw new StatusError(
    "Conflict",
    `pod certificates need Trivet ${firstReleaseWith("kubernetes137")} or later on every node: upgrade or remove ${names}`,
  );
}
