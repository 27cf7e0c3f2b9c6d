import assert from "node:assert/strict";
import { test } from "node:test";
import { isObject } from "#lib/base/json.ts";
import { allKinds } from "#kube/kinds/all.ts";
import type { Schema } from "#kube/kinds/schema.ts";
import { referencedName, schemaOf } from "#kube/kinds/schemas.ts";
import { generate } from "./generate.ts";

const kinds = [
  "Deployment",
  "ReplicaSet",
  "ReplicationController",
  "StatefulSet",
  "DaemonSet",
  "Job",
  "CronJob",
  "PodDisruptionBudget",
  "Service",
  "PersistentVolume",
  "PersistentVolumeClaim",
  "StorageClass",
  "VolumeAttributesClass",
  "CSIDriver",
  "CSINode",
  "CSIStorageCapacity",
];

/** Controllers copy values of these types as a whole, or write them, so their fields are not required. */
const opaqueTypes = /^(?:ObjectMeta|\w+Status|Container|Volume|PodSecurityContext|ResourceRequirements)$/;

/** The fields that no scenario sets. */
const exceptions = [
  // The API server sets these in a pod, or forbids them in a template.
  ...["priority", "preemptionPolicy", "overhead", "serviceAccount", "ephemeralContainers"].map(
    (field) => `PodSpec.${field}`,
  ),
  // Devices have recordings of their own, only the kubelet reads the override, and the others need feature gates.
  ...["resourceClaims", "hostnameOverride", "schedulingGroup", "evictionResponders"].map(
    (field) => `PodSpec.${field}`,
  ),
  "JobSpec.scheduling",
  // Scenarios share a cluster, so the API server must choose their ports.
  "ServicePort.nodePort",
  "ServiceSpec.healthCheckNodePort",
  // Only the kubelet reads the first. The others need a feature gate in upstream's test binaries.
  "CSIDriverSpec.serviceAccountTokenInSecrets",
  "CSIDriverSpec.preventPodSchedulingIfMissing",
  "TypedObjectReference.namespace",
  // A volume is reserved by namespace and name. The binder sets the rest.
  ...["apiVersion", "kind", "uid", "resourceVersion", "fieldPath"].map((field) => `ObjectReference.${field}`),
  // These volume types have been removed or need software on the node.
  ...[
    "awsElasticBlockStore",
    "azureDisk",
    "azureFile",
    "cephfs",
    "cinder",
    "fc",
    "flexVolume",
    "flocker",
    "gcePersistentDisk",
    "glusterfs",
    "iscsi",
    "photonPersistentDisk",
    "portworxVolume",
    "quobyte",
    "rbd",
    "scaleIO",
    "storageos",
    "vsphereVolume",
  ].map((field) => `PersistentVolumeSpec.${field}`),
];

test("the first 1,000 scenarios set every field of the workload, Service and storage kinds", () => {
  const [known, used] = [new Set<string>(), new Set<string>()];
  const visit = (value: unknown, schema: Schema, type: string): void => {
    const reference = referencedName(schema);
    if (reference !== undefined) return visit(value, schemaOf(reference), reference.split(".").at(-1)!);
    if (Array.isArray(value)) return value.forEach((item) => visit(item, schema.items!, type));
    if (!isObject(value) || !schema.properties || opaqueTypes.test(type)) return;
    for (const field of Object.keys(value))
      assert.ok(field in schema.properties, `${type} has no field ${field}`);
    for (const [field, child] of Object.entries(schema.properties)) {
      if ("metadata" in schema.properties && ["apiVersion", "kind", "status"].includes(field)) continue;
      known.add(`${type}.${field}`);
      if (value[field] === undefined || value[field] === null) continue;
      used.add(`${type}.${field}`);
      visit(value[field], child, type);
    }
  };
  const schemas = new Map(allKinds.map(({ kind, schemaName }) => [kind, schemaOf(schemaName)]));
  for (let seed = 0; seed < 1000; seed++) {
    for (const action of generate(seed).steps.flatMap(({ actions }) => actions)) {
      if (!("create" in action) || ![...kinds, "Pod"].includes(action.create.kind!)) continue;
      visit(action.create, schemas.get(action.create.kind!)!, action.create.kind!);
    }
  }
  assert.deepEqual(
    kinds.filter((kind) => !used.has(`${kind}.metadata`)),
    [],
  );
  assert.deepEqual([...known.difference(used)].sort(), exceptions.toSorted());
});
