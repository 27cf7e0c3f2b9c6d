/**
 * Defines the API for sharing imported images with all nodes. The catalogue lists the images. It is stored in the
 * ConfigMap kube-system/trivet-images, which exists while the add-on is enabled. Each node reports the images that it
 * has in a Node annotation.
 */
import * as v from "valibot";
import { succeeds } from "#lib/base/errors.ts";
import { parseJson, tryParseJson } from "#lib/base/validate.ts";
import { rulesOfKeys, textType } from "./config-key.ts";

export const catalogueNamespace = "kube-system";
export const catalogueName = "trivet-images";
export const catalogueKey = "catalogue.json";
/** The API endpoint for changing the catalogue. */
export const cataloguePath = "/trivet/v1/images";
export const reportAnnotation = "trivet.dev/shared-images";

/** An OCI content descriptor. */
export type Descriptor = v.InferOutput<typeof descriptorSchema>;
const descriptorSchema = v.object({
  mediaType: v.string(),
  digest: v.string(),
  size: v.number(),
});

/** One import of an image under one name. */
export type ImportedImage = v.InferOutput<typeof importedImageSchema>;
export const importedImageSchema = v.object({
  /** Distinguishes this import from others with the same name and content. */
  id: v.string(),
  /** The fully qualified name, such as "docker.io/library/app:1". */
  name: v.string(),
  /** The image's manifest or index, which references all other blobs. */
  root: descriptorSchema,
  /** The total size of all blobs. */
  sizeBytes: v.number(),
  architectures: v.array(v.string()),
  /** The node on which the image was imported. */
  node: v.string(),
  atMs: v.number(),
});

export type SharedImage = v.InferOutput<typeof sharedImageSchema>;
const sharedImageSchema = v.object({
  ...importedImageSchema.entries,
  /** False if the image came from a worker and has not been approved. */
  approved: v.boolean(),
});

export type Catalogue = v.InferOutput<typeof catalogueSchema>;
export const catalogueSchema = v.object({
  /** Contains at most one image for each name and architecture. */
  images: v.array(sharedImageSchema),
  /**
   * Images that workers imported under a name that is already in use. They are not distributed until they are approved.
   */
  proposals: v.array(importedImageSchema),
  /**
   * A node deletes an image only if it is listed here, so losing the catalogue or restoring it from a backup deletes
   * nothing.
   */
  removals: v.array(v.object({ name: v.string(), atMs: v.number() })),
});

/** Maps an import's ID to true if the node has the image, or to the reason why it does not. */
export type ImageReport = v.InferOutput<typeof reportSchema>;
const reportSchema = v.record(v.string(), v.union([v.literal(true), v.string()]));

export const beingCopied = "being copied";
export const nameTaken = "another image has this name there";
export const notReported = "no report yet";
const notReady = "no report: the node is not Ready";

export interface ReportingNode {
  metadata: { name?: string; annotations?: Record<string, string> };
  status?: { nodeInfo?: { architecture?: string }; conditions?: { type: string; status: string }[] };
}

export const imageDistributionSchema = v.object({
  image: sharedImageSchema,
  nodes: v.array(v.string()),
  missing: v.array(v.object({ node: v.string(), reason: v.string() })),
});
export type ImageDistribution = v.InferOutput<typeof imageDistributionSchema>;

const catalogueType = textType("a catalogue of images in JSON", (text) =>
  succeeds(() => catalogueFromConfigMap({ data: { [catalogueKey]: text } })),
);
export const catalogueRules = rulesOfKeys([catalogueKey], catalogueType);

/** Throws if the ConfigMap was edited into something that is not a valid catalogue. */
export function catalogueFromConfigMap(configMap: { data?: Record<string, string> } | undefined): Catalogue {
  const stored = parseJson(v.partial(catalogueSchema), configMap?.data?.[catalogueKey] ?? "{}", catalogueKey);
  const { images = [], proposals = [], removals = [], ...newerFields } = stored;
  return { images, proposals, removals, ...newerFields };
}

/** The annotation is untrusted, because the node writes it. An invalid report counts as empty. */
export function imageReportOf(node: ReportingNode): ImageReport {
  const report = tryParseJson(reportSchema, node.metadata.annotations?.[reportAnnotation] ?? "{}");
  return Object.fromEntries(
    Object.entries(report ?? {}).map(([id, state]) => [id, state === true || state.replace(/\p{Cc}/gu, " ")]),
  );
}

/**
 * Returns the nodes that have and that are missing each image. Omits a node if another image with the same name covers
 * its architecture.
 */
export function imageDistribution(
  { images }: Catalogue,
  nodes: readonly ReportingNode[],
): ImageDistribution[] {
  const distributions = images.map((image): ImageDistribution => ({ image, nodes: [], missing: [] }));
  for (const each of nodes) {
    const node = each.metadata.name ?? "";
    const architecture = each.status?.nodeInfo?.architecture ?? "";
    const report = imageReportOf(each);
    const isDown = each.status?.conditions?.some(({ type, status }) => type === "Ready" && status !== "True");
    const matchesArchitecture = (image: SharedImage) => image.architectures.includes(architecture);
    const served = new Set(images.filter(matchesArchitecture).map(({ name }) => name));
    for (const { image, nodes: nodesWithImage, missing } of distributions) {
      if (!matchesArchitecture(image) && served.has(image.name)) continue;
      const state = matchesArchitecture(image)
        ? (report[image.id] ?? (isDown ? notReady : notReported))
        : `not built for ${architecture}`;
      if (state === true) nodesWithImage.push(node);
      else missing.push({ node, reason: state });
    }
  }
  return distributions;
}
