import assert from "node:assert/strict";
import { test } from "node:test";
import { allKinds } from "./all.ts";
import { decode } from "./decode.ts";
import type { KubeObject } from "./object.ts";
import type { Schema } from "./schema.ts";
import { referencedName, schemaOf } from "./schemas.ts";

/** The fields that Kubernetes 1.37 adds behind gates that are off, as DEFINITION.FIELD. */
const gated = `
  ClusterTrustBundleProjection.user ConfigMapVolumeSource.defaultUser CSINodeStatus.storageHealth
  Device.nodeAllocatableResources DeviceCounterConsumption.compatibilityGroups
  DeviceRequestAllocationResult.skipNodeOperations DeviceSubRequest.derivedAttributes DownwardAPIVolumeFile.user
  DownwardAPIVolumeSource.defaultUser EmptyDirVolumeSource.mode ExactDeviceRequest.derivedAttributes GRPCAction.mode
  HTTPGetAction.protocol JobSpec.scheduling KeyToPath.user NodeSpec.podPreemptionPolicy
  PersistentVolumeClaimStatus.healthStatus PodCertificateProjection.user PodSpec.evictionResponders
  PodStatus.volumeHealth ProjectedVolumeSource.defaultUser ResourceSliceSpec.partitionTypeAttribute
  ResourceSliceSpec.skipNodeOperations SecretVolumeSource.defaultUser ServiceAccountTokenProjection.user
  VolumeMount.bindMountOptions`
  .trim()
  .split(/\s+/);

const context = {
  namespace: "default",
  newUid: () => "uid",
  warn: () => {},
  now: "2020-01-01T00:00:00Z",
  user: { name: "admin", groups: [] },
};

test("no kind stores a gated field, wherever the schema allows it", () => {
  const submitted = new Set<string>();
  for (const kind of allKinds) {
    if (kind.stored === false || kind.kind === "CustomResourceDefinition") continue;
    const root = { $ref: `#/components/schemas/${kind.schemaName}` };
    const newObject = () => decode(kind.schemaName, filled(root)).object as KubeObject;
    const before = fieldsOf(root, newObject());
    const reached = gated.filter((field) => before.includes(field));
    if (reached.length === 0) continue;
    for (const field of reached) submitted.add(field);

    const created = newObject();
    kind.dropDisabledFields?.(created);
    kind.prepareCreate?.(created, context);
    const updated = newObject();
    kind.dropDisabledFields?.(updated);
    kind.subresources?.["status"]?.prepareUpdate?.(updated, created, context);
    const kept = [created, updated].flatMap((object) => fieldsOf(root, object));
    assert.deepEqual(
      gated.filter((field) => kept.includes(field)),
      [],
      kind.kind,
    );
  }
  assert.deepEqual([...submitted].sort(), gated.toSorted());
});

/** Returns a value in which every field is set, except for times, quantities and other special types. */
function filled(schema: Schema): unknown {
  const name = referencedName(schema);
  if (name !== undefined) {
    const { properties } = schemaOf(name);
    const fields = Object.entries(properties ?? {}).map(([field, each]) => [field, filled(each)]);
    return properties && Object.fromEntries(fields.filter(([, value]) => value !== undefined));
  }
  if (schema.items !== undefined) return [filled(schema.items)].filter((each) => each !== undefined);
  if (schema.type === "object") return { key: filled(schema.additionalProperties as Schema) ?? "1" };
  return { string: "text", integer: 1, boolean: true }[schema.type as string];
}

/** Returns DEFINITION.FIELD for each field of the value, at any depth. */
function fieldsOf(schema: Schema, value: unknown): string[] {
  if (typeof value !== "object" || value === null) return [];
  const name = referencedName(schema);
  const element = schema.items ?? (schema.additionalProperties as Schema);
  if (name === undefined) return Object.values(value).flatMap((each) => fieldsOf(element, each));
  return Object.entries(value).flatMap(([field, each]) => [
    `${name.split(".").at(-1)}.${field}`,
    ...fieldsOf(schemaOf(name).properties?.[field] ?? {}, each),
  ]);
}
