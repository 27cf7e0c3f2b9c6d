/**
 * Pure rules for changing the catalogue of shared images. Administrators and control-plane nodes may change any name. A
 * worker may add a name that is new to the cluster. Under any other name, its import is a proposal that an
 * administrator must approve.
 */
import { StatusError } from "#lib/base/errors.ts";
import type { Catalogue, ImportedImage } from "#kube/contracts/shared-images.ts";
import { fullImageName, isValidImageName, repositoryOf } from "../plan/image-policy.ts";
import { demoImageName, pauseImageName } from "../images/images.ts";
import { isDescriptor } from "./manifests.ts";

export interface Offer {
  image: ImportedImage;
  byWorker: boolean;
  /** True if another node has or runs an image with this name. */
  isNameInUse: boolean;
  /** True if the offer was delayed, so that the catalogue may have changed since the import. */
  isLate: boolean;
}

/** These limits keep the catalogue within a ConfigMap's size, and keep a single worker from filling it. */
const maxEntries = 1000;
const maxEntriesPerWorker = 100;
const maxRemovals = 500;

/** Offering the same import again changes nothing. */
export function withOffer(catalogue: Catalogue, { image, byWorker, isNameInUse, isLate }: Offer): Catalogue {
  const { images, proposals, removals } = catalogue;
  if ([...images, ...proposals].some(({ id }) => id === image.id)) return catalogue;
  const sameName = images.filter(({ name }) => name === image.name);
  const conflicts = [...sameName.filter((each) => each.approved && overlap(each, image)), ...removals];
  if (isLate && conflicts.some(({ name, atMs }) => name === image.name && atMs > image.atMs))
    throw new StatusError("Gone", `${image.name} was imported again or removed in the meantime`);
  if (!byWorker) return enforceLimit(withImage(catalogue, image, true));
  const others = proposals.filter(({ name, node }) => name !== image.name || node !== image.node);
  const withdrawn = { ...catalogue, proposals: others };
  if (sameName.some(({ root }) => root.digest === image.root.digest)) return withdrawn;
  const unapproved = [...images.filter(({ approved }) => !approved), ...others];
  if (unapproved.filter(({ node }) => node === image.node).length >= maxEntriesPerWorker)
    throw new StatusError(
      "Invalid",
      `${image.node} has ${maxEntriesPerWorker} images that are not approved: approve or remove some`,
    );
  const isTaken = sameName.length > 0 || isNameInUse;
  return enforceLimit(
    isTaken ? { ...catalogue, proposals: [...others, image] } : withImage(withdrawn, image, false),
  );
}

/** Approval is by digest, so that a worker cannot swap the image between review and approval. */
export function withApproval(catalogue: Catalogue, name: string, digest: string, nowMs: number): Catalogue {
  const image = [...catalogue.images, ...catalogue.proposals].find(
    (each) => each.name === name && each.root.digest === digest,
  );
  if (!image)
    throw new StatusError(
      "NotFound",
      `no import of ${name} has the digest ${digest}: see "trivet images status"`,
    );
  return withImage(catalogue, { ...image, atMs: nowMs }, true);
}

export function withRemoval(
  { images, proposals, removals }: Catalogue,
  name: string,
  nowMs: number,
): Catalogue {
  const isOther = (each: { name: string }) => each.name !== name;
  return {
    images: images.filter(isOther),
    proposals: proposals.filter(isOther),
    removals: [...removals.filter(isOther), { name, atMs: nowMs }].slice(-maxRemovals),
  };
}

/** Validates an import from a request and drops unknown fields. */
export function validateImport(value: unknown): Omit<ImportedImage, "atMs"> {
  const { id, name, root, sizeBytes = -1, architectures, node } = (value ?? {}) as Partial<ImportedImage>;
  if (
    !isIdentifier(id, 32) ||
    !isIdentifier(node, 253) ||
    !isDescriptor(root) ||
    !Number.isSafeInteger(sizeBytes) ||
    sizeBytes < 0
  )
    throw new StatusError("Invalid", "an import needs an id, a node, a root and a size");
  if (
    !Array.isArray(architectures) ||
    architectures.length === 0 ||
    architectures.length > 16 ||
    !architectures.every((each) => isIdentifier(each, 16))
  )
    throw new StatusError("Invalid", "the image is not a Linux image");
  if (
    typeof name !== "string" ||
    name.length > 400 ||
    !isValidImageName(name) ||
    fullImageName(name) !== name
  )
    throw new StatusError("Invalid", "the image name is missing a registry or tag");
  if (name.includes("@") && !name.endsWith(`@${root.digest}`))
    throw new StatusError("Invalid", "the digest in the name does not match the image");
  if (repositoryOf(name) === repositoryOf(pauseImageName) || name === demoImageName)
    throw new StatusError("Invalid", "the image is built into every node");
  const { mediaType, digest, size } = root;
  return { id, name, root: { mediaType, digest, size }, sizeBytes, architectures, node };
}

/** Earlier images with the same name are kept for the architectures that the new image does not cover. */
function withImage(
  { images, proposals, removals }: Catalogue,
  image: ImportedImage,
  approved: boolean,
): Catalogue {
  const rest = images.flatMap((each) => {
    if (each.name !== image.name) return [each];
    const architectures = each.architectures.filter((one) => !image.architectures.includes(one));
    return architectures.length === 0 ? [] : [{ ...each, architectures }];
  });
  // Nodes tell an update from a restored catalogue by this time, so a clock that is behind must not lower it.
  const atMs = Math.max(image.atMs, ...images.flatMap((each) => (each.name === image.name ? each.atMs : [])));
  return {
    images: [...rest, { ...image, atMs, approved }],
    proposals: proposals.filter((each) => each.name !== image.name || !overlap(each, image)),
    removals: removals.filter(({ name }) => name !== image.name),
  };
}

function enforceLimit(catalogue: Catalogue): Catalogue {
  if (catalogue.images.length + catalogue.proposals.length <= maxEntries) return catalogue;
  throw new StatusError(
    "Invalid",
    `the cluster has reached the limit of ${maxEntries} shared images: remove some`,
  );
}

function overlap(one: ImportedImage, other: ImportedImage): boolean {
  return one.architectures.some((each) => other.architectures.includes(each));
}

function isIdentifier(value: unknown, maxLength: number): value is string {
  return typeof value === "string" && value.length <= maxLength && /^[a-z0-9.-]+$/.test(value);
}
