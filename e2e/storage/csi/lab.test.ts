/**
 * Tests a CSI driver on real nodes, whose kubelets have only node permissions: a disk moves with its pod from a fenced
 * node.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { test } from "node:test";
import { nodes } from "#kube/kinds/resources.ts";
import { demoImage } from "#ops/setup/demo.ts";
import { launcher, root, skipUnlessSlow, waitFor } from "../../harness/harness.ts";
import { TestLab } from "../../harness/lab.ts";

const name = "disks.example.com";

const manifests = [
  {
    apiVersion: "storage.k8s.io/v1",
    kind: "CSIDriver",
    metadata: { name },
    spec: { tokenRequests: [{ audience: "disks" }] },
  },
  { apiVersion: "v1", kind: "Secret", metadata: { name: "key" }, stringData: { a: "b" } },
  {
    apiVersion: "v1",
    kind: "PersistentVolume",
    metadata: { name: "disk" },
    spec: {
      capacity: { storage: "1Gi" },
      accessModes: ["ReadWriteOnce"],
      csi: { driver: name, volumeHandle: "disk", nodeStageSecretRef: { namespace: "default", name: "key" } },
    },
  },
  {
    apiVersion: "v1",
    kind: "PersistentVolumeClaim",
    metadata: { name: "data" },
    spec: {
      storageClassName: "",
      accessModes: ["ReadWriteOnce"],
      resources: { requests: { storage: "1Gi" } },
    },
  },
  {
    apiVersion: "apps/v1",
    kind: "StatefulSet",
    metadata: { name: "db" },
    spec: {
      selector: { matchLabels: { app: "db" } },
      template: {
        metadata: { labels: { app: "db" } },
        spec: {
          containers: [
            {
              name: "db",
              image: demoImage,
              command: ["sleep", "3600"],
              volumeMounts: [{ name: "data", mountPath: "/data", subPath: "db" }],
            },
          ],
          volumes: [{ name: "data", persistentVolumeClaim: { claimName: "data" } }],
        },
      },
    },
  },
];

test(
  "a fenced node releases a disk, the next node attaches it, and reset leaves nothing mounted",
  { skip: skipUnlessSlow },
  async (t) => {
    t.after(() => TestLab.down());
    const lab = await TestLab.up(1, 1);
    const { kubectl } = lab;
    const get = (what: string, path: string) =>
      kubectl.ok(["get", ...what.split(" "), "-o", `jsonpath={${path}}`]);
    const mountsOn = async (node: string) =>
      (await lab.do("exec", node, "--", "cat", "/proc/mounts")).match(/\/var\/lib\/kubelet\/\S+csi\/\S+/g) ??
      [];
    const options = JSON.stringify({ name, kubeletDir: "/var/lib/kubelet", storeDir: "/var/lib/disks" });
    // The drivers exit when their lab hosts stop.
    for (const node of ["n1", "n2"])
      spawn(
        launcher,
        ["lab", "exec", node, "--", process.execPath, `${root}/e2e/storage/csi/driver.ts`, options],
        {
          stdio: "ignore",
        },
      );
    await waitFor(
      "both drivers",
      async () => (await get("csinodes", `..drivers[?(@.name=="${name}")].name`)) === `${name} ${name}`,
    );
    const attachTo = async (node: string) => {
      await waitFor(
        `the attachment to ${node}`,
        async () => (await get("volumeattachments", "..nodeName")) === node,
      );
      const attachment = await get("volumeattachments", ".items[0].metadata.name");
      await kubectl.ok([
        "patch",
        "volumeattachment",
        attachment,
        "--subresource=status",
        "--type=merge",
        "-p",
        '{"status":{"attached":true}}',
      ]);
      await waitFor("the pod", async () => (await get("pod db-0", ".status.phase")) === "Running");
      assert.equal((await mountsOn(node)).length, 2);
    };
    await kubectl.ok(["cordon", "n1"]);
    await kubectl.api.apply(...manifests);
    await attachTo("n2");
    const metrics = () => kubectl.api.text("/api/v1/nodes/n2/proxy/metrics");
    await waitFor("the volume's metrics", async () =>
      /^kubelet_volume_stats_capacity_bytes\{.*"data".* [1-9]/m.test(await metrics()),
    );

    assert.match(
      await metrics(),
      /^csi_operations_seconds_count(?=.*"OK").*"\/csi.v1.Node\/NodeStageVolume".* 1$/m,
    );

    await kubectl.ok(["uncordon", "n1"]);
    assert.equal((await lab.exec("n1", "enable", "fencing")).code, 0);
    await kubectl.api.waitForAll(nodes, "FencingReady");
    await lab.do("partition", "n2");
    await attachTo("n1");
    assert.deepEqual(await mountsOn("n2"), []);
    await lab.do("heal", "n2");
    await waitFor(
      "the node has released the disk",
      async () => (await get("node n2", ".status.volumesInUse")) === "",
    );

    await kubectl.ok(["exec", "db-0", "--", "touch", "/data/precious"]);
    const reset = await lab.exec("n1", "reset", "--yes");
    assert.equal(reset.code, 0, reset.stdout + reset.stderr);
    assert.deepEqual(await mountsOn("n1"), []);
    const left = await lab.do(
      "exec",
      "n1",
      "--",
      "find",
      "/var/lib/disks",
      "/var/lib/kubelet",
      "!",
      "-type",
      "d",
    );
    assert.deepEqual(left.trim().split("\n").sort(), [
      "/var/lib/disks/disk/db/precious",
      `/var/lib/kubelet/plugins/${name}/csi.sock`,
      `/var/lib/kubelet/plugins_registry/${name}-reg.sock`,
    ]);
  },
);
