/** Selects and runs the checks of `trivet check` for a bare host, a worker, a witness or a control-plane node. */
import { isReadyTrivetNode } from "#ops/status/trivet-nodes.ts";
import * as resources from "#kube/kinds/resources.ts";
import { readIdentity } from "#cluster/state/identity.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { withAdminClient } from "#ops/admin-client/node-access.ts";
import type { Settings } from "#ops/config/settings.ts";
import { statusProblems } from "#ops/diagnostics/datastore.ts";
import { rangeConflictTitle } from "#ops/diagnostics/network.ts";
import { objectProblems } from "#ops/diagnostics/objects.ts";
import { failure } from "#ops/diagnostics/problem.ts";
import type { Note, Problem } from "#ops/diagnostics/problem.ts";
import { findNode, isStarted, serviceManagerOf } from "#ops/service/process-control.ts";
import { hostRangeProblems } from "#ops/service/range-checks.ts";
import { isPaused } from "#ops/service/pause-mark.ts";
import { newNode, readSettingsInput } from "#ops/setup/settings-input.ts";
import { readStatus } from "#ops/status/node-status.ts";
import { readinessProblem, sandboxProblem } from "#ops/status/readiness.ts";
import {
  checkEnvironment,
  checkFlushTime,
  checkFreePorts,
  checkFreeSpace,
  checkPodRequirements,
  checkRoutes,
} from "./host.ts";
import { aborted, resultOf, skipped } from "./result.ts";
import type { CheckResult } from "./result.ts";
import { checkWorkloads, workloadChecks } from "./workloads.ts";

export interface CheckOptions {
  dataDir: string;
  /** The configuration file that `trivet up` will read. */
  config?: string;
  /** The limit for the test pods. */
  timeoutMs: number;
  /** Aborting stops the test pods. */
  signal: AbortSignal;
  addonProblems(dataDir: string): Promise<(Problem | Note)[]>;
}

export async function* runChecks(options: CheckOptions): AsyncGenerator<CheckResult> {
  const { dataDir } = options;
  const identity = readIdentity(dataDir);
  const { role, ports, settings } = identity ?? plannedNode(options);
  if (role !== "witness") yield* await attempt("platform", checkPodRequirements(dataDir, settings.cni));
  yield* await attempt("environment", checkEnvironment());
  yield* await attempt("free-space", checkFreeSpace(dataDir));
  if (!isStarted(dataDir) && !isPaused(dataDir))
    yield* await attempt("ports", checkFreePorts(role === "witness" ? { peer: ports.peer } : ports));
  if (role !== "witness")
    yield* await attempt(
      "routes",
      checkRoutes(identity, () => readSettingsInput(options).all),
    );
  if (identity === undefined) return;

  yield* await attempt("flush-time", checkFlushTime(dataDir, identity.name, role !== "worker"));
  const [node] = await attempt("node", checkLocalNode(dataDir));
  yield node!;
  if (role === "control-plane" && node!.status === "passed")
    yield* await attempt("cluster", checkCluster(identity, options));
  else {
    const reason = role === "control-plane" ? "this node is not ready" : "needs a control-plane node";
    yield* ["cluster", "add-ons", ...workloadChecks].map((name) => skipped(name, reason));
  }
}

function plannedNode(options: CheckOptions): Pick<NodeIdentity, "role" | "ports"> & { settings: Settings } {
  const settings = readSettingsInput(options).all;
  return {
    role: settings.role ?? "control-plane",
    ports: newNode(options.dataDir, settings).ports,
    settings,
  };
}

async function checkLocalNode(dataDir: string): Promise<CheckResult> {
  const cause = await readinessProblem(dataDir);
  const reinstall = sandboxProblem(dataDir)
    ? "If the error names runc, nft or a CNI plugin, reinstall its package. "
    : "";
  const nextStep =
    findNode(dataDir) === undefined
      ? 'Run "trivet start".'
      : `${reinstall}Fix the cause and any failure above, then run "trivet restart". The log has details: ${serviceManagerOf(dataDir).logLocation}`;
  return resultOf("node", cause === undefined ? [] : [failure("This node is not ready", cause, nextStep)]);
}

/** Leaves the user's own workloads to `trivet status`. */
function checkCluster(identity: NodeIdentity, options: CheckOptions): Promise<CheckResult[]> {
  const { clusterDomain } = identity.settings;
  const { dataDir } = options;
  return withAdminClient(dataDir, async (client) => {
    const { items: nodes } = await client.list(resources.nodes);
    const problems = [
      ...statusProblems(await readStatus(dataDir)),
      ...objectProblems({ nodes, pods: [], deployments: [], claims: [], storageClasses: [] }, Date.now()),
    ];
    const nodeNames = nodes.filter(isReadyTrivetNode).map(({ metadata }) => metadata.name);
    // The local node may not have reported its conflict yet.
    const rangeProblem =
      hostRangeProblems(identity).find(({ severity }) => severity === "failure") ??
      problems.find(({ title }) => title === rangeConflictTitle);
    const results = await Promise.all([
      attempt(
        "add-ons",
        options.addonProblems(dataDir).then((found) => resultOf("add-ons", found)),
      ),
      attempt(
        "pods",
        checkWorkloads(client, { ...options, nodeNames, clusterDomain, rangeConflict: rangeProblem?.cause }),
      ),
    ]);
    return [resultOf("cluster", problems), ...results.flat()];
  });
}

function attempt(name: string, check: Promise<CheckResult | CheckResult[]>): Promise<CheckResult[]> {
  return check.then(
    (results) => [results].flat(),
    (error: unknown) => [aborted(name, error)],
  );
}
