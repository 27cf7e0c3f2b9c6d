/**
 * Collects the report for `trivet status`: the node's own status, and checks that run in the command's process. The
 * resilience check reports which workloads would survive a node failure.
 */
import { errorMessage, NotRunningError, StatusError } from "#lib/base/errors.ts";
import { httpsTransport } from "#kube/client/https-transport.ts";
import { readKubeconfig } from "#kube/client/kubeconfig.ts";
import { listReplicatedVolumes } from "#kube/client/replicated-volumes.ts";
import type { ResilienceReport } from "#kube/contracts/resilience-report.ts";
import { judgeQuorum } from "#cluster/recovery/quorum.ts";
import type { QuorumVerdict } from "#cluster/recovery/quorum.ts";
import { ownKubeconfigPath } from "#cluster/state/api-servers.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { apiAccessOf, withConnection } from "#ops/admin-client/node-access.ts";
import type { Problem } from "#ops/diagnostics/problem.ts";
import { summarizeVolume, volumeFailoverProblems } from "#ops/diagnostics/replication.ts";
import type { VolumeSummary } from "#ops/diagnostics/replication.ts";
import { clockProblem, fullDiskProblem } from "#ops/service/host-problems.ts";
import { findNode, runningVersion } from "#ops/service/process-control.ts";
import { hostRangeProblems } from "#ops/service/range-checks.ts";
import type { RecentRestarts } from "#ops/service/restarts.ts";
import { recentRestarts, explainUnresponsive } from "#ops/service/restarts.ts";
import type { NodeStatus } from "#ops/status/node-status.ts";
import { needsRestore, readStatus } from "#ops/status/node-status.ts";
import type { ProblemCheck } from "#ops/status/problems.ts";
import { readProblems, createListCachingClients } from "#ops/status/problems.ts";
import { explainWorkerError, sandboxProblem } from "#ops/status/readiness.ts";
import { readWitnessStatus } from "#ops/status/witness-status.ts";
import { readReboot } from "#ops/reboot/record-client.ts";
import { describeReboot } from "#ops/reboot/record.ts";
import { releaseStatus } from "#ops/upgrade/release-status.ts";
import type { ReleaseStatus } from "#ops/upgrade/release-status.ts";
import { readFolderRecord } from "#cluster/state/folder-records.ts";
import { readNodeSettings } from "#cluster/state/node-settings.ts";

export type Resilience = ResilienceReport | { notChecked: string };

export interface StatusReport extends NodeStatus, ReleaseStatus {
  /** Set if the node exited unexpectedly, and was or will be restarted. */
  restarts?: RecentRestarts;
  /** Describes a rolling reboot that is running, postponed or has failed. */
  reboot?: string;
  /** What the other members report. Present only if this node cannot write. */
  quorum?: QuorumVerdict;
  /** Facts about this host that need no action. */
  notes?: string[];
  resilience?: Resilience;
  problems?: Problem[];
  replicatedVolumes?: VolumeSummary[];
}

const peersAdvice =
  'if the control-plane nodes have new addresses, run "trivet restart --peers NAME=ADDRESS"';
const surveyTimeoutMs = 2_000;

interface ReportOptions {
  dataDir: string;
  /** The version of the command. */
  version: string;
  /** Skips the checks that list objects. */
  isBrief: boolean;
  addonChecks: readonly ProblemCheck[];
}

/** Reports on a control-plane node or a witness (a node that only votes in the datastore). It need not be running. */
export async function collectStatus(identity: NodeIdentity, options: ReportOptions): Promise<StatusReport> {
  const { dataDir, version, isBrief } = options;
  const isWitness = identity.role === "witness";
  const status = await (isWitness ? readWitnessStatus(dataDir) : readStatus(dataDir).catch(ignoreStopped));
  const exclusion = status && (await checkExclusion(dataDir, identity, status));
  // The node's own view of the cluster is obsolete, and would suggest a recovery.
  if (exclusion !== undefined)
    return { ...stoppedStatus(identity.name, version, dataDir), reason: exclusion };
  const readsCluster = status !== undefined && !isWitness && !isBrief;
  const restarts = recentRestarts(dataDir);
  const reason =
    status && needsRestore(status) ? await withRestoreAdvice(status, dataDir) : sandboxProblem(dataDir);
  const workloads = readsCluster ? await checkWorkloads(status, options) : undefined;
  const ranges = checkRanges(identity, workloads?.problems);
  const warnings = [
    fullDiskProblem(dataDir),
    ...ranges.warnings,
    ...folderWarnings(dataDir),
    ...(status?.warnings ?? []),
    status && isolationWarning(status),
  ].filter((each) => each !== undefined);
  return {
    ...(status ?? stoppedStatus(identity.name, version, dataDir)),
    ...(reason !== undefined && { ready: false, reason }),
    ...(warnings.length > 0 && { warnings }),
    ...(readsCluster && (await checkQuorum(status, dataDir))),
    ...(ranges.notes.length > 0 && { notes: ranges.notes }),
    ...workloads,
    ...(await releaseStatus(dataDir, identity, version, readsCluster && status.ready)),
    ...(readsCluster && status.ready && (await rebootStatus(dataDir))),
    ...(restarts && { restarts }),
  };
}

export async function collectWorkerStatus(identity: NodeIdentity, { dataDir, version }: ReportOptions) {
  const running = findNode(dataDir) !== undefined;
  const restarts = recentRestarts(dataDir);
  const problem = running
    ? await probeApi(dataDir, identity).catch((error) => diagnoseWorker(dataDir, identity, error))
    : undefined;
  const sandbox = sandboxProblem(dataDir);
  const ranges = checkRanges(identity);
  const warnings = [
    fullDiskProblem(dataDir),
    problem && `${problem.isRevoked ? "" : "failed to reach the API: "}${problem.message}`,
    sandbox,
    ...ranges.warnings,
    ...folderWarnings(dataDir),
  ].filter((each) => each !== undefined);
  const report = {
    node: identity.name,
    role: "worker",
    running,
    ...(running ? {} : { reason: explainUnresponsive(dataDir) }),
    version: runningVersion(dataDir) ?? version,
    ...(await releaseStatus(dataDir, identity, version, false)),
    ...(restarts && { restarts }),
    ...(warnings.length > 0 && { warnings }),
    ...(ranges.notes.length > 0 && { notes: ranges.notes }),
  };
  return { report, isHealthy: running && !problem?.isRevoked && sandbox === undefined };
}

/** The record outlasts the setting of a folder. */
function folderWarnings(dataDir: string): string[] {
  const problems = Object.entries(readFolderRecord(dataDir, "problems"));
  if (problems.length === 0) return [];
  const { "image-dir": imageDir, "manifest-dir": manifestDir } = readNodeSettings(dataDir);
  return (imageDir ?? manifestDir) === undefined
    ? []
    : problems.map(([path, message]) => `${path}: ${message}`);
}

/** A conflict can cut the node off before it has reported the conflict, so the command checks its own host too. */
function checkRanges(
  identity: NodeIdentity,
  reported: readonly Problem[] = [],
): { warnings: string[]; notes: string[] } {
  const found = hostRangeProblems(identity).filter(
    ({ cause }) => !reported.some((each) => each.cause.includes(cause)),
  );
  return {
    warnings: found.flatMap(({ severity, cause, nextStep }) =>
      severity === "note" ? [] : `${cause}; ${nextStep}`,
    ),
    notes: found.flatMap(({ severity, cause }) => (severity === "note" ? `network: ${cause}` : [])),
  };
}

async function rebootStatus(dataDir: string): Promise<Pick<StatusReport, "reboot">> {
  const reboot = await readReboot(dataDir, 2_000).then(
    (record) => record && describeReboot(record),
    (error: Error) => `not checked (${error.message})`,
  );
  return reboot === undefined ? {} : { reboot };
}

async function withRestoreAdvice({ reason }: NodeStatus, dataDir: string): Promise<string> {
  const { restoreAdvice } = await import("#ops/backup/restore-advice.ts");
  return `${reason}; ${await restoreAdvice(dataDir, Date.now())}`;
}

/** Discovery needs no quorum, but unlike the version, it needs a certificate that the cluster still accepts. */
async function probeApi(dataDir: string, identity: NodeIdentity): Promise<undefined> {
  await withConnection(apiAccessOf(dataDir, identity), (api) => api.getPath("/api"), {
    deadlineMs: 2_000,
  });
}

async function diagnoseWorker(dataDir: string, identity: NodeIdentity, error: unknown) {
  const problem = explainWorkerError(dataDir, error);
  if (problem.isRevoked || clockProblem(dataDir) !== undefined) return problem;
  const { findExclusion } = await import("./exclusion.ts");
  const exclusion = await findExclusion(dataDir, identity, identity.endpoints);
  if (exclusion !== undefined) return { message: exclusion, isRevoked: true };
  return { ...problem, message: `${problem.message}; ${peersAdvice}` };
}

/** A recovery drops the lost members, so nobody calls them, and they know only the survivor's address of that time. */
function isolationWarning({ node, highAvailability }: NodeStatus): string | undefined {
  const servers = highAvailability.members.filter(({ name, witness }) => name !== node && !witness);
  if (highAvailability.external !== undefined || servers.length === 0 || servers.some(({ online }) => online))
    return undefined;
  return `this node reaches no other control-plane node; ${peersAdvice}`;
}

/** A node that has a quorum and reaches all other control-plane nodes needs no check. */
async function checkExclusion(
  dataDir: string,
  identity: NodeIdentity,
  { highAvailability: { members, failuresToQuorumLoss, external } }: NodeStatus,
): Promise<string | undefined> {
  const servers = members.filter(({ name, apiAddress }) => name !== identity.name && apiAddress !== "");
  if (external !== undefined || (failuresToQuorumLoss >= 0 && servers.every(({ online }) => online)))
    return undefined;
  const endpoints = new Set([...servers.map(({ apiAddress }) => apiAddress), ...identity.endpoints]);
  return (await import("./exclusion.ts")).findExclusion(dataDir, identity, [...endpoints]);
}

function ignoreStopped(error: unknown): undefined {
  if (!(error instanceof NotRunningError)) throw error;
}

async function checkQuorum(
  { highAvailability }: NodeStatus,
  dataDir: string,
): Promise<Pick<StatusReport, "quorum">> {
  if (highAvailability.failuresToQuorumLoss >= 0 || highAvailability.external !== undefined) return {};
  const { createMemberQuery, readSurvey, surveyMembers } = await import("./member-survey.ts");
  try {
    const local = await readSurvey(dataDir, surveyTimeoutMs);
    return {
      quorum: judgeQuorum(await surveyMembers(local, createMemberQuery(dataDir, local, surveyTimeoutMs))),
    };
  } catch (error) {
    // The node has stopped since it reported its status.
    if (error instanceof NotRunningError || error instanceof StatusError) return {};
    throw error;
  }
}

/** A check that fails is reported as not checked, because that is when the rest of the status is needed most. */
async function checkWorkloads(
  status: NodeStatus,
  { dataDir, version, addonChecks }: ReportOptions,
): Promise<Pick<StatusReport, "resilience" | "problems" | "replicatedVolumes">> {
  if (status.highAvailability.failuresToQuorumLoss < 0)
    return { resilience: { notChecked: "this node has no datastore quorum" } };
  const { readReport } = await import("#control-plane/manager/resilience-report.ts");
  const access = readKubeconfig(ownKubeconfigPath(dataDir)).transport;
  const transport = httpsTransport({ ...access, connectTimeoutMs: 2_000 });
  const clientWithDeadline = createListCachingClients({
    transport: transport.handler,
    userAgent: `trivet-status/${version}`,
  });
  const isFencing = status.addons.enabled.includes("fencing");
  try {
    const [resilience, problems, volumes] = await Promise.all([
      readReport(clientWithDeadline, isFencing).catch((error) => ({ notChecked: errorMessage(error) })),
      readProblems(clientWithDeadline, addonChecks),
      // `readProblems` shares this list, and reports its failure.
      listReplicatedVolumes(clientWithDeadline(2_000)).catch(() => undefined),
    ]);
    const hasVolumes = volumes !== undefined && volumes.length > 0;
    problems.push(...volumeFailoverProblems(status, hasVolumes));
    return {
      resilience,
      ...(problems.length > 0 && { problems }),
      ...(hasVolumes && { replicatedVolumes: volumes.map(summarizeVolume) }),
    };
  } finally {
    await transport.close();
  }
}

function stoppedStatus(node: string, version: string, dataDir: string): NodeStatus {
  return {
    ready: false,
    node,
    version,
    reason: explainUnresponsive(dataDir),
    highAvailability: {
      enabled: false,
      leader: "",
      term: 0,
      revision: 0,
      failuresToQuorumLoss: -1,
      members: [],
      voterTarget: 0,
      decisions: [],
    },
    addons: { enabled: [], disabled: [] },
  };
}
