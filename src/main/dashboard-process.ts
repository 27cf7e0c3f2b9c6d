/**
 * The entry point of the child process that the web dashboard add-on starts for three tasks: listing who changed which
 * objects, restoring an earlier version of an object, and reporting which workloads a node failure would
 * interrupt ("risks"). Earlier versions come from the undo journal, the node's on-disk log of object changes. Live
 * objects are read and written as the requesting user.
 */
import type { HttpHandler } from "#lib/base/http.ts";
import { queryAuthors } from "#ops/query/authors.ts";
import { currentJournal } from "#ops/query/history-source.ts";
import { ownKubeconfigPath } from "#cluster/state/api-servers.ts";
import { createClient } from "#kube/client/client.ts";
import { httpsTransport } from "#kube/client/https-transport.ts";
import { readKubeconfig } from "#kube/client/kubeconfig.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { customResourceDefinitions } from "#kube/kinds/resources.ts";
import { listTrackedObjects } from "#ops/undo/object-client.ts";
import type { WorkerTask, ChangeHistory } from "#dashboard/protocol.ts";
import { serveWorkerTasks } from "#dashboard/server/worker-process.ts";
import { readHistory } from "#dashboard/server/history.ts";
import { undo } from "#dashboard/server/undo.ts";
import { readReport } from "#control-plane/manager/resilience-report.ts";
import { readStatus } from "#ops/status/node-status.ts";
import { applyRuntimeFixes } from "#lib/host/runtime-fixes.ts";

applyRuntimeFixes();

const userAgent = "trivet-dashboard";
const undoTimeoutMs = 20_000;

if (import.meta.main) serveWorkerTasks((request, api) => handleRequest(process.argv[2]!, request, api));

async function handleRequest(dataDir: string, request: WorkerTask, transport: HttpHandler): Promise<unknown> {
  if (request.task === "risks") {
    const { addons } = await readStatus(dataDir);
    const clientWithDeadline = (deadlineMs: number) => createClient({ transport, userAgent, deadlineMs });
    return readReport(clientWithDeadline, addons.enabled.includes("fencing"));
  }
  const [journal, customResourceDefinitions] = await Promise.all([
    currentJournal(dataDir),
    listCrds(dataDir),
  ]);
  if (journal === undefined) {
    if (request.task === "undo") throw new Error("undo history is off");
    return { changes: [], notes: [] } satisfies ChangeHistory;
  }
  const viewer = {
    client: createClient({ transport, userAgent, deadlineMs: 40_000 }),
    journal,
    definitions: customResourceDefinitions,
  };
  if (request.task === "undo")
    return undo(viewer, request.request, {
      clock: systemClock,
      timeoutMs: undoTimeoutMs,
      readNewChanges: async () => (await currentJournal(dataDir, journal.end.revision))?.changes ?? [],
    });
  const history = await readHistory(viewer, request.scope);
  const revisions = history.changes.map(({ revision }) => revision);
  const { authors } = await queryAuthors(dataDir, revisions);
  const users = new Map(authors.map(({ revision, user, as }) => [revision, as ?? user]));
  for (const change of history.changes) change.user = users.get(change.revision);
  return history;
}

async function listCrds(dataDir: string): Promise<KubeObject[]> {
  const transport = httpsTransport(readKubeconfig(ownKubeconfigPath(dataDir)).transport);
  try {
    return await listTrackedObjects(
      createClient({ transport: transport.handler, userAgent }),
      customResourceDefinitions,
    );
  } finally {
    await transport.close();
  }
}
