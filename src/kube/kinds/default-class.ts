/** Finds the default StorageClass and the default IngressClass. */
import type { KubeObject } from "./object.ts";

const storageAnnotations = [
  "storageclass.kubernetes.io/is-default-class",
  "storageclass.beta.kubernetes.io/is-default-class",
];
const betaClassAnnotation = "volume.beta.kubernetes.io/storage-class";
const ingressAnnotations = ["ingressclass.kubernetes.io/is-default-class"];

export function defaultStorageClass(classes: readonly KubeObject[]): string | undefined {
  return newestDefault(classes, storageAnnotations);
}

export function defaultIngressClass(classes: readonly KubeObject[]): string | undefined {
  return newestDefault(classes, ingressAnnotations);
}

export function isDefaultStorageClass(storageClass: KubeObject): boolean {
  return isMarkedDefault(storageClass, storageAnnotations);
}

/** Returns the StorageClass of a PVC or PV, or "" if it has none. The beta annotation overrides the field. */
export function storageClassOf({
  metadata,
  spec,
}: {
  metadata: { annotations?: Record<string, string> };
  spec?: { storageClassName?: string };
}): string {
  return metadata.annotations?.[betaClassAnnotation] ?? spec?.storageClassName ?? "";
}

/** Returns true if a PVC specifies its class. An empty name counts: it explicitly requests no class. */
export function specifiesStorageClass(claim: KubeObject): boolean {
  const { storageClassName } = (claim["spec"] ?? {}) as { storageClassName?: string | null };
  return (
    (storageClassName !== undefined && storageClassName !== null) ||
    claim.metadata.annotations?.[betaClassAnnotation] !== undefined
  );
}

/** If several classes are marked as default, the newest wins. Ties are broken by name. */
export function newestDefault(classes: readonly KubeObject[], annotations: string[]): string | undefined {
  const created = ({ metadata }: KubeObject): string => metadata.creationTimestamp ?? "";
  const [first] = classes
    .filter((each) => isMarkedDefault(each, annotations))
    .sort((a, b) => {
      if (created(a) !== created(b)) return created(a) > created(b) ? -1 : 1;
      return (a.metadata.name ?? "") < (b.metadata.name ?? "") ? -1 : 1;
    });
  return first?.metadata.name;
}

function isMarkedDefault({ metadata }: KubeObject, annotations: readonly string[]): boolean {
  return annotations.some((each) => metadata.annotations?.[each] === "true");
}
