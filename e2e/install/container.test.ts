/**
 * Runs a node on a lab host that is set up like a privileged container: it has memory and CPU limits, a data directory
 * on overlayfs, a static /dev, and read-only sysctls outside its network namespace.
 */
import assert from "node:assert/strict";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { nodes, pods } from "#kube/kinds/resources.ts";
import { quantityValue } from "#kube/kinds/quantity.ts";
import type { PodSpec } from "#node/kubelet/types.ts";
import { hostCgroups } from "#lab/cgroups.ts";
import { createLab } from "#lab/lab.ts";
import type { Lab } from "#lab/lab.ts";
import { Kubectl, launcher, skipUnlessRoot, waitFor } from "../harness/harness.ts";
import { idle, isReady, main } from "../node/pods/scenario.ts";

const mebibyte = 2 ** 20;
const limitBytes = 768 * mebibyte;
/** The files of cgroup v1 and v2. */
const limits = {
  "memory.limit_in_bytes": limitBytes,
  "memory.max": limitBytes,
  "cpu.cfs_quota_us": 150_000,
  "cpu.max": 150_000,
};

const setupScript = `cd /var/lib; mkdir -p lower upper work trivet dev
mount -t overlay -o lowerdir=lower,upperdir=upper,workdir=work overlay trivet
mount -t tmpfs tmpfs dev; mkdir dev/shm
for name in null zero full random urandom tty fd stdin stdout stderr loop-control; do cp -a /dev/$name dev; done
mount --move dev /dev
for name in fs kernel vm; do mount --bind -o ro /proc/sys/$name /proc/sys/$name; done`;

interface Summary {
  node: { memory: { availableBytes: number; workingSetBytes: number } };
  pods: { podRef: { name: string }; containers: { rootfs?: { usedBytes: number } }[] }[];
}

describe("a node in a container", { skip: skipUnlessRoot }, () => {
  let lab: Lab | undefined;
  let kubectl: Kubectl;
  const onHost = (...argv: string[]) => lab!.mustRun("n1", argv, { timeoutMs: 300_000 });
  const summary = async () =>
    JSON.parse(await kubectl.api.text("/api/v1/nodes/n1/proxy/stats/summary")) as Summary;
  const statusOf = async (name: string) => (await kubectl.api.get(pods, name)).status ?? {};
  const sh = (pod: string, script: string) => kubectl.ok(["exec", pod, "--", "sh", "-ec", script]);

  async function start(name: string, spec: PodSpec): Promise<void> {
    await kubectl.api.apply({ apiVersion: "v1", kind: "Pod", metadata: { name }, spec });
    await waitFor(`pod ${name}`, async () => isReady(await statusOf(name)));
  }

  before(async () => {
    lab = await createLab({ nodes: 1 });
    for (const cgroup of hostCgroups(lab.id, "n1"))
      for (const [file, value] of Object.entries(limits))
        if (existsSync(join(cgroup, file))) writeFileSync(join(cgroup, file), String(value));
    await onHost("sh", "-ec", setupScript);
    await onHost(launcher, "up");
    await onHost(launcher, "demo");
    kubectl = new Kubectl(
      lab.pathOf("n1", "/var/lib/upper/kubeconfig"),
      `https://${lab.host("n1").address}:16443`,
    );
  });
  after(() => lab?.down());

  test("capacity and statistics follow the limits", async () => {
    const { status } = await kubectl.api.get(nodes, "n1");
    assert.equal(status?.capacity?.["cpu"], "1500m");
    assert.equal(quantityValue(status.capacity["memory"] ?? 0), limitBytes);
    const { availableBytes, workingSetBytes } = (await summary()).node.memory;
    assert.equal(availableBytes + workingSetBytes, limitBytes);
  });

  test("a pod starts with a CPU limit above the node's, and can be resized", async () => {
    await start("greedy", main(idle, { resources: { requests: { cpu: "10m" }, limits: { cpu: "4" } } }));
    for (const cpu of ["1", "3"]) {
      const patch = { spec: { containers: [{ name: "main", resources: { limits: { cpu } } }] } };
      await kubectl.ok(["patch", "pod", "greedy", "--subresource=resize", "--patch", JSON.stringify(patch)]);
      await waitFor(
        `a limit of ${cpu}`,
        async () => (await statusOf("greedy")).containerStatuses?.[0]?.resources?.limits?.["cpu"] === cpu,
      );
    }
  });

  test("a volume gets a loop device, and the image does not count as ephemeral storage", async () => {
    const spec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "16Mi" } } };
    await kubectl.api.apply({
      apiVersion: "v1",
      kind: "PersistentVolumeClaim",
      metadata: { name: "data" },
      spec,
    });
    await start("writer", {
      ...main(`head -c 100000 /dev/zero >/written; ${idle}`, {
        volumeMounts: [{ name: "data", mountPath: "/data" }],
      }),
      volumes: [{ name: "data", persistentVolumeClaim: { claimName: "data" } }],
    });
    assert.match(await sh("writer", "cp /written /data; grep ' /data ' /proc/mounts"), /^\/dev\/loop/);
    const usedBytes = await waitFor("the usage of the writable layer", async () => {
      const bytes =
        (await summary()).pods.find(({ podRef }) => podRef.name === "writer")?.containers[0]?.rootfs
          ?.usedBytes ?? 0;
      return bytes >= 100_000 && bytes;
    });
    assert.ok(usedBytes < 300_000, `${usedBytes} bytes`);
  });

  test("a pod is evicted before the container runs out of memory", async () => {
    await start("hog", {
      ...main(idle, { volumeMounts: [{ name: "memory", mountPath: "/memory" }] }),
      volumes: [{ name: "memory", emptyDir: { medium: "Memory" } }],
    });
    await waitFor("the eviction", async () => {
      const excessBytes = (await summary()).node.memory.availableBytes - 60 * mebibyte;
      // The eviction may interrupt the command.
      if (excessBytes > 0)
        await kubectl.run([
          "exec",
          "hog",
          "--",
          "sh",
          "-c",
          `head -c ${excessBytes} /dev/zero >>/memory/file`,
        ]);
      return (await statusOf("hog")).reason === "Evicted";
    });
  });
});
