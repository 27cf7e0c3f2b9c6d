/** Computes a pod's hugetlb cgroup limits and the page size of its HugePages volumes. */
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { readSetting } from "#kube/client/cluster-settings.ts";
import type { Client } from "#kube/client/types.ts";
import { hugePageLimits } from "#node/resource-managers/huge-pages.ts";
import type { HugePageLimit, HugePages } from "#node/resource-managers/huge-pages.ts";
import { formatQuantities, podLimits } from "#kube/kinds/core/pod-requests.ts";
import type { WithResources } from "#kube/kinds/core/pod-requests.ts";
import { isHugePages } from "#kube/kinds/core/resource-names.ts";
import { compareQuantities, quantityValue } from "#kube/kinds/quantity.ts";
import { isStatic } from "../plan/static-pod.ts";
import type { Pod } from "../types.ts";

const lastSettings = new WeakMap<Client, boolean>();

/**
 * Returns the limits of a container, which default to the pod's, or of the whole pod. In clusters that predate these
 * limits, a pod that requests no huge pages is not limited, because it may already use them without a request.
 */
export async function hugePagesFor(
  { client, hugePages }: { client: Client; hugePages: HugePages },
  pod: Pod,
  container?: WithResources,
): Promise<HugePageLimit[]> {
  if (!Object.values(hugePages).some(Boolean)) return [];
  const limits = formatQuantities(podLimits(pod.spec));
  const requestsHugePages = Object.keys(limits).some(isHugePages);
  if (!requestsHugePages && !isStatic(pod) && !(await areLimitsEnabled(client))) return [];
  return hugePageLimits(hugePages, ...(container ? [container, pod.spec] : [{ resources: { limits } }]));
}

/** While the API is unavailable, the last known setting applies, so that containers can restart. Without one, this rejects. */
async function areLimitsEnabled(client: Client): Promise<boolean> {
  try {
    lastSettings.set(client, await readSetting(client, clusterSettings.hugePageLimits));
  } catch (cause) {
    if (!lastSettings.has(client))
      throw new Error(
        `failed to read the cluster setting ${clusterSettings.hugePageLimits.key}: ${String(cause)}`,
        { cause },
      );
  }
  return lastSettings.get(client)!;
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
