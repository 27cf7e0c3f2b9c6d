/** `trivet lab drill`: powers off one node of the lab (a local test cluster) and prints each Service's outage. */
import type { CommandContext } from "../shared/context.ts";
import type { Lab } from "#lab/lab.ts";
import { drill } from "#lab/drill/drill.ts";
import type { DrillOptions } from "#lab/drill/drill.ts";
import { formatReport } from "./drill-report.ts";

interface DrillFlags extends Pick<DrillOptions, "node" | "samples" | "watchMs" | "timeoutMs"> {
  format: "pretty" | "json";
}

/** Returns the exit code: 0 if the node and every measured Service recovered, 130 if interrupted, and 1 otherwise. */
export async function labDrill(
  lab: Lab,
  { format, ...options }: DrillFlags,
  context: CommandContext,
): Promise<number> {
  const interruption = new AbortController();
  const { signal } = interruption;
  const interrupt = (): void => interruption.abort();
  for (const name of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(name, interrupt);
  // A closed terminal or pipe must not terminate the process while the node is powered off.
  process.stderr.on("error", interrupt);
  const progress = (message: string): void => context.progress.line(message);
  try {
    const report = await drill(lab, { ...options, launcher: context.launcher, signal, progress });
    context.print(format === "json" ? JSON.stringify(report) : `\n${formatReport(report)}`);
    if (!signal.aborted)
      return report.readyAgain && report.services.every(({ outageMs }) => outageMs !== null) ? 0 : 1;
  } catch (error) {
    if (error !== signal.reason) throw error;
    progress("interrupted before any node lost power");
  }
  return 130;
}
