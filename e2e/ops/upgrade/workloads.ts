/** Starts and inspects the pods that an upgrade must not restart. */
import { daemonSets, pods } from "#kube/kinds/resources.ts";
import { demoImage } from "#ops/setup/demo.ts";
import type { Kubectl } from "../../harness/harness.ts";

export async function startPodOnEachNode(kubectl: Kubectl, name = "bystander"): Promise<void> {
  const labels = { app: name };
  const template = { metadata: { labels }, spec: { containers: [{ name, image: demoImage }] } };
  const spec = { selector: { matchLabels: labels }, template };
  await kubectl.api.apply({ apiVersion: "apps/v1", kind: "DaemonSet", metadata: { name }, spec });
  await kubectl.api.waitForRollout(daemonSets, name);
}

/**
 * Starts a pod on `nodeName` with a local and a hostPath PersistentVolume below `directory`, and an emptyDir. It writes
 * a file to each.
 */
export async function startPodWithVolumes(
  kubectl: Kubectl,
  nodeName: string,
  directory: string,
): Promise<void> {
  const nodeAffinity = {
    required: {
      nodeSelectorTerms: [{ matchExpressions: [{ key: "kubernetes.io/os", operator: "Exists" }] }],
    },
  };
  const [size, shared] = [{ storage: "1Mi" }, { accessModes: ["ReadWriteOnce"], storageClassName: "" }];
  for (const kind of ["local", "hostPath"]) {
    const metadata = { name: kind.toLowerCase() };
    const volume = { ...shared, capacity: size, nodeAffinity, [kind]: { path: `${directory}/${kind}` } };
    const claim = { ...shared, resources: { requests: size }, volumeName: metadata.name };
    await kubectl.api.apply({ apiVersion: "v1", kind: "PersistentVolume", metadata, spec: volume });
    await kubectl.api.apply({ apiVersion: "v1", kind: "PersistentVolumeClaim", metadata, spec: claim });
  }
  const names = ["local", "hostpath"];
  const container = {
    name: "keeper",
    image: demoImage,
    command: [
      "sh",
      "-c",
      "trap exit TERM; echo kept | tee -a /local/file /hostpath/file /scratch/file; sleep 3600 & wait",
    ],
    volumeMounts: [...names, "scratch"].map((name) => ({ name, mountPath: `/${name}` })),
  };
  const claims = names.map((name) => ({ name, persistentVolumeClaim: { claimName: name } }));
  const metadata = { name: "keeper", labels: { app: "keeper" } };
  await kubectl.api.apply({
    apiVersion: "v1",
    kind: "Pod",
    metadata,
    spec: { nodeName, containers: [container], volumes: [...claims, { name: "scratch", emptyDir: {} }] },
  });
  await kubectl.api.waitForReadyPod("keeper");
}

/** Returns one line for each container of these pods, with its ID and last termination state. */
export async function describeContainers(kubectl: Kubectl): Promise<string[]> {
  const items = await kubectl.api.list(pods, { labelSelector: "app in (bystander,keeper)" });
  return items.flatMap(({ metadata, spec, status }) =>
    (status?.containerStatuses ?? []).map(
      ({ containerID, lastState }) =>
        `${metadata.name} on ${spec.nodeName}: ${containerID} after ${JSON.stringify(lastState?.terminated ?? "none")}`,
    ),
  );
}
