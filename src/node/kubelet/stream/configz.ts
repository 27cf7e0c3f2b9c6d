/** Serves /configz: the settings in effect, as a KubeletConfiguration that Trivet accepts as input. */
import { kubeletApiVersion, settingsLayout } from "#node/config/settings.ts";
import type { AgentContext } from "../context.ts";
import { podPidsLimit } from "../pod-pids.ts";
import { goDuration } from "../plan/backoff.ts";

export async function configuration(
  { cgroups, clusterDns, paths, settings }: AgentContext,
  { containerdSocket }: { containerdSocket: string },
): Promise<object> {
  return {
    apiVersion: kubeletApiVersion,
    kind: "KubeletConfiguration",
    ...encode(settingsLayout, settings.current),
    podPidsLimit: await podPidsLimit({ cgroups, settings }),
    clusterDNS: clusterDns.servers,
    // These fields are not configurable, but tools in the cluster read them.
    authentication: { anonymous: { enabled: false }, webhook: { enabled: true } },
    authorization: { mode: "Webhook" },
    readOnlyPort: 0,
    rotateCertificates: true,
    failSwapOn: false,
    cgroupDriver: "cgroupfs",
    cgroupsPerQOS: true,
    clusterDomain: clusterDns.domain,
    containerRuntimeEndpoint: `unix://${containerdSocket}`,
    podLogsDir: paths.sharedLogs?.pods ?? paths.logDir,
  };
}

function encode(layout: object, value: object): object {
  const entries = Object.entries(value).map(([name, each]: [string, unknown]) => {
    const type = (layout as Record<string, unknown>)[name];
    if (type === "duration") return [name, goDuration(each as number)];
    return [
      name,
      typeof type === "object" && type && !Array.isArray(type) ? encode(type, each as object) : each,
    ];
  });
  return Object.fromEntries(entries) as object;
}
