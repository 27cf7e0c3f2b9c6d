/** Computes a pod's hugetlb cgroup limits and the page size of its HugePages volumes. */
import { hugePageLimits } from "#node/resource-managers/huge-pages.ts";
import type { HugePageLimit, HugePages } from "#node/resource-managers/huge-pages.ts";
import { formatQuantities, podLimits } from "#kube/kinds/core/pod-requests.ts";
import type { WithResources } from "#kube/kinds/core/pod-requests.ts";
import { isHugePages } from "#kube/kinds/core/resource-names.ts";
import { compareQuantities, quantityValue } from "#kube/kinds/quantity.ts";
import type { Pod } from "../types.ts";

/** Returns the limits of a container, which default to the pod's, or of the whole pod. Without a request, they are 0. */
export function hugePagesFor(hugePages: HugePages, pod: Pod, container?: WithResources): HugePageLimit[] {
  if (!Object.values(hugePages).some(Boolean)) return [];
  const limits = formatQuantities(podLimits(pod.spec));
  return hugePageLimits(hugePages, ...(container ? [container, pod.spec] : [{ resources: { limits } }]));
}

/** Returns the page size of an emptyDir with medium HugePages or HugePages-SIZE. Error messages match upstream's. */
export function pageBytesOf({ spec }: Pod, medium: string): number {
  const sizes = [...podLimits(spec).keys()]
    .filter(isHugePages)
    .map((name) => name.slice("hugepages-".length));
  const mediumSize = medium.slice("HugePages-".length);
  const [size, other] = sizes.filter(
    (each) => mediumSize === "" || compareQuantities(each, mediumSize) === 0,
  );
  if (size === undefined)
    throw new Error(
      mediumSize === ""
        ? `medium ${medium}: hugePages storage requested, but there is no resource request for huge pages`
        : `medium ${medium}: hugePages storage requested, but there is no resource request for huge pages of that size`,
    );
  if (other !== undefined)
    throw new Error(`medium: ${medium} can't be used if container requests multiple huge page sizes`);
  return quantityValue(size);
}
