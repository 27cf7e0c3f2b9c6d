/** Defines VolumeAttachment (storage.k8s.io/v1). */
import type { VolumeAttachment, VolumeAttachmentSource } from "#kube/kinds/types/storage-v1.d.ts";
import { goPrinted } from "../go/go-print.ts";
import { ageColumn, boolean, fieldOf, nameColumn, text } from "../columns.ts";
import { deepEqual } from "../equality.ts";
import { type FieldError, forbidden, invalid, required, tooLong } from "../field-error.ts";
import { byteLength } from "../metadata.ts";
import { dnsSubdomainErrors } from "../names.ts";
import { inlineVolumeErrors } from "../core/persistent-volume-spec.ts";
import { mapSizeBytes } from "./storage-class.ts";
import { defaultSharedSources, driverNameErrors } from "../core/volume-sources.ts";
import { defineKind } from "../kind.ts";
import { statusSubresource, withStatus } from "../strategy.ts";

const schemaName = "io.k8s.api.storage.v1.VolumeAttachment";

export const volumeAttachment = defineKind<VolumeAttachment>({
  group: "storage.k8s.io",
  version: "v1",
  kind: "VolumeAttachment",
  plural: "volumeattachments",
  namespaced: false,
  schemaName,
  metadataChecks: ["ValidateObjectMeta"],
  unconditionalUpdate: false,
  ...withStatus(schemaName, { generation: false }),
  subresources: {
    status: statusSubresource<VolumeAttachment>({
      keepMetadata: "written",
      metadataChecks: ["ValidateObjectMeta"],
      validateUpdate: validateAttachment,
    }),
  },
  applyDefaults: ({ spec }) => defaultSharedSources(spec.source.inlineVolumeSpec ?? {}),
  validate: validateAttachment,
  validateUpdate: (object, old) => [
    ...validateAttachment(object),
    ...(deepEqual(object.spec, old.spec)
      ? []
      : [invalid("spec", goPrinted("VolumeAttachmentSpec", object.spec), "field is immutable")]),
  ],
  columns: [
    nameColumn,
    {
      ...text(
        "Attacher",
        fieldOf("storage.v1.VolumeAttachmentSpec", "attacher"),
        ({ spec }) => spec.attacher,
      ),
      format: "name",
    },
    text(
      "PV",
      fieldOf("storage.v1.VolumeAttachmentSource", "persistentVolumeName"),
      ({ spec }) => spec.source.persistentVolumeName ?? "",
    ),
    text("Node", fieldOf("storage.v1.VolumeAttachmentSpec", "nodeName"), ({ spec }) => spec.nodeName),
    boolean(
      "Attached",
      fieldOf("storage.v1.VolumeAttachmentStatus", "attached"),
      ({ status }) => status?.attached ?? false,
    ),
    ageColumn,
  ],
});

function validateAttachment({ spec, status }: VolumeAttachment): FieldError[] {
  const { attacher, source, nodeName } = spec;
  const volume = source.persistentVolumeName;
  return [
    ...driverNameErrors(attacher, "spec.attacher"),
    ...sourceErrors(source),
    ...dnsSubdomainErrors(nodeName).map((each): FieldError => invalid("spec.nodeName", nodeName, each)),
    ...statusErrors(status),
    ...(volume === undefined ? [] : dnsSubdomainErrors(volume)).map((each) =>
      invalid("spec.source.persistentVolumeName", volume, each),
    ),
  ];
}

function statusErrors(status: VolumeAttachment["status"]): FieldError[] {
  const limit = 256 * 1024;
  return [
    ...(mapSizeBytes(status?.attachmentMetadata) > limit
      ? [tooLong("status.attachmentMetadata", limit)]
      : []),
    ...(["attachError", "detachError"] as const).flatMap((field) => {
      const { message = "", errorCode = 0 } = status?.[field] ?? {};
      return [
        ...(byteLength(message) > 1024 ? [tooLong(`status.${field}.message`, 1024)] : []),
        ...(errorCode < 0
          ? [invalid(`status.${field}.errorCode`, errorCode, "must be between 0 and 2147483647, inclusive")]
          : []),
      ];
    }),
  ];
}

function sourceErrors({
  persistentVolumeName: volume,
  inlineVolumeSpec: inline,
}: VolumeAttachmentSource): FieldError[] {
  const path = "spec.source";
  const text = "must specify exactly one of inlineVolumeSpec and persistentVolumeName";
  if (volume === undefined && inline === undefined) return [required(path, text)];
  if (volume !== undefined && inline !== undefined) return [forbidden(path, text)];
  if (inline === undefined)
    return volume === ""
      ? [required(`${path}.persistentVolumeName`, "must specify non empty persistentVolumeName")]
      : [];
  return inlineVolumeErrors(inline, `${path}.inlineVolumeSpec`);
}
