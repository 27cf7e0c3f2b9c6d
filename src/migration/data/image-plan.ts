/** Decides which images are copied, and from which source node. Does no I/O. */
import { containersOf, templateOf } from "#migration/plan/inventory.ts";
import type { ImageUse } from "#migration/plan/plan.ts";
import { migratedPods } from "#migration/plan/selection.ts";
import type { ClusterSnapshot } from "#migration/plan/snapshot.ts";
import { parseImageRoots, parsePullSources } from "#node/kubelet/images/ctr.ts";
import { fullImageName, isImageId, isValidImageName, repositoryOf } from "#node/kubelet/plan/image-policy.ts";

export interface NodeImage {
  node: string;
  name: string;
  digest: string;
  /** True if a registry served the image under this name. */
  wasPulled: boolean;
}

export interface ImageTransfer extends NodeImage {
  /**
   * The image may exist nowhere else, so all nodes get it. Any other image only saves this node a pull. It must not be
   * shared, because a node falls back to a shared image if a pull fails, which would hide a newer tag.
   */
  isSourceOnly: boolean;
  /** A workload cannot start without the copy. */
  isRequired: boolean;
}

/** The images of an air-gapped distribution were imported too. */
const systemImage = /^(docker\.io\/(rancher|calico|cdkbot|coredns)|registry\.k8s\.io|k8s\.gcr\.io)\//;

/** Parses the output of `ctr images list` and `ctr content list`. */
export function parseNodeImages(node: string, imageList: string, contentList: string): NodeImage[] {
  const sources = parsePullSources(contentList, imageList);
  return [...parseImageRoots(imageList)]
    .filter(([name]) => !isImageId(name) && isValidImageName(name))
    .map(([name, { digest }]) => {
      const repository = repositoryOf(name).replace(/:\d+\//, "/");
      return { node, name, digest, wasPulled: sources.get(name)?.includes(repository) === true };
    });
}

export function planImages(
  source: ClusterSnapshot,
  uses: readonly ImageUse[],
  found: readonly NodeImage[],
): ImageTransfer[] {
  const namesIn = (specs: Parameters<typeof containersOf>[0][]): Set<string> =>
    new Set(specs.flatMap(containersOf).map(({ image = "" }) => fullImageName(image)));
  const specs = source.objects.flatMap((each) => templateOf(each)?.spec ?? []);
  const ofPods = namesIn(migratedPods(source).map((pod) => templateOf(pod)?.spec));
  const ofAnyWorkload = namesIn(specs);
  // Any pod can run an imported image, without the credentials that the pull needed.
  const restricted = namesIn(specs.filter(({ imagePullSecrets = [] }) => imagePullSecrets.length > 0));
  return [...Map.groupBy(found, ({ name }) => name)].flatMap(([name, holders]) => {
    const own = uses.filter(({ image }) => fullImageName(image) === name);
    const image =
      holders.find(({ node }) => own.some(({ sourceNodes }) => sourceNodes.includes(node))) ?? holders[0]!;
    const isUsed = own.length > 0 || ofPods.has(name);
    const isSourceOnly = !image.wasPulled || own.some(({ isLocal }) => isLocal);
    const isWanted = isUsed
      ? isSourceOnly || (ofPods.has(name) && !restricted.has(name))
      : isSourceOnly && !name.includes("@") && !ofAnyWorkload.has(name) && !systemImage.test(name);
    return isWanted ? { ...image, isSourceOnly, isRequired: isUsed && isSourceOnly } : [];
  });
}
