/** Checks the nodes before the `replicated-storage` add-on is enabled. */
import { errorMessage, StatusError } from "#lib/base/errors.ts";
import type { Client } from "#kube/client/types.ts";
import { keyOf } from "#control-plane/controllers/controller.ts";
import { callNodeUntilDone } from "#storage/local/inventory.ts";
import { listReadyNodes } from "./admin/claims.ts";

const maxListedNodes = 3;

/**
 * Prepares the ready nodes, and rejects with the causes if they leave fewer than two usable nodes. A single usable node
 * passes, because others may join later. Resolves with the causes of the unusable nodes.
 */
export async function requireDrbd(client: Client): Promise<string[]> {
  const ready = (await listReadyNodes(client)).map(keyOf);
  const results = await Promise.allSettled(
    ready.map((node) => callNodeUntilDone(client, node, "prepareReplication", {})),
  );
  const causes = results.flatMap((each) => (each.status === "rejected" ? errorMessage(each.reason) : []));
  const listed = causes.slice(0, maxListedNodes);
  if (causes.length > listed.length) listed.push(`and ${causes.length - listed.length} more`);
  if (causes.length > 0 && ready.length - causes.length < 2)
    throw new StatusError(
      "Conflict",
      ["replicated storage needs DRBD on two nodes:", ...listed].join("\n  "),
    );
  return listed;
}
