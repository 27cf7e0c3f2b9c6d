/**
 * Implements `trivet up` and `trivet join`: creates, joins or reconfigures the local node to match its settings. Every
 * step is idempotent.
 */
import { readEnvironmentFile } from "#lib/host/environment-file.ts";
import type { NodeIdentity, NodePorts } from "#cluster/state/identity.ts";
import { readIdentity } from "#cluster/state/identity.ts";
import { requireNoDatastore } from "#cluster/membership/join.ts";
import type { NodeRole } from "#cluster/state/token.ts";
import { parseJoinUrl } from "#cluster/membership/chosen-token.ts";
import type { JoinUrl } from "#cluster/membership/chosen-token.ts";
import { defaultTimeoutSeconds } from "#ops/config/settings.ts";
import type { SettingsInput } from "#ops/config/sources.ts";
import { parseFlagValue } from "#ops/config/sources.ts";
import { apiEndpoint } from "#cluster/state/settings/values.ts";
import {
  canCorrectDatastore,
  checkEtcdApiPort,
  declaredDatastore,
  saveDatastore,
  saveEtcdApiPort,
} from "./datastore.ts";
import { rangeWarnings, requireSafeStart } from "./host-ranges.ts";
import { ignoredFlagWarnings } from "./ignored-flags.ts";
import { findNode, isStarted, stopNode, stopTimeoutMs } from "#ops/service/process-control.ts";
import { needsHost, requireFreeHost } from "#ops/service/host-owner.ts";
import { requireFreePort } from "#ops/service/preflight.ts";
import { isPaused } from "#ops/service/pause-mark.ts";
import { requireNotSuperseded } from "#ops/service/superseded.ts";
import { checkPki } from "#cluster/pki/pki.ts";
import { readinessProblem } from "#ops/status/readiness.ts";
import {
  checkHost,
  checkWireGuard,
  installHostPackages,
  installUserTools,
  prepareWireGuard,
  requireFreePorts,
  startForUsers,
} from "./start.ts";
import { postponePlan, previewPlan, sendPlan, writePlan } from "./apply.ts";
import type { SetupContext } from "./group.ts";
import { bootstrapNode, planBootstrap } from "./new-node.ts";
import type { Plan } from "./plan.ts";
import { planSetup } from "./plan.ts";
import { withSetupLock } from "./setup-lock.ts";
import type { StartOptions } from "./start.ts";

export interface SetupRequest extends Pick<SetupContext, "context" | "dataDir" | "addonGroups"> {
  input: SettingsInput;
  start: boolean;
  dryRun: boolean;
  /** The distribution that the node will replace still holds its ports and addresses. */
  isSourceRunning?: boolean;
  /** Called once the plan has been checked, before anything changes. */
  onPlan: (plan: Plan, isNewNode: boolean) => void;
}

export type SetupOutcome =
  | { kind: "would-create"; name: string; role: NodeRole; endpoints: readonly string[] }
  | { kind: "would-change"; hasChanges: boolean; mustRestart: boolean }
  | { kind: "joined"; name: string }
  | { kind: "up"; kubeconfig: string }
  | { kind: "done" };

type Run = SetupRequest & SetupContext & StartOptions;

export function setUpNode(request: SetupRequest): Promise<SetupOutcome> {
  const work = () => {
    const run = createRun(request);
    return run.identity === undefined ? createNode(run) : updateNode(run, run.identity);
  };
  return withSetupLock(request.dataDir, work, request);
}

/** `target` is a join token as `add-node` prints it or, with a pre-shared token, a control-plane node's address. */
export function joinNode(request: SetupRequest, target: string): Promise<SetupOutcome> {
  const { input, dataDir } = request;
  const hasToken = "token-file" in input.all || "worker-token-file" in input.all;
  const joinToken = hasToken && !/\d\/./.test(target) ? undefined : parseJoinUrl(target);
  const endpoint = joinToken?.endpoint ?? parseFlagValue(apiEndpoint, "join", [target]);
  if (joinToken === undefined) input.all.join = input.flags.join = [endpoint];
  return withSetupLock(dataDir, async () => {
    const run = createRun(request);
    const wasInterrupted = run.identity?.state === "creating" && run.identity.endpoints[0] === endpoint;
    if (run.identity !== undefined && wasInterrupted) return updateNode(run, run.identity);
    if (run.identity !== undefined)
      throw new Error(
        `this host is already node "${run.identity.name}" of a cluster (${dataDir}): run ${run.identity.role === "worker" ? "" : '"trivet leave --keep-volumes" or '}"trivet reset --keep-volumes" first`,
      );
    return createNode(run, joinToken);
  });
}

async function createNode(run: Run, joinToken?: JoinUrl): Promise<SetupOutcome> {
  const { context, dataDir, input } = run;
  requireNoDatastore(dataDir);
  const hasFounders = input.all.founders !== undefined && !input.all.join?.length && joinToken === undefined;
  const all = hasFounders ? await (await import("./founders.ts")).resolveFounders(input, run) : input.all;
  const bootstrap = planBootstrap({ ...input, all }, run, joinToken);
  const { node, role, endpoints } = bootstrap;
  if (run.start && role !== "witness") requireFreeHost(dataDir);
  const isJoining = endpoints.length > 0;
  const plan = planSetup(input, run, { role, isJoining });
  for (const check of plan.fileChecks) await check();
  if (role === "control-plane") await checkEtcdApiPort(input.all["etcd-api"]);
  if (run.isSourceRunning !== true) {
    await requireOwnPortsFree(role, node.ports);
    await bootstrap.checkAddresses?.();
  }
  // A witness only votes in the datastore. It serves no API and runs no containers.
  const packages = role === "witness" ? undefined : await checkHost(context, dataDir, { cni: bootstrap.cni });
  // A joining node learns whether WireGuard is enabled only from the join response.
  const usesWireGuard = !isJoining && input.all.wireguard === true;
  if (usesWireGuard) await checkWireGuard(context);
  requireNotSuperseded(dataDir);
  run.onPlan(plan, true);
  for (const line of bootstrap.notes ?? []) run.warn(line);
  if (run.dryRun) {
    await bootstrap.preview?.();
    return { kind: "would-create", name: node.name, role, endpoints };
  }
  if (usesWireGuard) await prepareWireGuard(context);
  if (packages !== undefined) await installHostPackages(context, dataDir, packages);
  await bootstrapNode(bootstrap, run);
  // Without this record, a repeated command would apply a joining node's cluster settings.
  writePlan(plan, dataDir);
  if (isJoining) {
    const identity = readIdentity(dataDir)!;
    requireSafeStart(identity);
    for (const line of rangeWarnings(identity)) run.warn(line);
    if (identity.settings.wireguard) await prepareWireGuard(context);
  }
  const kubeconfig = await startAndSend(run, plan);
  if (!isJoining) return { kind: "up", kubeconfig };
  return run.start ? { kind: "joined", name: node.name } : { kind: "done" };
}

async function updateNode(run: Run, identity: NodeIdentity): Promise<SetupOutcome> {
  const { context, dataDir, input } = run;
  if (run.start && needsHost(identity)) requireFreeHost(dataDir);
  const datastore = "datastore" in input.flags ? declaredDatastore(input.all) : undefined;
  for (const line of ignoredFlagWarnings(identity, input.flags, datastore)) run.warn(line);
  const plan = planSetup(input, run, { role: identity.role, isJoining: false });
  for (const check of plan.fileChecks) await check();
  const hasChanges = plan.changes.length > 0;
  const mustRestart = plan.changes.some((each) => each.needsRestart) && isStarted(dataDir);
  if (mustRestart && !run.start) throw new Error("these settings need a restart: omit --no-start");
  for (const change of plan.changes) await change.verify?.();
  const etcdPort = input.flags["etcd-api"] || undefined;
  await checkEtcdApiPort(etcdPort, identity);
  const staysUp =
    !mustRestart && findNode(dataDir) !== undefined && (await readinessProblem(dataDir)) === undefined;
  const packages = staysUp ? undefined : await checkStart(run, identity, hasChanges);
  if (run.start && !isStarted(dataDir)) requireSafeStart(identity);
  run.onPlan(plan, false);
  for (const line of rangeWarnings(identity)) run.warn(line);
  if (run.dryRun) {
    if (staysUp || run.start) await previewPlan(plan, run);
    return { kind: "would-change", hasChanges, mustRestart };
  }
  const corrected =
    datastore && canCorrectDatastore(identity) ? saveDatastore(dataDir, identity, datastore) : identity;
  const awaitsRestart = saveEtcdApiPort(dataDir, corrected, etcdPort) !== identity;
  if (packages !== undefined) await installHostPackages(context, dataDir, packages);
  if (!staysUp && identity.settings.wireguard) await prepareWireGuard(context);
  if (mustRestart)
    await context.progress.step("stopping the node (containers keep running)", () =>
      stopNode(dataDir, stopTimeoutMs),
    );
  writePlan(plan, dataDir);
  let kubeconfig: string;
  if (staysUp) {
    await sendPlan(plan, run);
    const done = hasChanges ? "the changes were applied" : "nothing to do";
    const next = awaitsRestart ? 'run "trivet restart" to serve the etcd API' : done;
    context.progress.line(`node ${identity.name} is already up and Ready: ${next}`);
    kubeconfig = await installUserTools(context, run);
  } else kubeconfig = await startAndSend(run, plan);
  const isUp = identity.role === "control-plane" && (!hasChanges || identity.state === "creating");
  return isUp ? { kind: "up", kubeconfig } : { kind: "done" };
}

/** Runs before the node is stopped, so that a full disk does not leave it down. Returns the packages to install. */
async function checkStart(
  { context, dataDir, start }: Run,
  { role, ports, settings, state }: NodeIdentity,
  hasChanges: boolean,
): Promise<string[] | undefined> {
  const needsSpace = hasChanges || state === "creating";
  const packages = role === "witness" ? undefined : await checkHost(context, dataDir, { needsSpace });
  if (settings.wireguard) await checkWireGuard(context);
  if (!isStarted(dataDir) && !isPaused(dataDir)) await requireOwnPortsFree(role, ports);
  requireNotSuperseded(dataDir);
  if (start) checkPki(dataDir, role);
  return packages;
}

function requireOwnPortsFree(role: NodeRole, ports: NodePorts): Promise<void> {
  return role === "witness" ? requireFreePort(ports.peer, "peer") : requireFreePorts(ports);
}

/** Returns the path of the user's kubeconfig. */
async function startAndSend(run: Run, plan: Plan): Promise<string> {
  const kubeconfig = await startForUsers(run.context, run);
  if (run.start) await sendPlan(plan, run);
  else
    for (const name of postponePlan(plan, run.dataDir))
      run.warn(`${name}: postponed until the next "trivet up"`);
  return kubeconfig;
}

function createRun(request: SetupRequest): Run {
  const { context, dataDir, input } = request;
  const { timeout = defaultTimeoutSeconds.ready } = input.all;
  const [invalidVariable] = readEnvironmentFile().errors;
  if (invalidVariable !== undefined) throw new Error(invalidVariable);
  const warned = new Set<string>();
  return {
    ...request,
    timeout,
    identity: readIdentity(dataDir),
    timeoutMs: timeout * 1000,
    warn(text) {
      if (!warned.has(text)) context.progress.line(`  ${text}`);
      warned.add(text);
    },
  };
}
