/** Reports volumes without an API object, and API objects without data, in `trivet status`. */
import { StatusError } from "#lib/base/errors.ts";
import type { Client } from "#kube/client/types.ts";
import type { Problem } from "#ops/diagnostics/problem.ts";
import { subjectOf } from "#ops/diagnostics/problem.ts";
import { takeInventory, usesLocalStorage } from "./inventory.ts";
import type { VolumeEntry } from "./inventory.ts";
import { formatHandle } from "./plan/calls.ts";
import { formatVolumeSize } from "./plan/placement.ts";

/** Queries no node in a cluster without local storage, because a query makes the node load that code. */
export async function readVolumeProblems(client: Client, nodeClient: Client): Promise<Problem[]> {
  try {
    if (!(await usesLocalStorage(client))) return [];
    const { entries, unchecked } = await takeInventory(client, nodeClient);
    const failed = unchecked.filter(
      ({ node, isExpected }) => !isExpected && entries.some((each) => each.node === node),
    );
    return [
      ...entries.flatMap(problemOf),
      ...failed.map(({ node, reason }) => notChecked(`node ${node}: ${reason}`)),
    ];
  } catch (error) {
    if (!(error instanceof StatusError)) throw error;
    return [notChecked(error.message)];
  }
}

function problemOf(entry: VolumeEntry): Problem | [] {
  const { state, node, stored, reference, reason = "" } = entry;
  const name = formatHandle(entry);
  const object = reference?.object ?? { apiVersion: "v1", kind: "Node", metadata: { name: node } };
  const subject = subjectOf(object.apiVersion ?? "", object.kind ?? "", object);
  const data = reference?.owner ? `The data of ${reference.owner}` : "The data";
  // The volume's phase is reported instead, with advice that considers its other copies.
  if (state === "missing" && entry.replication !== undefined) return [];
  if (entry.copy === "leftover")
    return {
      severity: "warning",
      subject,
      title: "has a leftover copy of a volume",
      cause: `${entry.id} (${formatVolumeSize(stored!.sizeBytes)}) of ${stored!.owner} no longer uses this node.`,
      nextStep: `Run "trivet volumes remove ${name}" to delete the copy.`,
    };
  switch (state) {
    case "orphaned":
      return {
        severity: "warning",
        subject,
        title: `has a ${stored!.isSnapshot ? "snapshot" : "volume"} without an object`,
        cause: `${entry.id} (${formatVolumeSize(stored!.sizeBytes)}) was created for ${stored!.owner}.`,
        nextStep: `Run "trivet volumes adopt ${name}" to use it, or "trivet volumes remove ${name}" to delete it.`,
      };
    case "moved":
      return {
        severity: "failure",
        subject,
        title: "names the wrong node",
        cause: `${data} is on node ${node}, not on ${reference!.node}.`,
        nextStep: `Run "trivet volumes adopt ${name}".`,
      };
    case "missing":
      return {
        severity: "failure",
        subject,
        title: "has no data",
        cause: `${data} was on node ${node}, but ${reason}.`,
        nextStep:
          object.kind === "PersistentVolume" && reference?.owner
            ? `Rejoin the node with its volumes, or run "trivet backups restore-volumes NAME --pvc ${reference.owner}" with a backup from before the loss. Delete the PVC and this object only if no backup has the data.`
            : "Rejoin the node with its volumes. If the data is lost, delete this object and any VolumeSnapshot of it.",
      };
    case "unreadable":
      return {
        severity: "failure",
        subject,
        title: "has unreadable data",
        cause: reason,
        nextStep: `Check the disks of node ${node}.`,
      };
    case "ok":
    case "trashed":
    case "unknown":
      return [];
  }
}

function notChecked(cause: string): Problem {
  return {
    severity: "warning",
    title: "local volumes not checked",
    cause,
    nextStep: 'Run "trivet volumes".',
  };
}
