/**
 * DefaultTolerationSeconds: sets how long a pod stays on an unreachable or not-ready node, unless the pod has its own
 * toleration. The cluster's pod failover time shortens only the unreachable toleration. A node that reports itself not
 * ready is still alive, and usually so are its pods, for example while containerd restarts.
 */
import { unreachableTolerationSeconds, upstreamTolerationSeconds } from "#kube/contracts/pod-failover.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { valueIn } from "#kube/contracts/config-key.ts";
import { cachedSettings } from "#apiserver/registry/cached-settings.ts";
import type { ResourceRegistry } from "#apiserver/registry/registry.ts";
import type { AdmissionPlugin } from "./admission.ts";
import { isChangedPod, isNewPod } from "./pod-defaults.ts";
import type { PodSpec } from "#kube/kinds/types/core-v1.d.ts";

/** Without Trivet's controllers no pod fails over, so the tolerations then default to upstream's. */
export function defaultTolerations(registry: ResourceRegistry, hasControllers: boolean): AdmissionPlugin {
  const { podFailover } = clusterSettings;
  const setting: typeof podFailover = hasControllers ? podFailover : { ...podFailover, default: "off" };
  return {
    name: "DefaultTolerationSeconds",
    admit(request) {
      if (!(isNewPod(request) || isChangedPod(request)) || request.object === undefined) return;
      const spec = (request.object["spec"] ??= {}) as PodSpec;
      const seconds = unreachableTolerationSeconds(valueIn(cachedSettings(registry), setting));
      tolerate(spec, "node.kubernetes.io/not-ready", Math.max(seconds, upstreamTolerationSeconds));
      tolerate(spec, "node.kubernetes.io/unreachable", seconds);
    },
  };
}

function tolerate(spec: PodSpec, key: string, tolerationSeconds: number): void {
  const tolerations = (spec.tolerations ??= []);
  const isTolerated = tolerations.some(
    (each) =>
      (each.key === key || (each.key ?? "") === "") &&
      (each.effect === "NoExecute" || (each.effect ?? "") === ""),
  );
  if (!isTolerated) tolerations.push({ key, operator: "Exists", effect: "NoExecute", tolerationSeconds });
}
