/**
 * The snapshot API's CRDs, for clusters that do not have them. They contain every field of upstream's v1, so other
 * drivers can use them too.
 */
import type { KubeObject, Resource } from "#kube/kinds/object.ts";
import { snapshotClasses, snapshotContents } from "./snapshot-api.ts";
import { crdOf, object, stringField } from "#kube/kinds/apiextensions/own-crds.ts";
import type { Shape } from "#kube/kinds/apiextensions/own-crds.ts";

/** The API server requires this annotation for every group under k8s.io. */
const annotations = {
  "api-approved.kubernetes.io": "https://github.com/kubernetes-csi/external-snapshotter/pull/814",
};

export function snapshotCrdFor(resource: Resource): KubeObject {
  const shapeOf = resource === snapshotContents ? contentShape : snapshotShape;
  const crd = crdOf(
    resource,
    resource === snapshotClasses ? classShape() : { ...shapeOf(), hasStatus: true },
  );
  return { ...crd, metadata: { ...crd.metadata, annotations } };
}

function snapshotShape(): Shape {
  const source = oneOf("The source of the snapshot.", {
    persistentVolumeClaimName: stringField("The name of the PVC to snapshot, in the same namespace."),
    volumeSnapshotContentName: stringField("The name of an existing VolumeSnapshotContent."),
  });
  const volumeSnapshotClassName = stringField(
    "The VolumeSnapshotClass. Defaults to the default class of the volume's driver.",
  );
  const spec = object("The desired state of the snapshot.", { source, volumeSnapshotClassName }, ["source"]);
  const status = object("The observed state of the snapshot.", {
    boundVolumeSnapshotContentName: stringField("The VolumeSnapshotContent to which the snapshot is bound."),
    creationTime: { ...stringField("The time at which the snapshot was taken."), format: "date-time" },
    restoreSize: {
      description: "The minimum size of a PVC that is restored from the snapshot.",
      type: "string",
      pattern: String.raw`^[+-]?(\d+(\.\d*)?|\.\d+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?\d+)?$`,
    },
    volumeGroupSnapshotName: stringField("The VolumeGroupSnapshot to which the snapshot belongs."),
    ...readinessFields(),
  });
  return {
    shortNames: ["vs"],
    schema: object("A user's snapshot of a volume.", { spec, status }, ["spec"]),
    columns: [
      ["ReadyToUse", ".status.readyToUse", "boolean"],
      ["SourcePVC", ".spec.source.persistentVolumeClaimName"],
      ["SourceSnapshotContent", ".spec.source.volumeSnapshotContentName"],
      ["RestoreSize", ".status.restoreSize"],
      ["SnapshotClass", ".spec.volumeSnapshotClassName"],
      ["SnapshotContent", ".status.boundVolumeSnapshotContentName"],
      ["CreationTime", ".status.creationTime", "date"],
    ],
  };
}

function contentShape(): Shape {
  const reference = ["apiVersion", "kind", "namespace", "name", "uid", "resourceVersion", "fieldPath"];
  const fields = {
    ...driverAndPolicy(),
    source: oneOf("The volume or existing snapshot in the storage system.", {
      volumeHandle: stringField("The CSI handle of the volume to snapshot."),
      snapshotHandle: stringField("The CSI handle of an existing snapshot."),
    }),
    sourceVolumeMode: stringField("The mode of the source volume: Filesystem or Block."),
    volumeSnapshotClassName: stringField("The VolumeSnapshotClass with which the snapshot was created."),
    volumeSnapshotRef: object(
      "The VolumeSnapshot to which this content is bound.",
      Object.fromEntries(reference.map((name) => [name, { type: "string" }])),
      ["namespace", "name"],
    ),
  };
  const spec = object("The desired state of the content.", fields, [
    "deletionPolicy",
    "driver",
    "source",
    "volumeSnapshotRef",
  ]);
  const status = object("The state that the driver reports.", {
    snapshotHandle: stringField("The CSI handle of the snapshot."),
    creationTime: {
      description: "The time of the snapshot, in nanoseconds since the Unix epoch.",
      type: "integer",
      format: "int64",
    },
    restoreSize: {
      description: "The minimum size of a restored volume, in bytes.",
      type: "integer",
      format: "int64",
      minimum: 0,
    },
    volumeGroupSnapshotHandle: stringField(
      "The CSI handle of the group snapshot to which the snapshot belongs.",
    ),
    ...readinessFields(),
  });
  return {
    shortNames: ["vsc", "vscs"],
    schema: object("A snapshot in the storage system.", { spec, status }, ["spec"]),
    columns: [
      ["ReadyToUse", ".status.readyToUse", "boolean"],
      ["RestoreSize", ".status.restoreSize", "integer"],
      ["DeletionPolicy", ".spec.deletionPolicy"],
      ["Driver", ".spec.driver"],
      ["VolumeSnapshotClass", ".spec.volumeSnapshotClassName"],
      ["VolumeSnapshot", ".spec.volumeSnapshotRef.name"],
      ["VolumeSnapshotNamespace", ".spec.volumeSnapshotRef.namespace"],
    ],
  };
}

function classShape(): Shape {
  const parameters = {
    description: "Driver-specific parameters.",
    type: "object",
    additionalProperties: { type: "string" },
  };
  return {
    shortNames: ["vsclass", "vsclasses"],
    schema: object(
      "The driver and settings with which snapshots are taken.",
      { ...driverAndPolicy(), parameters },
      ["deletionPolicy", "driver"],
    ),
    columns: [
      ["Driver", ".driver"],
      ["DeletionPolicy", ".deletionPolicy"],
    ],
  };
}

function driverAndPolicy(): object {
  return {
    driver: stringField("The name of the CSI driver."),
    deletionPolicy: {
      ...stringField("Whether the data is deleted with the VolumeSnapshot."),
      enum: ["Delete", "Retain"],
    },
  };
}

function readinessFields(): object {
  return {
    readyToUse: { description: "Whether a volume can be restored from the snapshot.", type: "boolean" },
    error: object("The error that occurred while the snapshot was being created.", {
      message: stringField("A human-readable description of the error."),
      time: { ...stringField("The time of the error."), format: "date-time" },
    }),
  };
}

function oneOf(description: string, properties: object): object {
  const choices = Object.keys(properties).map((name) => ({ required: [name] }));
  return { ...object(`${description} Exactly one field must be set.`, properties), oneOf: choices };
}
