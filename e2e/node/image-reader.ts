/** Reads the content of images on a node, through a pod that mounts them as image volumes. */
import { pods } from "#kube/kinds/resources.ts";
import { demoImageName } from "#node/kubelet/images/images.ts";
import type { Kubectl } from "../harness/harness.ts";

interface ReaderOptions {
  nodeName: string;
  restartPolicy: "Never" | "OnFailure";
  pullPolicy: "Never" | "IfNotPresent";
}

/** Builds a pod that prints the files in each image's root directory. */
export function readerPod(
  name: string,
  images: string[],
  { nodeName, restartPolicy, pullPolicy }: ReaderOptions,
): object {
  const volumes = images.map((reference, index) => ({ name: `v${index}`, image: { reference, pullPolicy } }));
  const volumeMounts = volumes.map((each) => ({ name: each.name, mountPath: `/images/${each.name}` }));
  const containers = [{ name, image: demoImageName, command: ["sh", "-c", "cat /images/*/*"], volumeMounts }];
  const spec = { nodeName, restartPolicy, tolerations: [{ operator: "Exists" }], volumes, containers };
  return { apiVersion: "v1", kind: "Pod", metadata: { name }, spec };
}

/** Waits until the pod has succeeded, and returns its log. */
export async function outputOf(kubectl: Kubectl, pod: string): Promise<string> {
  await kubectl.api.waitForPhase(pods, pod, "Succeeded");
  return kubectl.api.logs(pod);
}
