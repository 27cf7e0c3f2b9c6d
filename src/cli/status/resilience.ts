/**
 * Formats the part of `trivet status` that shows how a node failure would affect workloads. Its length is bounded. Pod
 * failover is the time until a failed node's pods are replaced. Fencing makes an isolated node stop its pods, so that
 * StatefulSet pods can be replaced safely.
 */
import { abbreviateNames } from "#kube/contracts/resilience-report.ts";
import type { ResilienceReport, Risk } from "#kube/contracts/resilience-report.ts";
import type { Resilience } from "#ops/inspect/status-report.ts";

const risksShownMax = 8;
const reasonsShownMax = 3;
const seeAll = `see "trivet status --format json"`;

export function resilienceLines(report: Resilience): string[] {
  if ("notChecked" in report) return [`if a node fails: not checked (${report.notChecked})`];
  // Messages quote text from nodes and users. Replace control characters to prevent terminal escape injection.
  return [failoverLine(report), ...fencingLines(report), ...riskLines(report)].map((line) =>
    line.replaceAll(/\p{Cc}/gu, " "),
  );
}

function failoverLine({ podFailoverSeconds: seconds }: ResilienceReport): string {
  return seconds === null
    ? `pod failover: 300 s, Kubernetes' default (shorten it with "trivet settings set pod-failover=20s")`
    : `pod failover: ${seconds} s (change it with "trivet settings set pod-failover=TIME")`;
}

function fencingLines({ nodes, fencing: { enabled, notReady } }: ResilienceReport): string[] {
  if (!enabled) return [];
  const groups = [...Map.groupBy(notReady, ({ message }) => message)];
  return [
    `fencing: ready on ${nodes - notReady.length} of ${nodes} ${nodes === 1 ? "node" : "nodes"}`,
    ...groups
      .slice(0, reasonsShownMax)
      .map(([message, group]) => `  ${abbreviateNames(group.map(({ node }) => node))}: ${message}`),
    ...(groups.length > reasonsShownMax ? [`  and others: ${seeAll}`] : []),
  ];
}

function riskLines({ nodes, risks, incomplete }: ResilienceReport): string[] {
  if (nodes === 0) return [];
  if (nodes === 1) return ["if this node fails: all pods stop, because there is no other node to run them"];
  if (risks.length === 0 && incomplete === undefined) return ["if a node fails: no workload is at risk"];
  const singleReplica = risks.filter(({ type }) => type === "SingleReplica");
  const severe = risks.filter(({ type }) => type !== "SingleReplica");
  const lines = ["if a node fails:"];
  for (const risk of selectRisks(severe))
    lines.push(`  ${risk.kind} ${nameOf(risk)}: ${risk.message}`, `    -> ${risk.advice}`);
  if (severe.length > risksShownMax) lines.push(`  and ${severe.length - risksShownMax} more: ${seeAll}`);
  if (singleReplica.length > 0)
    lines.push(
      `  one replica, down until it is replaced: ${abbreviateNames(singleReplica.map(nameOf))}`,
      "    -> run two replicas if that downtime matters",
    );
  if (incomplete !== undefined) lines.push(`  incomplete: ${incomplete}`);
  return lines;
}

/**
 * Picks risks round-robin by type, so that fifty local volumes do not hide one Deployment that would be unschedulable.
 */
function selectRisks(risks: readonly Risk[]): Risk[] {
  const interleaved = [...Map.groupBy(risks, ({ type }) => type).values()]
    .flatMap((group) => group.map((risk, turn) => ({ risk, turn })))
    .sort((a, b) => a.turn - b.turn);
  const shown = new Set(interleaved.slice(0, risksShownMax).map(({ risk }) => risk));
  return risks.filter((each) => shown.has(each));
}

function nameOf({ namespace, name }: Risk): string {
  return `${namespace}/${name}`;
}
