/** Builds the CRI config of a container from its pod and its prepared image, environment and mounts. */
import { containerLogPath } from "../paths.ts";
import { expand } from "../plan/expansion.ts";
import type { CgroupLimits } from "../plan/resources.ts";
import { defaultCpuPeriodUs } from "../plan/resources.ts";
import type { AnyContainer, Pod } from "../types.ts";
import {
  containerAnnotations,
  containerLabels,
  cpuPeriodAnnotation,
  maxCpuQuotaAnnotation,
} from "./labels.ts";
import type { ContainerConfig, ContainerSecurity, LinuxResources, Mount } from "./messages.ts";

export interface ContainerInput {
  pod: Pod;
  container: AnyContainer;
  restartCount: number;
  round: number;
  imageRef: string;
  environment: ReadonlyMap<string, string>;
  mounts: Mount[];
  devices: ContainerConfig["devices"];
  security: ContainerSecurity;
  limits: CgroupLimits;
  cpuPeriodUs: number;
  maxCpuQuotaUs?: number;
  oomScoreAdj: number;
  singleProcessOOMKill: boolean;
  swapLimitBytes?: number | undefined;
  hugepageLimits?: LinuxResources["hugepageLimits"];
  cgroupVersion: 1 | 2;
}

export function containerConfig(input: ContainerInput): ContainerConfig {
  const { container, environment, restartCount } = input;
  const expanded = (words: readonly string[] | undefined) =>
    (words ?? []).map((word) => expand(word, (name) => environment.get(name)));
  return {
    metadata: { name: container.name, attempt: restartCount },
    image: { image: input.imageRef },
    command: expanded(container.command),
    args: expanded(container.args),
    workingDir: container.workingDir ?? "",
    envs: [...environment].map(([key, value]) => ({ key, value })),
    mounts: input.mounts,
    devices: input.devices,
    labels: containerLabels(input.pod, container),
    annotations: {
      ...containerAnnotations(input.pod, container, restartCount, input.round),
      [cpuPeriodAnnotation]: String(input.cpuPeriodUs),
      ...(Number.isFinite(input.maxCpuQuotaUs) && { [maxCpuQuotaAnnotation]: String(input.maxCpuQuotaUs) }),
    },
    logPath: containerLogPath(container.name, restartCount),
    stdin: container.stdin === true,
    stdinOnce: container.stdinOnce === true,
    tty: container.tty === true,
    linux: { resources: linuxResources(input), securityContext: input.security },
  };
}

export function linuxLimits(limits: CgroupLimits, cpuPeriodUs = defaultCpuPeriodUs): LinuxResources {
  return {
    cpuShares: limits.cpuShares,
    cpuPeriod: cpuPeriodUs,
    ...(limits.cpuQuotaUs === undefined ? {} : { cpuQuota: limits.cpuQuotaUs }),
    ...(limits.memoryLimitBytes === undefined ? {} : { memoryLimitInBytes: limits.memoryLimitBytes }),
  };
}

/** Returns the limit as cgroup v2 `unified` resources. */
export function swapLimit(bytes: number | undefined): Record<string, string> {
  return bytes === undefined ? {} : { "memory.swap.max": String(bytes) };
}

function linuxResources({
  limits,
  cpuPeriodUs,
  oomScoreAdj,
  singleProcessOOMKill,
  swapLimitBytes,
  hugepageLimits = [],
  cgroupVersion,
}: ContainerInput): LinuxResources {
  // As in upstream on cgroup v2, an OOM kill of one process kills the whole container.
  const oomGroup = singleProcessOOMKill ? {} : { "memory.oom.group": "1" };
  return {
    ...linuxLimits(limits, cpuPeriodUs),
    oomScoreAdj,
    ...(hugepageLimits.length > 0 && { hugepageLimits }),
    ...(cgroupVersion === 2 ? { unified: { ...oomGroup, ...swapLimit(swapLimitBytes) } } : {}),
  };
}
