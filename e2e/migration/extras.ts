/** Workloads that scaling to zero would not stop, or not bring back. The bare pod writes to a static hostPath volume. */
import assert from "node:assert/strict";
import { jobs, persistentVolumeClaims } from "#kube/kinds/resources.ts";
import type { Pod } from "#kube/kinds/types/core-v1.d.ts";
import { waitFor } from "../harness/harness.ts";
import type { Kubectl } from "../harness/harness.ts";
import { shopImage } from "./source/images.ts";
import { manifest } from "./source/manifests.ts";
import { readObjects } from "./source/shop-state.ts";
import type { Shop } from "./source/shop-state.ts";

export const staticPath = "/var/lib/my notes";

const storage = { accessModes: ["ReadWriteOnce"], storageClassName: "manual" };
export const staticVolume = manifest("v1 PersistentVolume", "notes", {
  spec: {
    ...storage,
    capacity: { storage: "8Mi" },
    hostPath: { path: staticPath, type: "DirectoryOrCreate" },
  },
});

const ownClass = ({ source }: Shop) =>
  manifest("storage.k8s.io/v1 StorageClass", "external", {
    provisioner: source.distribution.storage.provisioner,
    parameters: { pvDir: "/mnt/external" },
    volumeBindingMode: "WaitForFirstConsumer",
  });

export async function deployExtras(shop: Shop): Promise<void> {
  const { source } = shop;
  const container = {
    name: "main",
    image: shopImage,
    command: ["sh", "-c", "trap 'exit 1' TERM; sleep 9999 & wait"],
  };
  const template = (app: string, spec = {}) => ({
    metadata: { labels: { app } },
    spec: { containers: [container], nodeSelector: { "kubernetes.io/hostname": "n1" }, ...spec },
  });
  const replicated = (app: string) => ({
    spec: {
      selector: { matchLabels: { app } },
      template: template(app, { tolerations: [{ operator: "Exists" }] }),
    },
  });
  await source.apply(
    manifest("apps/v1 DaemonSet", "default/agent", replicated("agent")),
    manifest("apps/v1 Deployment", "default/scaled", replicated("scaled")),
    manifest("autoscaling/v2 HorizontalPodAutoscaler", "default/scaled", {
      spec: { maxReplicas: 1, scaleTargetRef: { apiVersion: "apps/v1", kind: "Deployment", name: "scaled" } },
    }),
    manifest("batch/v1 Job", "default/long", {
      spec: { backoffLimit: 0, template: template("long", { restartPolicy: "Never" }) },
    }),
    staticVolume,
    ownClass(shop),
    manifest("v1 PersistentVolumeClaim", "default/notes", {
      spec: { ...storage, resources: { requests: { storage: "8Mi" } } },
    }),
    manifest(
      "v1 Pod",
      "default/bare",
      template("bare", {
        containers: [{ ...container, volumeMounts: [{ name: "notes", mountPath: "/notes" }] }],
        volumes: [{ name: "notes", persistentVolumeClaim: { claimName: "notes" } }],
      }),
    ),
  );
  await waitFor("the bare pod", () =>
    source.kubectl.ok(["exec", "bare", "--", "sh", "-c", "echo kept | tee /notes/note"]),
  );
  await assertExtrasRun(source.kubectl);
  shop.objects = await readObjects(source.kubectl);
}

export async function assertExtrasRun(kubectl: Kubectl): Promise<void> {
  await waitFor("the extra pods", async () => {
    assert.deepEqual(await runningExtras(kubectl), ["agent", "bare", "long", "scaled"]);
    return true;
  });
  assert.equal(
    (await waitFor("the note", () => kubectl.ok(["exec", "bare", "--", "cat", "/notes/note"]))).trim(),
    "kept",
  );
  assert.equal((await kubectl.api.get(jobs, "long")).status?.failed, undefined);
  assert.doesNotMatch(await kubectl.ok(["get", "secrets", "-n", "kube-system"]), /trivet-saved-pod/);
}

/** The manifest of a user's class for the distribution's provisioner still applies, and the class provides volumes. */
export async function assertOwnClassWorks(shop: Shop, kubectl: Kubectl): Promise<void> {
  const spec = { ...storage, storageClassName: "external", resources: { requests: { storage: "16Mi" } } };
  await kubectl.api.apply(
    ownClass(shop),
    manifest("v1 PersistentVolumeClaim", "default/new", { spec }),
    manifest("v1 Pod", "default/new", {
      spec: {
        containers: [{ name: "main", image: shopImage }],
        volumes: [{ name: "new", persistentVolumeClaim: { claimName: "new" } }],
        terminationGracePeriodSeconds: 1,
      },
    }),
  );
  await kubectl.api.waitForPhase(persistentVolumeClaims, "new", "Bound");
}

export async function runningExtras(kubectl: Kubectl): Promise<string[]> {
  const { items } = await kubectl.json<{ items: Pod[] }>([
    "get",
    "pods",
    "--field-selector=status.phase=Running",
  ]);
  return items.flatMap(({ metadata }) => metadata.labels?.["app"] ?? []).sort();
}
