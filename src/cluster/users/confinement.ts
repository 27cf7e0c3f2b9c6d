/**
 * Keeps a user who can create pods from becoming root on a node. The user's namespace enforces Pod Security, or the
 * administrator confirms that nothing confines the user.
 */
import type { Client } from "#kube/client/types.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { namespaces } from "#kube/kinds/resources.ts";
import type { User } from "./records.ts";

type Grant = Pick<User, "role" | "namespace">;

export const enforceLabel = "pod-security.kubernetes.io/enforce";

/** Returns why no level of Pod Security can confine the user. The role cluster-admin for the cluster is meant to be root. */
export function rootAccessOf({ role, namespace }: Grant): string | undefined {
  if (role === "view" || (role === "cluster-admin" && namespace === undefined)) return undefined;
  const effect = "become root on every node";
  if (namespace === undefined) return `without --namespace, the role ${role} lets the user ${effect}`;
  if (namespace === "kube-system")
    return `the role ${role} in kube-system lets the user act as the cluster's components, and ${effect}`;
  if (role === "cluster-admin")
    return `the role ${role} lets the user turn off Pod Security in ${namespace}, and ${effect}`;
  return undefined;
}

/** Returns the namespace that must enforce Pod Security. The components in kube-system need their privileges. */
export function namespaceToConfine({ role, namespace }: Grant): string | undefined {
  return role === "view" || namespace === "kube-system" ? undefined : namespace;
}

/** Enforces `baseline` unless the namespace has a level. Returns the level that it has afterwards. */
export async function confineNamespace(client: Client, name: string): Promise<string> {
  const { metadata } = await client.get<KubeObject>(namespaces, undefined, name);
  const level = metadata.labels?.[enforceLabel];
  if (level !== undefined) return level;
  // The resource version keeps this from replacing a stricter level that has been set since.
  await client.patch(namespaces, undefined, name, "merge", {
    metadata: { resourceVersion: metadata.resourceVersion, labels: { [enforceLabel]: "baseline" } },
  });
  return "baseline";
}
