/** Prepares a pod for its containers: sets up its volumes, cgroup, sandbox and /etc/hosts. */
import { readFile } from "node:fs/promises";
import { errorMessage } from "#lib/base/errors.ts";
import { runtimeClasses } from "#kube/kinds/resources.ts";
import type { StartInput } from "../container-starter.ts";
import type { AgentContext } from "../context.ts";
import { podPidsLimit } from "../pod-pids.ts";
import type { IdMapping, SandboxConfig } from "../cri/messages.ts";
import { sandboxConfig } from "../cri/sandbox-config.ts";
import { hugePagesFor } from "../hardware/huge-pages.ts";
import { hostsFile, podDns, withinResolverLimits } from "../plan/dns-config.ts";
import { runtimeProblem } from "../plan/node-status.ts";
import { defaultCpuPeriodUs } from "../plan/resources.ts";
import { checkUserNamespaceSupport } from "../plan/runtime-capabilities.ts";
import type { SyncPlan } from "../plan/sync-plan.ts";
import type { Pod } from "../types.ts";
import { writeHosts } from "../volumes/container-mounts.ts";
import type { PreparedVolumes } from "../volumes/volume-manager.ts";
import { prepareClaims } from "./resource-claims.ts";
import { recordPodEvent } from "./events.ts";

export type PreparedSandbox = Pick<
  StartInput,
  "sandboxId" | "sandboxConfig" | "handler" | "ids" | "podIps" | "volumes" | "cpuPeriodUs"
>;

/** Reuses the plan's sandbox or creates one. Failures are recorded as events and rethrown. */
export async function prepareSandbox(
  context: AgentContext,
  pod: Pod,
  plan: SyncPlan,
): Promise<PreparedSandbox> {
  const { cache, clusterDns, paths } = context;
  const uid = pod.metadata.uid;
  if (!plan.sandbox) await requireNetwork(context, pod);
  const { handler, ids } = await isolationOf(context, pod, plan).catch((error: unknown) =>
    failSandbox(context, pod, error),
  );
  let volumes = await requireVolumes(context, pod);
  await prepareClaims(context, pod, plan.sandbox !== undefined);
  const cpuPeriodUs = cpuPeriodOf(context, uid);
  const config = await buildConfig(context, pod, plan, { ids, cpuPeriodUs }).catch((error: unknown) =>
    failSandbox(context, pod, error),
  );
  const sandboxId = plan.sandbox?.id ?? (await createSandbox(context, pod, config, { handler, cpuPeriodUs }));
  const { containers } = await cache.refresh(uid);
  const podIps = podAddresses(context, pod);
  // This also covers a sandbox that a previous kubelet created just before it exited.
  if (!containers.some((each) => each.sandboxId === sandboxId)) {
    await context
      .onSandbox?.(pod, sandboxId, podIps)
      .catch((error: unknown) => failSandbox(context, pod, error));
    const hostFile = pod.spec.hostNetwork ? await readFile("/etc/hosts", "utf8") : "";
    await writeHosts(paths.hosts(uid), hostsFile(pod, podIps, clusterDns.domain, hostFile));
    // Rewrite the volumes now that the pod IP is known, because downward API files can contain it.
    volumes = await requireVolumes(context, pod);
  }
  return { sandboxId, sandboxConfig: config, handler, ids, podIps, volumes, cpuPeriodUs };
}

/** Also propagates changed ConfigMaps, Secrets and tokens to a running pod. Records an event for each failure. */
export async function prepareVolumes(context: AgentContext, pod: Pod): Promise<PreparedVolumes> {
  const recordFailure = (message: string) => recordPodEvent(context, pod, "Warning", "FailedMount", message);
  await context.references.use(pod).catch((error: unknown) => {
    recordFailure(`MountVolume.SetUp failed : ${errorMessage(error)}`);
    throw error;
  });
  const prepared = await context.volumes.prepare(pod, podAddresses(context, pod));
  for (const { message } of prepared.failures) recordFailure(message);
  return prepared;
}

/** As in upstream, a volume that could not be updated is used with its existing files. */
async function requireVolumes(context: AgentContext, pod: Pod): Promise<StartInput["volumes"]> {
  const { paths, failures } = await prepareVolumes(context, pod);
  const missing = failures.find(({ volume }) => !paths.has(volume));
  if (missing) throw missing;
  return paths;
}

export function podAddresses({ cache, node }: AgentContext, pod: Pod): readonly string[] {
  return pod.spec.hostNetwork ? node().hostIps : (cache.view(pod.metadata.uid).sandboxes[0]?.ips ?? []);
}

/** Static pods and pods that set `nodeName` can arrive before the node's network is ready. */
async function requireNetwork(context: AgentContext, pod: Pod): Promise<void> {
  const { cni, runtime } = context;
  let problem = await cni?.prepareSandbox(pod.spec).then(() => undefined, errorMessage);
  if (!pod.spec.hostNetwork && !runtime.wasNetworkReady)
    problem ??= runtimeProblem(await runtime.conditions());
  if (problem === undefined) return;
  recordPodEvent(context, pod, "Warning", "NetworkNotReady", `network is not ready: ${problem}`);
  throw new Error(problem);
}

/** Returns the pod's runtime handler and the ID mapping of its user namespace. */
async function isolationOf(
  context: AgentContext,
  pod: Pod,
  { sandbox }: SyncPlan,
): Promise<{ handler: string; ids: IdMapping | undefined }> {
  const { client, runtime } = context;
  const { runtimeClassName: name, hostUsers } = pod.spec;
  // Prefer the sandbox's handler, because the RuntimeClass may have been deleted.
  const handler =
    sandbox?.handler ?? (name ? (await client.get(runtimeClasses, undefined, name)).handler : "");
  if (hostUsers !== false) return { handler, ids: undefined };
  const unsupported = checkUserNamespaceSupport(pod, runtime.capabilities, handler);
  if (unsupported !== undefined) {
    await context.rediscoverRuntimes?.();
    throw new Error(unsupported);
  }
  const { allocateIdRange } = await import("../users/user-namespaces.ts");
  return { handler, ids: await allocateIdRange(context, pod.metadata.uid) };
}

/**
 * A pod keeps the CFS period of its first sandbox, because its containers' quotas must fit within the pod cgroup's
 * quota.
 */
function cpuPeriodOf({ cache, settings }: AgentContext, uid: string): number {
  const [earlier] = cache.view(uid).sandboxes;
  if (earlier) return earlier.cpuPeriodUs ?? defaultCpuPeriodUs;
  const { cpuCFSQuota, cpuCFSQuotaPeriod } = settings.current;
  return cpuCFSQuota ? Math.round(cpuCFSQuotaPeriod * 1000) : 0;
}

async function buildConfig(
  context: AgentContext,
  pod: Pod,
  plan: SyncPlan,
  options: Pick<PreparedSandbox, "ids" | "cpuPeriodUs">,
): Promise<SandboxConfig> {
  const { cgroups, clusterDns, hostDns, paths, volumes } = context;
  const { dns, warnings } = withinResolverLimits(podDns(pod, clusterDns, await hostDns()));
  if (!plan.sandbox)
    for (const message of warnings) recordPodEvent(context, pod, "Warning", "DNSConfigForming", message);
  return sandboxConfig({
    ...options,
    pod,
    attempt: plan.createSandbox ?? plan.sandbox?.attempt ?? 0,
    logDirectory: paths.podLogsOf(pod),
    dns,
    clusterDomain: clusterDns.domain,
    cgroupParent: cgroups.podPath(pod),
    volumeGroups: volumes.groupsOf(pod),
  });
}

async function createSandbox(
  context: AgentContext,
  pod: Pod,
  config: SandboxConfig,
  { handler, cpuPeriodUs }: Pick<PreparedSandbox, "handler" | "cpuPeriodUs">,
): Promise<string> {
  const { cgroups, hardware, runtime, startLimit } = context;
  const hasExclusiveCpus = hardware.loaded?.managers.allocations
    .of(pod.metadata.uid)
    .some(({ cpus }) => cpus.length > 0);
  try {
    const pids = await podPidsLimit(context);
    await context.meter.cgroup("create", () => cgroups.create(pod, pids, hasExclusiveCpus ? 0 : cpuPeriodUs));
    await cgroups.limitHugePages(pod, hugePagesFor(context.hugePages, pod));
    return await startLimit.forSandbox(async () => {
      // The pod may have waited for its volumes for minutes since the first check.
      await context.cni?.prepareSandbox(pod.spec);
      return runtime.runSandbox(config, handler);
    });
  } catch (error) {
    if (/no runtime for .* is configured/.test(errorMessage(error))) await context.rediscoverRuntimes?.();
    else context.onSandboxFailure();
    return failSandbox(context, pod, error);
  }
}

function failSandbox(context: AgentContext, pod: Pod, error: unknown): never {
  const message = `Failed to create pod sandbox: ${errorMessage(error)}`;
  recordPodEvent(context, pod, "Warning", "FailedCreatePodSandBox", message);
  throw error;
}
