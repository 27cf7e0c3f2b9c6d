/** Finds the pods that are affected when a namespace starts to enforce Pod Security. */
import { violatesBaseline } from "#apiserver/admission/pod-security/pod-security.ts";
import type { Client } from "#kube/client/types.ts";
import { pods } from "#kube/kinds/resources.ts";

/** Returns the names of the pods that the level `baseline` would not admit again. */
export async function privilegedPods(client: Client, namespace: string): Promise<string[]> {
  const { items } = await client.list(pods, { namespace });
  return items.filter(violatesBaseline).map(({ metadata }) => metadata.name);
}
