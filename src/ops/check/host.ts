/** The checks of `trivet check` that concern the local host. Only the flush test writes a file. */
import { open, unlink } from "node:fs/promises";
import { join } from "node:path";
import { errorMessage } from "#lib/base/errors.ts";
import { missingControllers } from "#lib/host/cgroups.ts";
import { environmentFile, readEnvironmentFile } from "#lib/host/environment-file.ts";
import { proxyFor } from "#lib/http/proxy-rules.ts";
import type { NodeIdentity, NodePorts } from "#cluster/state/identity.ts";
import { readHostNetwork } from "#network/overlay/host-networks.ts";
import type { Settings } from "#ops/config/settings.ts";
import { failure } from "#ops/diagnostics/problem.ts";
import type { Problem } from "#ops/diagnostics/problem.ts";
import { slowDiskProblem } from "#ops/diagnostics/slow-disk.ts";
import { defaultAddresses } from "#ops/service/host-addresses.ts";
import { platformProblems } from "#ops/service/host-platform.ts";
import { layoutProblems } from "#ops/service/layout-checks.ts";
import { diskProblem, portProblem } from "#ops/service/preflight.ts";
import { missingPackages, programProblems } from "#ops/service/program-checks.ts";
import { hostRangeProblems } from "#ops/service/range-checks.ts";
import { outdatedProgramProblems } from "#ops/service/unpacked-programs.ts";
import { newClusterSettings } from "#ops/setup/new-cluster.ts";
import { resultOf, skipped } from "./result.ts";
import type { CheckResult } from "./result.ts";

const flushSamples = 5;

/** Checks what a node needs to run pods. */
export async function checkPodRequirements(dataDir: string, cni: string | undefined): Promise<CheckResult[]> {
  const [programs, outdated, platform] = await Promise.all([
    programProblems(),
    outdatedProgramProblems(dataDir),
    platformProblems(dataDir, { cni }),
  ]);
  const missing = missingPackages();
  const cgroups = missingControllers();
  if (cgroups) platform.unshift({ severity: "failure", title: "A cgroup controller is missing", ...cgroups });
  return [
    resultOf(
      "programs",
      [...programs, ...outdated],
      programs.length === 0 && missing.length > 0 ? `"trivet up" installs ${missing.join(", ")}` : undefined,
    ),
    resultOf("platform", [...platform, ...(await layoutProblems(dataDir))]),
  ];
}

export async function checkFreeSpace(dataDir: string): Promise<CheckResult> {
  const problem = diskProblem(dataDir);
  return resultOf("free-space", problem ? [problem] : []);
}

/** On a host without a node, checks the ranges that `trivet up` would choose. */
export async function checkRoutes(
  identity: NodeIdentity | undefined,
  readSettings: () => Settings,
): Promise<CheckResult> {
  if (identity !== undefined) return resultOf("routes", hostRangeProblems(identity));
  const values = readSettings();
  if (values.join?.length) return skipped("routes", "the join checks the cluster's ranges");
  const address = values.address ?? defaultAddresses().address;
  const settings = newClusterSettings(values, address, readHostNetwork());
  return resultOf(
    "routes",
    hostRangeProblems({ role: "control-plane", address, settings }),
    `pods ${settings.clusterCidr}, Services ${settings.serviceCidr}`,
  );
}

export async function checkFreePorts(ports: Partial<NodePorts>): Promise<CheckResult> {
  const problems: Problem[] = [];
  for (const [purpose, port] of Object.entries(ports)) {
    const problem = await portProblem(port, purpose);
    if (problem) problems.push(problem);
  }
  return resultOf("ports", problems);
}

/** Measures the median time to flush one page, which is what a small write to the Raft log costs. */
export async function checkFlushTime(
  dataDir: string,
  nodeName: string,
  hasReplica: boolean,
): Promise<CheckResult> {
  const path = join(dataDir, `flush-test-${process.pid}`);
  await using file = await open(path, "wx");
  await unlink(path);
  const samplesMs: number[] = [];
  while (samplesMs.length < flushSamples) {
    const startMs = performance.now();
    await file.write(Buffer.alloc(4096, samplesMs.length + 1), { position: 0 });
    await file.datasync();
    samplesMs.push(performance.now() - startMs);
  }
  const medianMs = samplesMs.sort((a, b) => a - b)[flushSamples >> 1]!;
  const slow = hasReplica ? slowDiskProblem(nodeName, medianMs) : undefined;
  return resultOf("flush-time", slow ? [slow] : [], `${medianMs.toFixed(1)} ms`);
}

export async function checkEnvironment(path = environmentFile): Promise<CheckResult> {
  const { variables, errors } = readEnvironmentFile(path);
  for (const [name, value] of Object.entries(variables).filter(([each]) => /^https?_proxy$/i.test(each))) {
    try {
      // This only parses the value.
      proxyFor(new URL(`${name.split("_")[0]}://registry.invalid`), { [name]: value });
    } catch (error) {
      errors.push(`${path}: ${errorMessage(error)}`);
    }
  }
  return resultOf(
    "environment",
    errors.map((cause) => failure("A variable is invalid", cause, "Correct or remove the line.")),
  );
}
