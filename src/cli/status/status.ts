/**
 * `trivet status`: prints the state of the node and its cluster. Members and voters are those of the Raft datastore. A
 * witness is a member that counts toward quorum but runs no pods.
 */
import { formatDuration } from "#kube/kinds/time.ts";
import { requireControlPlane, requireNode } from "#ops/admin-client/node-access.ts";
import { formatBackupStatus as backupLines } from "#ops/backup/status-lines.ts";
import type { Problem } from "#ops/diagnostics/problem.ts";
import type { VolumeSummary } from "#ops/diagnostics/replication.ts";
import { collectStatus, collectWorkerStatus } from "#ops/inspect/status-report.ts";
import type { StatusReport } from "#ops/inspect/status-report.ts";
import type { CommandContext } from "../shared/context.ts";
import { clockProblem } from "#ops/service/host-problems.ts";
import { describeProblem } from "./problems.ts";
import { resilienceLines } from "./resilience.ts";
import { restartsLine } from "#ops/service/restarts.ts";
import { waitReady } from "#ops/status/readiness.ts";
import type { NodeStatus } from "#ops/status/node-status.ts";
import type { ReleaseStatus } from "#ops/upgrade/release-status.ts";
import { readVolumeProblems } from "#storage/local/problems.ts";
import { json, printable, table } from "../shared/output.ts";

type StatusFormat = "pretty" | "json" | "yaml" | "short";

const problemsShownMax = 8;

export async function statusCommand(
  context: CommandContext,
  flags: { dataDir: string; waitReady?: boolean; timeout: number; addon?: string; format: StatusFormat },
): Promise<void> {
  const { dataDir, format } = flags;
  const { version, progress } = context;
  const identity = requireNode(dataDir);
  if (flags.waitReady)
    await waitReady(dataDir, {
      timeoutMs: flags.timeout * 1000,
      report: (line) => progress.line(line),
    });
  if (flags.addon !== undefined && flags.addon !== "all") {
    requireControlPlane(dataDir);
    const { readAddonStatus } = await import("#migration/microk8s/addons.ts");
    return context.print(await readAddonStatus(dataDir, flags.addon, "trivet"));
  }
  // The status of workers and witnesses is read without TLS, so no certificate error would reveal a wrong clock.
  const clock = identity.role === "control-plane" ? undefined : clockProblem(dataDir);
  if (clock !== undefined) progress.line(`warning: ${clock}`);
  const options = { dataDir, version, isBrief: format === "short", addonChecks: [readVolumeProblems] };
  if (identity.role === "worker") {
    const { report, isHealthy } = await collectWorkerStatus(identity, options);
    const state = report.running
      ? `running; ${report.warnings?.[0] ?? 'for the cluster status, run "trivet status" on a control-plane node'}`
      : `not running: ${report.reason}`;
    const warnings = (report.warnings ?? []).slice(report.running ? 1 : 0).map((each) => `warning: ${each}`);
    const details = [...releaseLines(report), ...(report.notes ?? []), ...warnings];
    context.print(await render(format, report, [`worker ${report.node} is ${state}`, ...details]));
    if (!isHealthy) process.exitCode = 1;
  } else {
    const report = await collectStatus(identity, options);
    context.print(await render(format, report, reportLines(report)));
    // A wait that succeeded counts, even if a busy API server has stopped responding since.
    if (!report.ready && !(flags.waitReady && identity.role === "control-plane")) process.exitCode = 1;
  }
}

async function render(format: StatusFormat, report: object, lines: string[]): Promise<string> {
  if (format === "json") return json(report);
  if (format === "yaml") return (await import("yaml")).stringify(report).trimEnd();
  return format === "short" ? lines[0]! : lines.join("\n");
}

/** The first line is the summary. */
export function reportLines(status: StatusReport): string[] {
  const ha = status.highAvailability;
  const headline = status.ready
    ? `trivet is ready on node ${status.node}`
    : `trivet is not ready on node ${status.node}: ${status.reason}`;
  const lines = [headline, `version: ${status.version}`, ...releaseLines(status)];
  if (status.reboot !== undefined) lines.push(`rolling reboot: ${status.reboot}`);
  if (status.addons.enabled.length > 0) lines.push(`add-ons: ${status.addons.enabled.join(", ")}`);
  lines.push(...(status.addonNotes ?? []), ...(status.notes ?? []));
  if (status.replicatedVolumes !== undefined) lines.push(replicationLine(status.replicatedVolumes));
  if (status.etcdApi !== undefined) lines.push(`etcd API: ${status.etcdApi}`);
  lines.push(...backupLines(status, Date.now()));
  if (status.datastoreQuota !== undefined) lines.push(quotaLine(status.datastoreQuota));
  if (status.undoHistory !== undefined) lines.push(undoLine(status.undoHistory, Date.now()));
  for (const warning of status.warnings ?? []) lines.push(`warning: ${warning}`);
  if (status.restarts !== undefined) lines.push(restartsLine(status.restarts));
  if (ha.members.length > 0) {
    lines.push(
      `high availability: ${ha.enabled ? "enabled" : "not enabled"} (${ha.external === undefined ? quorumText(status) : externalText(status)})`,
      ...(ha.external === undefined
        ? [
            `datastore: leader ${ha.leader === "" ? "unknown" : ha.leader}, term ${ha.term}, revision ${ha.revision}`,
          ]
        : externalLines(ha.external, ha.leader, ha.revision)),
      "",
      table(
        ["NODE", "ROLE", "ONLINE", "LAG", "ADDRESS", "FAILURE DOMAIN"],
        ha.members.map((each) => [
          each.name + (each.name === ha.leader ? " (leader)" : ""),
          ha.external !== undefined ? "control-plane" : each.witness ? `${each.role} (witness)` : each.role,
          onlineText(each),
          each.lagEntries < 0 ? "-" : String(each.lagEntries),
          each.address,
          each.failureDomain === "" ? "-" : each.failureDomain,
        ]),
      ),
    );
    if (ha.decisions.length > 0)
      lines.push(
        "",
        "recent role changes:",
        ...ha.decisions.slice(-5).map((each) => `  ${each.time}  ${each.text}`),
      );
  }
  if (status.problems !== undefined) lines.push("", ...problemLines(status.problems));
  if (status.resilience !== undefined) lines.push("", ...resilienceLines(status.resilience));
  return lines;
}

function quotaLine({ data, memory }: NonNullable<NodeStatus["datastoreQuota"]>): string {
  const used = ({ usedBytes, maxBytes }: typeof data): string =>
    `${Math.ceil(usedBytes / 2 ** 20)} of ${Math.round(maxBytes / 2 ** 20)} MiB`;
  return `quota: ${used(data)} for data${memory ? `, ${used(memory)} for objects in memory` : ""}`;
}

function undoLine(reach: NonNullable<NodeStatus["undoHistory"]>, nowMs: number): string {
  const { since, thinnedChanges: changes, thinnedDeletions: deletions, gapUntil } = reach;
  const age = (time: string): string => formatDuration(Math.max(nowMs - Date.parse(time), 0));
  const parts = [
    `undo history: reaches back ${age(since)}`,
    changes && `${age(changes.until)} for the busiest objects, such as ${changes.object}`,
    deletions && `${age(deletions.until)} for the largest deletions, such as ${deletions.object}`,
    gapUntil && `this node may have missed changes until ${age(gapUntil)} ago`,
  ];
  return printable([parts.filter(Boolean).join("; ")]);
}

function replicationLine(volumes: readonly VolumeSummary[]): string {
  const counts = [...Map.groupBy(volumes, ({ phase }) => phase)].map(
    ([phase, { length }]) => `${length} ${phase.toLowerCase()}`,
  );
  return printable([`replicated volumes: ${counts.join(", ")}`]);
}

function onlineText({
  online,
  role,
  replicating,
}: NodeStatus["highAvailability"]["members"][number]): string {
  if (!online) return "no";
  return role === "voter" && replicating === false ? "not replicating" : "yes";
}

function quorumText(status: StatusReport): string {
  const { failuresToQuorumLoss: failures, members } = status.highAvailability;
  if (failures < 0) return stoppedWritesText(status);
  if (failures > 0) return `tolerates ${failures} more node ${failures === 1 ? "failure" : "failures"}`;
  if (members.length === 1) return `one node; add two more with "trivet add-node"`;
  if (members.length === 2)
    return `the second node holds a full copy, but cannot take over automatically: add a third node with "trivet add-node", or a witness with "trivet add-node --witness"`;
  return "cannot tolerate another node failure";
}

/** Advises a recovery only if the quorum is known to be lost. */
function stoppedWritesText({ quorum, node, highAvailability: { leader } }: StatusReport): string {
  switch (quorum?.state) {
    case undefined:
      return 'writes have stopped on this node; for the cause, run "trivet status" on a control-plane node';
    case "led":
      if (!quorum.isMember)
        return `writes have stopped on this node, which is not a member of the cluster of ${quorum.node}; unless it rejoins automatically, run "trivet reset --yes --keep-volumes" and join again`;
      if (quorum.node !== node)
        return `writes have stopped on this node, but ${quorum.node} has a leader; this node catches up automatically, so if this lasts, check its log and its network`;
      return leader === ""
        ? 'this node has just found a leader; run "trivet status" again'
        : "writes have stopped: too few voters are online and replicating for a quorum; start the missing voters, and check the disks and logs of the others";
    case "electing":
      return `writes have stopped: ${quorum.reachable} of ${quorum.voters} voters are running, which is a quorum, but they have no leader yet; if this lasts, check their logs and the network between them`;
    case "unknown":
      return `writes have stopped on this node, and may continue on the members that do not respond: ${quorum.silent.join(", ")}; start them or repair the network, and if they are permanently lost, see "trivet help recover"`;
    case "lost":
      return quorum.survivor === undefined
        ? 'writes have stopped: no control-plane node has a copy of the datastore; restore one of the backups that "trivet backups list" shows'
        : `writes have stopped: too many voters have lost their data; run "trivet recover" to continue with the copy on ${quorum.survivor}`;
  }
}

function externalText({ highAvailability: ha }: NodeStatus): string {
  const { failuresToQuorumLoss: failures, members } = ha;
  if (failures < 0) return "writes have stopped: the external etcd has no leader";
  if (failures === 0) return "the external etcd cannot tolerate a member failure";
  const etcd = `the external etcd tolerates ${failures} more member ${failures === 1 ? "failure" : "failures"}`;
  return members.length > 1 ? etcd : `${etcd}; one node: add another with "trivet add-node"`;
}

function externalLines(
  { endpoints, members, alive, failures }: NonNullable<NodeStatus["highAvailability"]["external"]>,
  leader: string,
  revision: number,
): string[] {
  return [
    `datastore: external etcd at ${endpoints.join(", ")}: ${alive} of ${members} members reachable, revision ${revision}`,
    ...failures.map((each) => `  failed to reach ${each}`),
    `controllers run on: ${leader === "" ? "unknown" : leader}`,
  ];
}

function releaseLines({ releases, upgrade, releasesNotChecked }: ReleaseStatus): string[] {
  const mixed = Object.entries(releases ?? {}).map(([version, names]) => `${version} on ${names.join(", ")}`);
  return [
    ...(releases ? [`mixed releases: ${mixed.join("; ")}`] : []),
    ...(upgrade ? [`upgrade: ${upgrade}`] : []),
    ...(releasesNotChecked ? [`node versions: not checked (${releasesNotChecked})`] : []),
  ];
}

function problemLines(problems: readonly Problem[]): string[] {
  const lines = problems.slice(0, problemsShownMax).flatMap(describeProblem);
  if (problems.length > problemsShownMax)
    lines.push(`  and ${problems.length - problemsShownMax} more: see "trivet status --format json"`);
  return ["problems:", ...lines];
}
