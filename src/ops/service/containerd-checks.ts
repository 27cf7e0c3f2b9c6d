/** Reports the standard paths that do not lead to a running node's containerd, and the drop-ins that it ignores. */
import { nodePaths } from "#cluster/state/paths.ts";
import type { NodePaths } from "#cluster/state/paths.ts";
import { readIfExists } from "#lib/host/files.ts";
import { dropInErrorsPath } from "#node/kubelet/containerd/drop-ins.ts";
import { findDaemon } from "#node/kubelet/containerd/processes.ts";
import { warning } from "#ops/diagnostics/problem.ts";
import type { Note, Problem } from "#ops/diagnostics/problem.ts";
import {
  hasStandardBlobs,
  isDockerInstalled,
  lacksStandardBlobs,
  StandardContainerdPaths,
  standardContent,
  standardSocket,
} from "./containerd-paths.ts";

const restart = 'run "trivet restart"';

export async function containerdLayoutProblems(dataDir: string): Promise<(Problem | Note)[]> {
  const paths = nodePaths(dataDir);
  if (findDaemon(paths.containerd) === undefined) return [];
  const errors = readIfExists(dropInErrorsPath(paths.containerd))?.split("\n") ?? [];
  return [
    ...errors.map((error) =>
      warning(
        "containerd ignores a drop-in file",
        `${error}.`,
        `Correct or remove the file, and ${restart}.`,
      ),
    ),
    ...(await pathNotes(paths)),
  ];
}

async function pathNotes(paths: NodePaths): Promise<Note[]> {
  const standard = new StandardContainerdPaths(paths);
  if (standard.hasSocket && standard.hasContent) return [];
  const title = `${standard.hasSocket ? standardContent : standardSocket} does not lead to this node's containerd`;
  const note = (cause: string, nextStep: string): Note[] => [{ severity: "note", title, cause, nextStep }];
  const owner = await standard.findSocketOwner();
  if (owner !== undefined) {
    const alternative = isDockerInstalled()
      ? ""
      : `, or free the path ("systemctl disable --now containerd") and ${restart}`;
    return note(
      `The path is not available, because ${owner}.`,
      `Give ${paths.containerdSocket} to software that needs the socket${alternative}.`,
    );
  }
  if (standard.hasSocket && lacksStandardBlobs())
    return note(
      "The root file system is read-only.",
      `If software needs the path, create ${standardContent}/blobs in the image.`,
    );
  return standard.hasSocket && hasStandardBlobs()
    ? note("It holds the images of another containerd.", `If they are unused, delete them and ${restart}.`)
    : note("The node takes a free path only when it starts.", `To take it, ${restart}.`);
}
