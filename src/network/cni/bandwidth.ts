/**
 * Implements the kubernetes.io/ingress-bandwidth and egress-bandwidth annotations with a token bucket at each end of
 * the pod's veth pair. The buckets are deleted with the devices. The bandwidth CNI plugin is not used: it would cost
 * another process for every pod, and containerd configures it with a 512 MB burst that a pod may use at any speed.
 */
import { quantityValue } from "#kube/kinds/quantity.ts";
import { endsOf, readAttachment } from "./cni-state.ts";
import { hostRunner } from "#network/kernel/tools.ts";

/** The burst must fit the largest packet that the kernel passes to a device. */
const burstBytesMin = 64 * 1024;
const burstBytesMax = 2 ** 30;
const burstSeconds = 0.05;

/**
 * Must be called before the pod's first container starts. Idempotent. Does nothing for a pod on another CNI network.
 */
export async function limitBandwidth(
  annotations: Readonly<Record<string, string>>,
  sandboxId: string,
): Promise<void> {
  const [ingress, egress] = ["ingress", "egress"].map(
    (direction) => annotations[`kubernetes.io/${direction}-bandwidth`],
  );
  if (ingress === undefined && egress === undefined) return;
  const { hostEnd, podEnd } = endsOf(await readAttachment(sandboxId));
  if (ingress !== undefined && hostEnd) await hostRunner("tc", tokenBucketArgs(hostEnd.name, ingress));
  if (egress !== undefined && podEnd)
    await hostRunner("nsenter", [`--net=${podEnd.sandbox}`, "tc", ...tokenBucketArgs(podEnd.name, egress)]);
}

/** Returns the `tc` arguments. The runtime has already rejected rates outside 1k to 1P bits per second. */
function tokenBucketArgs(device: string, rate: string): string[] {
  const bits = quantityValue(rate);
  const burstBytes = Math.min(Math.max(Math.ceil((bits / 8) * burstSeconds), burstBytesMin), burstBytesMax);
  const limits = ["rate", `${bits}bit`, "burst", String(burstBytes), "latency", "25ms"];
  return ["qdisc", "replace", "dev", device, "root", "tbf", ...limits];
}
