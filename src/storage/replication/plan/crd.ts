/** The CustomResourceDefinition of ReplicatedVolume. */
import type { KubeObject } from "#kube/kinds/object.ts";
import { failoverCondition } from "#kube/kinds/storage/replicated-volume.ts";
import { crdOf, object, stringField } from "#kube/kinds/apiextensions/own-crds.ts";
import { replicatedVolumes } from "./resources.ts";

/** Increase the revision in each release that changes the schema. */
const schemaRevision = 3;
const revisionAnnotation = `${replicatedVolumes.group}/schema-revision`;

export function replicatedVolumeCrd(): KubeObject {
  const spec = {
    claim: stringField("The namespace and name of the PersistentVolumeClaim."),
    storageClassName: stringField("The StorageClass, which selects the directory and the nodes for copies."),
    origin: stringField("The node on which the first copy was created."),
    writeThrough: {
      description: "Whether the copies flush each write. A change takes effect when they next connect.",
      type: "boolean",
    },
    moveFrom: stringField("A node whose copy is to be rebuilt elsewhere. The field is cleared afterwards."),
    export: exportSchema(),
  };
  const crd = crdOf(replicatedVolumes, {
    shortNames: ["rv"],
    schema: object(
      "The copies of a replicated PersistentVolume. Trivet creates and deletes this object.",
      {
        spec: object("The identity of the volume.", spec, ["claim", "storageClassName", "origin"]),
        status: statusSchema(),
      },
      ["spec"],
    ),
    columns: [
      ["Claim", ".spec.claim"],
      ["Phase", ".status.phase"],
      ["Primary", ".status.primary"],
      ["Secondary", ".status.secondary"],
      ["Progress", ".status.progress"],
      ["Failover", `.status.conditions[?(@.type=="${failoverCondition}")].status`],
    ],
    hasStatus: true,
  });
  return {
    ...crd,
    metadata: { ...crd.metadata, annotations: { [revisionAnnotation]: String(schemaRevision) } },
  };
}

/** The API server prunes the fields that the CRD of an earlier release lacks. */
export function isOutdatedCrd({ metadata }: KubeObject): boolean {
  return Number(metadata.annotations?.[revisionAnnotation] ?? 0) < schemaRevision;
}

function exportSchema(): object {
  const client = { node: stringField("The node's name."), address: stringField("The node's IP address.") };
  const fields = {
    clients: {
      description: "The nodes that may mount the volume.",
      type: "array",
      items: object("One node.", client, Object.keys(client)),
    },
    mountOptions: stringList("The mount options of the PersistentVolume."),
    suspendedOn: stringField(
      "A primary that stops exporting the volume, so that the secondary can take over.",
    ),
  };
  return object("The NFS export of a shared volume that is in use.", fields, ["clients", "mountOptions"]);
}

function statusSchema(): object {
  const copySet = {
    epoch: integerField("Increases with each change of primary or current."),
    primary: stringField("The only node that may serve the volume."),
    current: stringList("The nodes whose copies have every acknowledged write."),
    datastoreId: stringField("The ID of the datastore for which these fields hold."),
  };
  const report = {
    node: stringField("The reporting node."),
    state: stringField("Primary, Synced, Syncing, Idle, Failed or Missing."),
    epoch: integerField("The epoch that the node had read."),
    address: stringField("The address at which the copy accepts its peer."),
    inUse: { description: "Whether the volume is mounted on the node.", type: "boolean" },
    writeThrough: { description: "Whether the copy flushes each write.", type: "boolean" },
    lastWriteTime: { ...stringField("When an idle copy last changed."), format: "date-time" },
    syncedPercent: integerField("The progress of a synchronization."),
    failures: integerField("The number of errors since the copy last worked."),
    error: stringField("The last error."),
    lastKnown: object(
      "The state on the node's own disk, during a verification.",
      copySet,
      Object.keys(copySet),
    ),
  };
  const fields = {
    ...copySet,
    forcedEpoch: integerField("The epoch in which an administrator promoted a stale copy."),
    switchEpoch: integerField(
      "The epoch in which an administrator chose the secondary of two differing copies.",
    ),
    secondary: stringField("The node that should have the second copy."),
    desiredPrimary: stringField("The node that should take over once it is current."),
    failover: stringField('Is "fast" if the pods may be replaced without fencing.'),
    nodes: stringList("Every node that may store a copy."),
    copies: {
      description: "The nodes' reports on their copies. A report is out of date while its node is down.",
      type: "array",
      items: object("One node's report.", report, ["node", "state", "epoch"]),
    },
    phase: stringField("Creating, Healthy, Rebuilding, Degraded, Verifying or Unavailable."),
    message: stringField("The reason for the phase, and what to do."),
    progress: stringField("The progress of a rebuild."),
    degradedSince: timeField("When the volume stopped having two current copies."),
    comparison: comparisonSchema(),
    unreadableOn: stringField("The node whose copy the last comparison failed to read."),
    lastComparisonTime: timeField(
      "When the last comparison ended. The condition CopiesMatch has its result.",
    ),
    conditions: conditionsSchema(),
  };
  const required = [...Object.keys(copySet), "nodes", "copies", "phase"];
  return object("The state of the copies. Editing it can lose data.", fields, required);
}

function comparisonSchema(): object {
  const suspect = {
    block: integerField("The number of the block."),
    checksums: stringList("The block's checksum on each node."),
  };
  const fields = {
    nodes: stringList("The nodes whose copies are compared."),
    nextBlock: integerField("The number of 4 KiB blocks that have been read."),
    totalBlocks: integerField("The number of blocks in a copy."),
    suspects: {
      description: "The blocks that did not match, possibly because they were being written.",
      type: "array",
      items: object("One block.", suspect, Object.keys(suspect)),
    },
    rechecks: integerField("How often the suspects have been read again."),
    epoch: integerField("The epoch of those rechecks."),
    updateTime: timeField("When the last step started."),
  };
  const error = stringField("The reason why the comparison makes no progress.");
  return object("A running comparison of the copies' contents.", { ...fields, error }, Object.keys(fields));
}

function conditionsSchema(): object {
  const fields = {
    type: stringField("The name of the condition."),
    status: stringField("True, False or Unknown."),
    reason: stringField("The cause, in one word."),
    message: stringField("The cause, and what to do."),
    lastTransitionTime: timeField("When the status last changed."),
  };
  const items = object("One condition.", fields, ["type", "status"]);
  return { description: "Observations that are independent of the phase.", type: "array", items };
}

function timeField(description: string): object {
  return { ...stringField(description), format: "date-time" };
}

/** The limits keep bigints out of the code that calculates with these fields. */
function integerField(description: string): object {
  return { description, type: "integer", minimum: Number.MIN_SAFE_INTEGER, maximum: Number.MAX_SAFE_INTEGER };
}

function stringList(description: string): object {
  return { description, type: "array", items: { type: "string" } };
}
