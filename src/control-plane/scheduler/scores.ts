/** The NodeAffinity and ImageLocality score plugins. */
import { termMatches } from "#kube/kinds/core/node-selector.ts";
import type { Node } from "#kube/kinds/resources.ts";
import type { Contributions } from "./topology-counts.ts";
import type { ScorePlugin } from "./types.ts";
import { topologyCountsOf } from "./topology-cache.ts";

const imagesByNode = new WeakMap<Node, Images>();
const minImageBytes = 23 * 1024 * 1024;
const maxImageBytes = 1000 * 1024 * 1024;

export const nodeAffinityScore: ScorePlugin = {
  name: "NodeAffinity",
  weight: 2,
  score(pod, nodes) {
    const terms = pod.spec.affinity?.nodeAffinity?.preferredDuringSchedulingIgnoredDuringExecution ?? [];
    if (terms.length === 0) return undefined;
    const sums = nodes.map(({ node }) =>
      terms.reduce((sum, { weight, preference }) => (termMatches(preference, node) ? sum + weight : sum), 0),
    );
    const max = Math.max(...sums);
    return sums.map((sum) => (max === 0 ? 0 : Math.trunc((100 * sum) / max)));
  },
};

/** Prefers nodes that already have the pod's images. An image counts more if many nodes have it. */
export const imageLocality: ScorePlugin = {
  name: "ImageLocality",
  weight: 1,
  score(pod, nodes, snapshot) {
    const { initContainers = [], containers, volumes = [] } = pod.spec;
    const podImages = [
      ...[...initContainers, ...containers].map(({ image }) => image ?? ""),
      ...volumes.flatMap(({ image }) => image?.reference ?? []),
    ].map(withTag);
    const nodeCounts = topologyCountsOf(snapshot, "images", ({ node }) => imagesOf(node).contributions);
    if (!podImages.some((each) => nodeCounts.has("image", each))) return undefined;
    const limit = maxImageBytes * podImages.length;
    return nodes.map(({ node }) => {
      let sum = 0;
      for (const each of podImages) {
        const share = nodeCounts.get("image", each) / snapshot.nodes.length;
        sum += Math.trunc((imagesOf(node).sizes.get(each) ?? 0) * share);
      }
      const clamped = Math.min(Math.max(sum, minImageBytes), limit);
      return Math.trunc((100 * (clamped - minImageBytes)) / (limit - minImageBytes));
    });
  },
};

interface Images {
  /** Sizes in bytes, keyed by image name and tag. */
  sizes: ReadonlyMap<string, number>;
  /** Adds 1 for each image, to count the nodes that have it. */
  contributions: Contributions;
}

function imagesOf(node: Node): Images {
  let images = imagesByNode.get(node);
  if (images === undefined) {
    const sizes = new Map<string, number>();
    for (const image of node.status.images ?? []) {
      for (const each of image.names ?? []) sizes.set(withTag(each), Number(image.sizeBytes ?? 0));
    }
    imagesByNode.set(
      node,
      (images = { sizes, contributions: [...sizes.keys()].map((each) => ["image", each, 1]) }),
    );
  }
  return images;
}

function withTag(image: string): string {
  return image.lastIndexOf(":") <= image.lastIndexOf("/") && !image.includes("@") ? `${image}:latest` : image;
}
