/**
 * Formats the report of `trivet lab drill`, which powers off one node of a local test cluster and measures each
 * Service's outage. Performs no I/O.
 */
import type { DrillReport, ServiceReport } from "#lab/drill/drill.ts";
import type { Outage, Span } from "#lab/drill/outages.ts";
import { apiService } from "#lab/drill/targets.ts";
import { table } from "../shared/output.ts";

const timelineCells = 24;
const laterSpansShown = 5;
/** Padded to the width of the right-aligned values. */
const outageHeader = "  OUTAGE";

export function formatReport(report: DrillReport): string {
  const { node, offMs, unmeasured } = report;
  const services = report.services.toSorted((a, b) => (a.outageMs ?? offMs) - (b.outageMs ?? offMs));
  const rows = services.map((service) => [
    service.name,
    formatNodes(service.endpoints),
    formatOutage(service).padStart(outageHeader.length),
    `${String(service.failed).padStart(3)} of ${service.connections}`,
    timeline(service, offMs),
  ]);
  const axis = `0${`${Math.round(offMs / 1000)} s`.padStart(timelineCells - 1)}`;
  const paragraphs = [
    [table(["SERVICE", "ENDPOINTS ON", outageHeader, "FAILED", axis], rows)],
    services.flatMap((service) => serviceNotes(service, node)),
    unmeasured.map(({ name, reason }) => `${name} was not measured: ${reason}.`),
    conclusion(report),
  ];
  return paragraphs
    .filter((lines) => lines.length > 0)
    .map((lines) => lines.join("\n"))
    .join("\n\n");
}

export function formatOutage({ outageMs, connections }: Outage): string {
  if (connections === 0) return "unknown";
  return outageMs === null ? "ongoing" : outageMs === 0 ? "none" : seconds(outageMs);
}

/** Returns the details about a Service that do not fit into its table row. */
export function serviceNotes(
  { name, later, failedOnReturn, diagnosis }: ServiceReport,
  node: string,
): string[] {
  const lines: string[] = [];
  if (later.length > 0) {
    const more = later.length > laterSpansShown ? ", ..." : ".";
    lines.push(`${name} failed later: ${later.slice(0, laterSpansShown).map(formatSpan).join(", ")}${more}`);
  }
  if (failedOnReturn > 0) lines.push(`${name} failed ${times(failedOnReturn)} while ${node} restarted.`);
  if (diagnosis !== undefined)
    lines.push(`${name} did not recover: ${diagnosis.cause}.`, `  ${diagnosis.remedy}`);
  return lines;
}

export function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`;
}

function conclusion({ node, offMs, interrupted, readyAgain, services, unmeasured }: DrillReport): string[] {
  if (interrupted) return [`Interrupted after ${seconds(offMs)}. ${node} is restarting.`];
  const recovered = services.filter(({ outageMs }) => outageMs !== null).length;
  const state = readyAgain ? "is Ready again" : "is powered on but is not Ready yet";
  const lines = [`Services available without ${node}: ${recovered} of ${services.length}. ${node} ${state}.`];
  if ([...services, ...unmeasured].every(({ name }) => name === apiService))
    lines.push("The lab has no applications: deploy yours, or try `lab drill --samples`.");
  return lines;
}

function timeline({ outageMs, later }: Outage, offMs: number): string {
  const spans = [{ fromMs: 0, toMs: outageMs ?? offMs }, ...later];
  const cellMs = offMs / timelineCells;
  return Array.from({ length: timelineCells }, (_, cell) =>
    spans.some(({ fromMs, toMs }) => fromMs < (cell + 1) * cellMs && toMs > cell * cellMs) ? "■" : "·",
  ).join("");
}

function formatNodes(endpoints: readonly string[]): string {
  const nodes = [...new Set(endpoints)];
  return nodes.length > 5 ? `${nodes.length} nodes` : nodes.join(",");
}

function formatSpan({ fromMs, toMs, failed }: Span): string {
  return failed === 1
    ? `once at ${seconds(fromMs)}`
    : `${times(failed)} from ${seconds(fromMs)} to ${seconds(toMs)}`;
}

function times(count: number): string {
  return count === 1 ? "once" : `${count} times`;
}
