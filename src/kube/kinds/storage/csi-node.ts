/** Defines CSINode (storage.k8s.io/v1). */
import { ageColumn, integer, nameColumn } from "../columns.ts";
import { deepEqual } from "../equality.ts";
import { dropGated } from "../feature-gates.ts";
import { type FieldError, duplicate, invalid, required } from "../field-error.ts";
import { goPrinted } from "../go/go-print.ts";
import { qualifiedNameErrors } from "../names.ts";
import { driverNameErrors } from "../core/volume-sources.ts";
import type { KubeObject } from "../object.ts";
import { defineKind } from "../kind.ts";

const schemaName = "io.k8s.api.storage.v1.CSINode";

interface CsiNodeObject extends KubeObject {
  spec: {
    drivers:
      | { name: string; nodeID: string; topologyKeys?: string[] | null; allocatable?: { count?: number } }[]
      | null;
  };
  status?: object;
}

export const csiNode = defineKind<CsiNodeObject>({
  group: "storage.k8s.io",
  version: "v1",
  kind: "CSINode",
  plural: "csinodes",
  namespaced: false,
  schemaName,
  metadataChecks: ["ValidateObjectMeta"],
  unconditionalUpdate: false,
  dropDisabledFields: ({ status }) => dropGated("CSIVolumeHealth", status),
  validate: validateNode,
  validateUpdate: (object, old) => [...validateNode(object), ...immutableDriverErrors(object, old)],
  columns: [
    nameColumn,
    integer("Drivers", "The number of CSI drivers on the node.", ({ spec }) => (spec.drivers ?? []).length),
    ageColumn,
  ],
});

function validateNode({ spec }: CsiNodeObject): FieldError[] {
  const errors: FieldError[] = [];
  const names = new Set<string>();
  for (const [index, { name, nodeID, topologyKeys, allocatable }] of (spec.drivers ?? []).entries()) {
    const path = `spec.drivers[${index}]`;
    errors.push(...driverNameErrors(name, `${path}.name`));
    if (nodeID === "") errors.push(required(`${path}.nodeID`));
    else if (nodeID.length > 256)
      errors.push(invalid(`${path}.nodeID`, nodeID, "must be 256 characters or less"));
    if (allocatable?.count !== undefined && allocatable.count < 0)
      errors.push(
        invalid(`${path}.allocatable.count`, allocatable.count, "must be greater than or equal to 0"),
      );
    if (names.has(name)) errors.push(duplicate(`${path}.name`, name));
    names.add(name);
    const keys = new Set<string>();
    for (const key of topologyKeys ?? []) {
      if (key === "") errors.push(required(path));
      if (keys.has(key)) errors.push(duplicate(path, key));
      keys.add(key);
      errors.push(...qualifiedNameErrors(key).map((each) => invalid(path, key, each)));
    }
  }
  return errors;
}

/** Drivers can be added and removed. An existing driver entry is immutable, except for its allocatable volume count. */
function immutableDriverErrors({ spec }: CsiNodeObject, old: CsiNodeObject): FieldError[] {
  return (old.spec.drivers ?? []).flatMap((before) =>
    (spec.drivers ?? [])
      .map((each) => ({ ...each, allocatable: undefined }))
      .filter((each) => each.name === before.name && !deepEqual(each, { ...before, allocatable: undefined }))
      .map((each) => invalid("spec.drivers", goPrinted("CSINodeDriver", each), "field is immutable")),
  );
}
