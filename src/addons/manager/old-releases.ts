/** Checks the nodes before an add-on is enabled that earlier releases lack. Any of them could become the leader. */
import type { Client } from "#kube/client/types.ts";
import { nodePredates } from "#kube/contracts/node-capability.ts";
import { abbreviateNames } from "#kube/contracts/resilience-report.ts";
import { nodes } from "#kube/kinds/resources.ts";
import type { Feature } from "#lib/base/capability.ts";
import { StatusError } from "#lib/base/errors.ts";
import { firstReleaseWith } from "#lib/base/old-releases.ts";

/** `subject` is a plural, such as "pod certificates". */
export async function requireCurrentNodes(client: Client, feature: Feature, subject: string): Promise<void> {
  const old = (await client.list(nodes)).items.filter((node) => nodePredates(node, feature));
  if (old.length === 0) return;
  const names = abbreviateNames(old.map(({ metadata }) => metadata.name));
  throw new StatusError(
    "Conflict",
    `${subject} need Trivet ${firstReleaseWith(feature)} or later on every node: upgrade or remove ${names}`,
  );
}
