/**
 * Runs the API server, controllers and scheduler in one process, with the in-memory backend and no kubelet. Recorded
 * controller scenarios can be replayed against it. Prints the path of an admin kubeconfig (JSON) and serves until it is
 * killed.
 *
 *   node scripts/serve-control-plane.ts [--port P] [--dir D] [--service-cidr C] [--verbose] [--lead-on-signal]
 *
 * With `--lead-on-signal`, the controllers are initially stopped, and each SIGUSR2 starts or stops them.
 */
import { parseArgs } from "node:util";
import { standardErrorLogger } from "#test-cluster/control-plane.ts";
import { startInDirectory } from "./serve-api.ts";
import type { ApiOnly, ServingOptions } from "./serve-api.ts";
import { servingFlags, servingOptions } from "./serving.ts";

export type ControlPlane = ApiOnly;

export function startControlPlane({
  verbose,
  ...options
}: ServingOptions & { verbose: boolean }): Promise<ControlPlane> {
  const logger = { ...standardErrorLogger, ...(verbose && { debug: console.error, info: console.error }) };
  return startInDirectory({ ...options, logger, controllers: true });
}

function toggleOnSignal(setLeading: (leading: boolean) => void): void {
  let leading = false;
  process.on("SIGUSR2", () => setLeading((leading = !leading)));
}

if (import.meta.main) {
  const { values } = parseArgs({
    options: {
      ...servingFlags,
      verbose: { type: "boolean", default: false },
      "lead-on-signal": { type: "boolean", default: false },
    },
  });
  const controlPlane = await startControlPlane({
    ...servingOptions(values, "control-plane"),
    verbose: values.verbose,
    ...(values["lead-on-signal"] ? { leadership: toggleOnSignal } : {}),
  });
  console.log(controlPlane.kubeconfigPath);
}
