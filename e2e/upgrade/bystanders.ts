/** A pod on every node, which an upgrade must leave alone. */
import { demoImage } from "#cli/demo.ts";
import type { Kubectl } from "../harness.ts";

export async function startBystanders(kubectl: Kubectl, name = "bystander"): Promise<void> {
  const labels = { app: name };
  const template = { metadata: { labels }, spec: { containers: [{ name, image: demoImage }] } };
  const spec = { selector: { matchLabels: labels }, template };
  await kubectl.apply({ apiVersion: "apps/v1", kind: "DaemonSet", metadata: { name }, spec });
  await kubectl.ok(["rollout", "status", `daemonset/${name}`, "--timeout=180s"]);
}

/** The ids of their containers. */
export async function bystanders(kubectl: Kubectl): Promise<string[]> {
  const ids = "jsonpath={.items[*].status.containerStatuses[*].containerID}";
  return (await kubectl.ok(["get", "pods", "-l", "app=bystander", "-o", ids])).split(" ");
}
