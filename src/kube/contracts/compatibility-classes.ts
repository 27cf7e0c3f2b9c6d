/** Names the StorageClasses and IngressClasses of MicroK8s and k3s that the add-on `compatibility-classes` provides. */

/** Marks the classes that the add-on has created, and may therefore delete. */
export const compatibilityLabel = "trivet.dev/compatibility-class";

/** The classes of a kind exist only while the add-on that serves them is enabled too. */
export const compatibilityClasses = {
  StorageClass: { servedBy: "storage" as const, names: ["microk8s-hostpath", "local-path"] },
  IngressClass: { servedBy: "ingress" as const, names: ["public", "nginx", "traefik"] },
};

export type ClassKind = keyof typeof compatibilityClasses;

/** Returns the command that provides a missing class, or undefined if no add-on has such a class. */
export function commandToProvide(kind: ClassKind, name: string): string | undefined {
  if (kind === "StorageClass" && name === "replicated") return "trivet enable replicated-storage";
  const { servedBy, names } = compatibilityClasses[kind];
  return names.includes(name) ? `trivet enable compatibility-classes ${servedBy}` : undefined;
}
