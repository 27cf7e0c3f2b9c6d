/** Prepares a lab for upstream's storage tests. Several sets may run the same step on one lab. */
import type { TestLab } from "../../harness/lab.ts";
import { trivet } from "../cluster.ts";

/** The version of the suite's csi-snapshotter. */
const snapshotControllerImage = "registry.k8s.io/sig-storage/snapshot-controller:v8.6.0";

/** The tests deploy their CSI drivers, but expect the cluster to have upstream's snapshot controller. */
export async function installSnapshotController({ kubectl }: TestLab): Promise<void> {
  // The suite finds the controller's metrics by this name and port.
  const [name, port] = ["volume-snapshot-controller", 9102];
  const metadata = { name, namespace: "kube-system" };
  const containers = [{ name, image: snapshotControllerImage, args: [`--http-endpoint=:${port}`] }];
  await kubectl.apply(
    { apiVersion: "v1", kind: "ServiceAccount", metadata },
    {
      apiVersion: "rbac.authorization.k8s.io/v1",
      kind: "ClusterRoleBinding",
      metadata: { name },
      roleRef: { apiGroup: "rbac.authorization.k8s.io", kind: "ClusterRole", name: "cluster-admin" },
      subjects: [{ kind: "ServiceAccount", ...metadata }],
    },
    { apiVersion: "v1", kind: "Pod", metadata, spec: { serviceAccountName: name, containers } },
  );
  await kubectl.ok([
    "-n",
    metadata.namespace,
    "wait",
    "--for=condition=Ready",
    "--timeout=60s",
    `pod/${name}`,
  ]);
}

/** The tests create hostPath and local volumes in /tmp, which a lab's hosts otherwise share with the machine. */
export async function isolateTemporaryDirectories(lab: TestLab): Promise<void> {
  const script = "mkdir -p -m 1777 /var/lib/tmp && mount --bind /var/lib/tmp /tmp";
  for (const { name } of lab.nodes) await lab.do("exec", name, "--", "sh", "-c", script);
}

/** The trash would keep the tests' volumes until the machine's disk, which all nodes share, is nearly full. */
export async function disableTrash(): Promise<void> {
  await trivet("settings", "set", "volume-trash=off");
}
