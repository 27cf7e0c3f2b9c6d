/**
 * Implements `trivet recover` for a cluster that has lost its Raft quorum. The survivor with the newest log becomes the
 * only voter. A `Survey` is one member's report of its log position and of the membership. A witness only votes, so the
 * cluster cannot continue from it.
 */
import { existsSync } from "node:fs";
import * as v from "valibot";
import { waitUntil } from "#lib/async/wait.ts";
import { errorMessage, NotRunningError, StatusError } from "#lib/base/errors.ts";
import { splitHostPort } from "#lib/base/host-port.ts";
import type { OperationContext } from "#lib/async/progress.ts";
import type { RecoveryPlan, Survey } from "#cluster/recovery/recovery.ts";
import { planRecovery } from "#cluster/recovery/recovery.ts";
import { recoverStoppedNode, surveyStoppedNode } from "#cluster/recovery/stopped-node.ts";
import { isPortOpen } from "#lib/host/port-check.ts";
import { kubeconfigPath } from "#lib/host/paths.ts";
import { callManagement, queryManagement } from "#ops/admin-client/management-client.ts";
import { findNode, stopNode, stopTimeoutMs } from "#ops/service/process-control.ts";
import { startAndWait } from "#ops/setup/start.ts";
import type { StartOptions } from "#ops/setup/start.ts";

type Member = Survey["members"][number];

const requestTimeoutMs = 5_000;

const surveySchema = v.object({
  ...v.entriesFromList(["memberId", "clusterId"], v.string()),
  ...v.entriesFromList(["lastIndex", "lastTerm", "term", "committedIndex", "revision"], v.number()),
  voters: v.array(v.string()),
  members: v.array(
    v.object({
      ...v.entriesFromList(["id", "name", "address", "apiAddress", "failureDomain"], v.string()),
      witness: v.boolean(),
    }),
  ),
  ready: v.boolean(),
  leaderId: v.optional(v.string()),
});

interface PreparedRecovery {
  plan: RecoveryPlan;
  /** The log positions of the survivors, this node's first. */
  surveys: [Survey, ...Survey[]];
  running: boolean;
}

/** Queries all members and chooses the survivor to continue with. Changes nothing. */
export async function prepareRecovery(dataDir: string): Promise<PreparedRecovery> {
  const running = findNode(dataDir) !== undefined;
  const local = await readLocalSurvey(dataDir, running);
  const others = await Promise.all(
    local.members.filter(({ id }) => id !== local.memberId).map((member) => queryMember(dataDir, member)),
  );
  const surveys: PreparedRecovery["surveys"] = [
    local,
    ...others.filter((response) => typeof response === "object"),
  ];
  const witnessIds = others.filter((response) => typeof response === "string");
  return { plan: planRecovery(surveys, witnessIds), surveys, running };
}

export async function recoverCluster(
  context: OperationContext,
  { plan, surveys: [local], running }: PreparedRecovery,
  { dataDir, timeout }: Omit<StartOptions, "start">,
): Promise<void> {
  const isLocal = plan.newest.id === local.memberId;
  const endpoints = isLocal ? undefined : [plan.newest.apiAddress];
  await context.progress.step(`making ${plan.newest.name} the only voter`, async () => {
    if (isLocal && !running) {
      // The supervisor may be about to restart the node.
      await stopNode(dataDir, stopTimeoutMs);
      recoverStoppedNode(dataDir, plan, Date.now());
      return "takes effect at startup";
    }
    const body = { term: plan.term, lost: plan.lost.map(({ name }) => name) };
    await callManagement(dataDir, "POST", "recovery", body, 60_000, endpoints);
    return "done";
  });
  if (!running) await startAndWait(context, { dataDir, timeout, start: true });
  else
    await context.progress.step("waiting for the cluster to accept writes", async () => {
      if (
        await waitUntil(() => acceptsWrites(dataDir, endpoints), {
          timeoutMs: timeout * 1000,
          intervalMs: 200,
        })
      )
        return "ready";
      throw new Error('timed out waiting for the cluster to accept writes: see "trivet status"');
    });
}

async function readLocalSurvey(dataDir: string, running: boolean): Promise<Survey> {
  if (running) return readSurvey(dataDir);
  const survey = surveyStoppedNode(dataDir);
  if (survey === undefined)
    throw new Error(`there is no copy of the datastore in ${dataDir}: run this on another survivor`);
  return survey;
}

/**
 * Returns the member's log position, only the ID for a reachable witness, or undefined if the member is unreachable.
 * Throws if a reachable member does not report its position, because it might have the newest log.
 */
async function queryMember(dataDir: string, member: Member): Promise<Survey | string | undefined> {
  const { id, name, address, apiAddress } = member;
  if (apiAddress === "") return (await isPeerListening(address)) ? id : undefined;
  if (!existsSync(kubeconfigPath(dataDir)))
    throw new Error(
      `${kubeconfigPath(dataDir)} is missing: start this node first, so that it can query the other members`,
    );
  // Probe in parallel, so that the user waits for only one timeout per lost node.
  const isListening = isPeerListening(address);
  try {
    return await readSurvey(dataDir, [apiAddress]);
  } catch (error) {
    if (error instanceof NotRunningError && !(await isListening)) return undefined;
    throw new Error(`${name} is reachable but did not report its log position: ${errorMessage(error)}`, {
      cause: error,
    });
  }
}

/** Returns whether the datastore port at this address accepts connections. */
function isPeerListening(address: string): Promise<boolean> {
  const { host, port } = splitHostPort(address);
  return isPortOpen(host, port, requestTimeoutMs);
}

async function acceptsWrites(dataDir: string, endpoints?: string[]): Promise<boolean> {
  try {
    return (await readSurvey(dataDir, endpoints)).ready;
  } catch (error) {
    if (error instanceof NotRunningError || error instanceof StatusError) return false;
    throw error;
  }
}

async function readSurvey(dataDir: string, endpoints?: string[]): Promise<Survey> {
  const survey = await queryManagement(
    surveySchema,
    dataDir,
    "GET",
    "recovery",
    undefined,
    requestTimeoutMs,
    endpoints,
  );
  return { leaderId: undefined, ...survey };
}
