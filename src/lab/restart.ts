/** Stops a whole lab, and starts it again from its files, also after a reboot of the machine. */
import { errorMessage } from "#lib/base/errors.ts";
import { labSummary, waitForNode } from "./cluster.ts";
import type { LabUpOptions } from "./cluster.ts";
import { installContexts } from "./contexts.ts";
import { nodeService } from "./lab.ts";
import type { Lab } from "./lab.ts";

export type StartOptions = Pick<LabUpOptions, "program" | "progress" | "timeoutSeconds">;

/** Stops the nodes gracefully, and then kills their containers. A node that does not stop in time is killed too. */
export async function stopLab(lab: Lab, progress: (message: string) => void = () => {}): Promise<void> {
  const running = lab.status().filter(({ state }) => state === "running");
  await Promise.all(
    running.map(({ name }) => lab.stop(name).catch((error: unknown) => progress(errorMessage(error)))),
  );
  await lab.powerOffAll(async (state) => {
    delete state.pause;
  });
}

/**
 * Starts whatever is not running, and waits until the nodes are Ready. Injected faults stay in effect, and the nodes
 * are then not awaited. If a step fails, the nodes keep running.
 */
export async function startLab(lab: Lab, options: StartOptions): Promise<void> {
  const { program, progress = () => {}, timeoutSeconds = 120 } = options;
  const nodes = lab.hosts.filter(({ services }) => nodeService in services);
  progress(`starting ${lab.hosts.map(({ name }) => name).join(", ")}`);
  await allOrFirstError(lab.hosts.map(({ name }) => lab.start(name)));
  await lab.connect();
  if (lab.status().some(({ state, cutOffFrom }) => state === "paused" || cutOffFrom.length > 0))
    progress("not waiting for the nodes, because some are paused or partitioned");
  else {
    await allOrFirstError(nodes.map((host) => waitForNode(lab, program, host, timeoutSeconds)));
    progress("all nodes are up");
  }
  await installContexts(lab.dir, labSummary(lab, program).kubeconfig, progress);
}

/** Lets every step finish, so that a failure leaves no host half started. */
export async function allOrFirstError(steps: Promise<void>[]): Promise<void> {
  await Promise.allSettled(steps);
  await Promise.all(steps);
}
