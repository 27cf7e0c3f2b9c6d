/** The child process that imports a node's archives and applies its manifests. It sends the problems, and exits. */
import { readFolderRecord, writeFolderRecord } from "#cluster/state/folder-records.ts";
import { applyRuntimeFixes } from "#lib/host/runtime-fixes.ts";
import { withAdminClient } from "#ops/admin-client/node-access.ts";
import { importArchives } from "./archives.ts";
import { applyManifests } from "./manifests.ts";
import type { FileProblem, FolderJob } from "./watcher.ts";

/** A webhook may take 30 s to fail. */
const deadlineMs = 40_000;

applyRuntimeFixes();

process.once("disconnect", () => process.exit());
process.once("message", (job: FolderJob) => {
  void handleFiles(job).then((problems) => process.send?.(problems, () => process.exit()));
});

/** The images come first, so that this node's new pods find them. */
async function handleFiles({ dataDir, archives, manifests }: FolderJob): Promise<FileProblem[]> {
  const problems = await importArchives(dataDir, Object.keys(archives));
  if (Object.keys(manifests).length === 0) return problems;
  const memory = {
    objects: readFolderRecord(dataDir, "objects"),
    histories: readFolderRecord(dataDir, "histories"),
  };
  problems.push(
    ...(await withAdminClient(dataDir, (client) => applyManifests(client, manifests, memory), {
      deadlineMs,
    })),
  );
  writeFolderRecord(dataDir, "histories", memory.histories);
  writeFolderRecord(dataDir, "objects", memory.objects);
  return problems;
}
