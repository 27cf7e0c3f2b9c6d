/** Tests volumes and logs with real containers, and that pods cannot reach host files through the kubelet. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { mkdir, readFile, readdir, readlink, rename, stat, symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { removeTree } from "#lib/host/remove-tree.ts";
import { ctr } from "#node/kubelet/images/ctr.ts";
import { demoImageName, importArchive, removeImage } from "#node/kubelet/images/images.ts";
import { AgentPaths } from "#node/kubelet/paths.ts";
import { podOf } from "#node/kubelet/plan/pod-fixture.test-support.ts";
import type { Pod } from "#node/kubelet/types.ts";
import { containerMounts } from "#node/kubelet/volumes/container-mounts.ts";
import { quantityValue } from "#kube/kinds/quantity.ts";
import { configMaps, nodes, pods } from "#kube/kinds/resources.ts";
import { mountTmpfs, mountsBelow } from "#node/volumes/mounts.ts";
import { missingContainers } from "../../harness/containers.ts";
import { kubectlPath, must, waitFor } from "../../harness/harness.ts";
import { layeredImage } from "./layered-image.ts";
import { nodeName, shell, startScratchNode } from "./scratch-node.ts";
import type { ScratchNode } from "./scratch-node.ts";

describe("pod volumes and logs", { skip: missingContainers, concurrency: true }, () => {
  const stack = new AsyncDisposableStack();
  let node: ScratchNode;

  before(async () => {
    node = await startScratchNode(stack, "10.199.91.0/24");
  });

  after(() => stack.disposeAsync());

  const object = (kind: string, name: string, more: object) => ({
    apiVersion: "v1",
    kind,
    metadata: { name },
    ...more,
  });
  const configMap = (name: string, key: string) => object("ConfigMap", name, { data: { key } });
  const mountAt = (name: string, mountPath: string, more = {}) => ({ name, mountPath, ...more });

  /** Creates a host directory that contains one file, "precious". */
  async function createHostDir(name: string): Promise<string> {
    const path = join(node.directory, name);
    await mkdir(path, { recursive: true });
    await writeFile(join(path, "precious"), name, { mode: 0o600 });
    return path;
  }

  /** Deletes a running pod, and checks that its files are removed before its API object. */
  async function remove({ metadata }: Pod): Promise<void> {
    await node.kubectl.api.delete(pods, metadata.name!);
    assert.equal(existsSync(join(node.directory, "agent/pods", metadata.uid!)), false);
  }

  test("an image volume is read-only, has any number of layers, outlives the image and is removed with its pod", async () => {
    const [reference, socket] = ["trivet.local/layers:1", node.containerd.socket];
    const outside = await createHostDir("beside-image");
    await importArchive(
      socket,
      await layeredImage(reference, [
        // Together, the layer paths exceed the length limit of mount options.
        ...Array.from({ length: 48 }, (_, index) => [
          { path: `data/${index}`, type: "file" as const, data: `${index} ` },
        ]),
        [{ path: "out", type: "symlink", linkTarget: outside }],
      ]),
    );
    const pod = await node.run("images", {
      volumes: [
        { name: "layers", image: { reference } },
        { name: "single", image: { reference: demoImageName } },
        { name: "absent", image: { reference: "trivet.local/none:1", pullPolicy: "Never" } },
      ],
      containers: [
        shell({
          volumeMounts: [
            mountAt("layers", "/all"),
            mountAt("layers", "/part", { subPath: "data" }),
            mountAt("single", "/one"),
          ],
        }),
        shell({ name: "no-image", volumeMounts: [mountAt("absent", "/none")] }),
        shell({ name: "no-path", volumeMounts: [mountAt("layers", "/none", { subPath: "none" })] }),
        shell({ name: "no-way-out", volumeMounts: [mountAt("layers", "/none", { subPath: "out" })] }),
      ],
    });
    const [, absent, ...others] = pod.status!.containerStatuses!.map(({ state }) => state?.waiting);
    assert.equal(absent?.reason, "ErrImageNeverPull");
    assert.deepEqual(
      others,
      ["none", "out"].map((path) => ({
        reason: "CreateContainerError",
        message: `ImageVolumeMountFailed: volume "layers": subPath "${path}" is not a directory in the image`,
      })),
    );
    await removeImage(socket, reference);
    const script =
      "cat /all/data/0 /part/47; ls /one/bin/demo; touch /all/a /part/a /one/a 2>&1 | grep -c Read-only";
    assert.equal(await node.sh("images", script), "0 47 /one/bin/demo\n3\n");
    const hasSnapshots = async () => (await ctr(socket, ["snapshots", "list"])).includes(pod.metadata.uid!);
    assert.ok(await hasSnapshots());
    await remove(pod);
    assert.ok(!(await hasSnapshots()));
  });

  test("fileKeyRef reads a file that an init container wrote, but not a link to the host or a pipe", async () => {
    const outside = await createHostDir("beside-variables");
    await writeFile(join(outside, "secret"), "KEY='of the node'\n");
    const from = (path: string, key = "KEY", optional = false) => ({
      name: key,
      valueFrom: { fileKeyRef: { volumeName: "made", path, key, optional } },
    });
    const pod = await node.run("variables", {
      volumes: [{ name: "made", emptyDir: {} }],
      initContainers: [
        shell(
          { name: "init", volumeMounts: [mountAt("made", "/made")] },
          `cd /made; echo "KEY='a b'" > env; ln -s ${outside}/secret link; mkfifo pipe`,
        ),
      ],
      containers: [
        shell({ env: [from("env"), from("env", "OTHER", true), from("none", "THIRD", true)] }),
        shell({ name: "of-link", env: [from("link")] }),
        shell({ name: "of-pipe", env: [from("pipe")] }),
      ],
    });
    assert.equal(await node.sh("variables", "echo $KEY ${OTHER-unset} ${THIRD-unset}"), "a b unset unset\n");
    assert.deepEqual(
      pod.status!.containerStatuses!.slice(1).map(({ state }) => state?.waiting?.message),
      [
        'environment variable key "KEY" not found in file "link"',
        'env file "pipe" is not a regular file, or the env files exceed 1 MiB in total',
      ],
    );
    await remove(pod);
  });

  test("volumes that the kubelet writes are read-only, allow nested mounts, and update while another volume fails", async () => {
    await node.kubectl.api.apply(
      configMap("gone", ""),
      configMap("settings", "one"),
      object("Secret", "keys", { stringData: { key: "secret" } }),
    );
    const volumes = [
      { name: "projected", projected: { sources: [{ configMap: { name: "gone" } }] } },
      { name: "map", configMap: { name: "settings" } },
      { name: "secret", secret: { secretName: "keys" } },
      {
        name: "downward",
        downwardAPI: { items: [{ path: "./key", fieldRef: { fieldPath: "metadata.name" } }] },
      },
    ];
    const volumeMounts = [
      ...volumes.map(({ name }) => mountAt(name, `/${name}`, { readOnly: false })),
      mountAt("secret", "/map/file", { subPath: "key" }),
      mountAt("empty", "/map/deep/empty"),
      mountAt("downward", "/etc"),
    ];
    const pod = await node.run("written", {
      volumes: [...volumes, { name: "empty", emptyDir: {} }],
      containers: [shell({ volumeMounts })],
    });
    const errors = await node.sh(
      "written",
      "touch /projected/x /map/x /secret/x /downward/x /map/file 2>&1 || true",
    );
    assert.equal(errors.match(/Read-only file system/g)?.length, 5, errors);
    await node.kubectl.api.delete(configMaps, "gone");
    await node.kubectl.api.apply(configMap("settings", "two"));
    await waitFor("the update", async () => (await node.sh("written", "cat /map/key")) === "two");
    assert.equal(
      await node.sh("written", "touch /map/deep/empty/x; cat /map/file /downward/key"),
      "secretwritten",
    );
    assert.equal((await stat(join(node.directory, "agent/memory"))).mode & 0o777, 0o750);
    await remove(pod);
  });

  test("a volume is created only when a container mounts it, and keeps its files when their source is deleted", async () => {
    await node.kubectl.api.apply(configMap("deleted", "kept"), configMap("for-later", "late"));
    await node.run("thrifty", {
      volumes: [
        { name: "map", configMap: { name: "deleted" } },
        { name: "later", configMap: { name: "for-later" } },
        { name: "secret", secret: { secretName: "none" } },
        { name: "host", hostPath: { path: join(node.directory, "unwanted"), type: "DirectoryOrCreate" } },
      ],
      containers: [
        shell({ volumeMounts: [mountAt("map", "/map")] }, "until [ -e /tmp/end ]; do sleep 0.1; done"),
      ],
    });
    assert.equal(existsSync(join(node.directory, "unwanted")), false);
    await node.kubectl.api.delete(configMaps, "deleted");
    await node.kubectl.api.waitForEvent(/volume "map" : configmap "deleted" not found/);
    // The container can exit before the command returns.
    await Promise.allSettled([node.sh("thrifty", "touch /tmp/end")]);
    await waitFor("the restart", async () => {
      const { status } = await node.client.get<Pod>(pods, "default", "thrifty");
      return (
        status?.containerStatuses?.[0]?.restartCount === 1 &&
        (await node.sh("thrifty", "cat /map/key")) === "kept"
      );
    });
    const spec = {
      ephemeralContainers: [shell({ name: "debug", volumeMounts: [mountAt("later", "/later")] })],
    };
    await node.client.patch(
      pods,
      "default",
      "thrifty",
      "strategic",
      { spec },
      { subresource: "ephemeralcontainers" },
    );
    await waitFor(
      "the late volume",
      async () => (await node.sh("thrifty", "cat /later/key", "debug")) === "late",
    );
  });

  test("an emptyDir in memory is limited to the memory available to its pod", async () => {
    const mebibytes = async (name: string, limits: Record<string, string>) => {
      const volumes = ["", "8Mi", "1Pi"].map((sizeLimit, index) => ({
        name: `v${index}`,
        emptyDir: { medium: "Memory", ...(sizeLimit && { sizeLimit }) },
      }));
      const volumeMounts = volumes.map((each) => mountAt(each.name, `/${each.name}`));
      await node.run(name, { volumes, containers: [shell({ volumeMounts, resources: { limits } })] });
      return node.sh(name, "for v in /v0 /v1 /v2; do echo $(($(stat -fc '%b * %S' $v) >> 20)); done | xargs");
    };
    const sizes = await Promise.all([mebibytes("limited", { memory: "64Mi" }), mebibytes("unlimited", {})]);
    const { status } = await node.kubectl.api.get(nodes, nodeName);
    const all = Math.floor(quantityValue(status!.allocatable!["memory"]!) / 2 ** 20);
    assert.deepEqual(sizes, ["64 8 64\n", `${all} 8 ${all}\n`]);
  });

  test("an emptyDir in memory and its subPath have the sticky bit, unlike one on disk", async () => {
    const volumes = [
      { name: "disk", emptyDir: {} },
      { name: "memory", emptyDir: { medium: "Memory" } },
    ];
    const volumeMounts = [
      mountAt("disk", "/disk"),
      mountAt("memory", "/memory"),
      mountAt("memory", "/sub", { subPath: "a" }),
    ];
    await node.run("sticky", {
      securityContext: { fsGroup: 9 },
      volumes,
      containers: [shell({ volumeMounts })],
    });
    assert.equal(await node.sh("sticky", "stat -c %a /disk /memory /sub"), "2777\n3777\n3777\n");
  });

  test("a token file is owned by runAsUser and fsGroup", async () => {
    const script =
      "cd /var/run/secrets/kubernetes.io/serviceaccount; test -r token; stat -Lc '%a %u:%g' . token ca.crt";
    await node.run("user", { securityContext: { runAsUser: 7 }, containers: [shell({})] });
    assert.equal(await node.sh("user", script), "755 0:0\n600 7:0\n644 0:0\n");
    await node.run("group", { securityContext: { runAsUser: 7, fsGroup: 9 }, containers: [shell({})] });
    assert.equal(await node.sh("group", script), "2755 0:9\n640 7:9\n644 0:9\n");
  });

  test("a subPath cannot escape its volume, and a subPath of a hostPath keeps its data", async () => {
    const [outside, hostDir] = [await createHostDir("outside"), await createHostDir("borrowed")];
    const pod = await node.run("sub", {
      volumes: [
        { name: "empty", emptyDir: {} },
        { name: "host", hostPath: { path: hostDir } },
      ],
      initContainers: [
        shell({ name: "init", volumeMounts: [mountAt("empty", "/v")] }, `ln -s ${outside} /v/out`),
      ],
      containers: [
        shell({ name: "link", volumeMounts: [mountAt("empty", "/v", { subPath: "out" })] }),
        shell({ volumeMounts: [mountAt("host", "/v", { subPath: "a/b" })] }),
        shell({ name: "unset", volumeMounts: [mountAt("host", "/v", { subPathExpr: "a/$(TENANT)" })] }),
      ],
    });
    assert.deepEqual(
      pod.status?.containerStatuses?.map(({ state }) => state?.waiting?.message),
      [
        'failed to prepare subPath for volumeMount "empty" of container "link"',
        undefined,
        "missing value for TENANT",
      ],
    );
    await node.sh("sub", "touch /v/kept");
    await remove(pod);
    assert.deepEqual([await readdir(outside), await readdir(join(hostDir, "a/b"))], [["precious"], ["kept"]]);
  });

  test("a subPath that is swapped after its check mounts the original, and is resolved again on restart", async () => {
    const [checked, other] = [await createHostDir("swap/sub"), await createHostDir("swap/other")];
    const source = async () => {
      const [mount] = await containerMounts({
        pod: podOf({}),
        container: shell({ volumeMounts: [mountAt("v", "/v", { subPath: "sub" })] }),
        restartCount: 0,
        volumes: new Map([["v", join(node.directory, "swap")]]),
        environment: new Map(),
        paths: new AgentPaths(join(node.directory, "swap-agent"), node.varLog),
      });
      return join(mount!.hostPath, "precious");
    };
    const pinned = await source();
    await rename(checked, `${checked}.old`);
    await symlink(other, checked);
    assert.equal(await readFile(pinned, "utf8"), "swap/sub");
    assert.equal(await readFile(await source(), "utf8"), "swap/other");
  });

  test("a PV's gid is added, fsGroup is applied once, and ownership changes and removal stop at mount points", async () => {
    const [disk, foreign] = [await createHostDir("disk"), await createHostDir("foreign")];
    await must("mount", ["--bind", foreign, await createHostDir("disk/point")]);
    const [size, accessModes] = [{ storage: "1Gi" }, ["ReadWriteOnce"]];
    const here = {
      matchExpressions: [{ key: "kubernetes.io/hostname", operator: "In", values: [nodeName] }],
    };
    await node.kubectl.api.apply(
      configMap("tick", "one"),
      object("PersistentVolume", "disk", {
        metadata: { name: "disk", annotations: { "pv.beta.kubernetes.io/gid": "44" } },
        spec: {
          capacity: size,
          accessModes,
          local: { path: disk },
          nodeAffinity: { required: { nodeSelectorTerms: [here] } },
        },
      }),
      object("PersistentVolumeClaim", "disk", { spec: { accessModes, resources: { requests: size } } }),
    );
    await node.run("owner", {
      securityContext: { fsGroup: 9 },
      volumes: [
        { name: "disk", persistentVolumeClaim: { claimName: "disk" } },
        { name: "view", persistentVolumeClaim: { claimName: "disk", readOnly: true } },
        { name: "tick", configMap: { name: "tick" } },
      ],
      containers: [
        shell({
          volumeMounts: [mountAt("disk", "/disk"), mountAt("view", "/view"), mountAt("tick", "/tick")],
        }),
      ],
    });
    assert.equal(await node.sh("owner", "id -G"), "0 9 44\n");
    const statCommand = "stat -c '%a %g' /disk/precious /disk/point/precious";
    assert.equal(
      await node.sh("owner", `${statCommand}; chmod 400 /disk/precious; ! touch /view/x`),
      "660 9\n600 0\n",
    );
    await node.kubectl.api.apply(configMap("tick", "two"));
    await waitFor("another sync", async () => (await node.sh("owner", "cat /tick/key")) === "two");
    assert.equal(await node.sh("owner", statCommand), "400 9\n600 0\n");
    await assert.rejects(removeTree(disk), /disk\/point: the directory is a mount point/);
    assert.deepEqual(await readdir(foreign), ["precious"]);
  });

  test("mounts propagate as requested, and host mounts outlive the pod", async () => {
    const later = await createHostDir("shared/sub/later");
    const mounts = (mountPropagation: string) => [
      mountAt("host", "/host", { mountPropagation }),
      mountAt("host", "/sub", { mountPropagation, subPath: "sub" }),
      mountAt("empty", "/empty", { mountPropagation }),
    ];
    const pod = await node.run("mounter", {
      volumes: [
        { name: "host", hostPath: { path: join(node.directory, "shared") } },
        { name: "empty", emptyDir: {} },
      ],
      containers: [
        shell({ volumeMounts: mounts("Bidirectional"), securityContext: { privileged: true } }),
        shell({ name: "follower", volumeMounts: mounts("HostToContainer") }),
        shell({ name: "private", volumeMounts: mounts("None") }),
      ],
    });
    assert.deepEqual(
      pod.status?.containerStatuses?.filter(({ state }) => !state?.running),
      [],
    );
    await mountTmpfs(later, undefined, "0755");
    await writeFile(join(later, "seen"), "");
    await node.sh(
      "mounter",
      "for d in /host/m /empty/m; do mkdir $d; mount -t tmpfs none $d; touch $d/seen; done",
    );
    const find = "find /empty /host /sub -name seen | sort | xargs";
    for (const name of ["main", "follower"])
      assert.equal(
        await node.sh("mounter", find, name),
        "/empty/m/seen /host/m/seen /host/sub/later/seen /sub/later/seen\n",
      );
    assert.equal(await node.sh("mounter", find, "private"), "\n");
    await remove(pod);
    assert.deepEqual(await mountsBelow(join(node.directory, "shared")), [
      later,
      join(node.directory, "shared/m"),
    ]);
  });

  test("logs are binary-safe, use the standard paths and are removed with their pod", async () => {
    const created = await node.run("talker", {
      restartPolicy: "Never",
      containers: [
        shell({ terminationMessagePolicy: "FallbackToLogsOnError" }, String.raw`printf 'a\377b\n'; exit 1`),
        shell({ name: "wordy" }, "printf '%5000s' end > /dev/termination-log"),
      ],
    });
    const [main, wordy] = await waitFor("the pod to fail", async () => {
      const { status } = await node.kubectl.api.get(pods, "talker");
      return status?.phase === "Failed" && status.containerStatuses;
    });
    assert.equal(main?.state?.terminated?.message, "a\ufffdb\n");
    assert.equal(wordy?.state?.terminated?.message, "end".padStart(4096));
    const env = { KUBECONFIG: node.kubectl.kubeconfig };
    assert.equal(
      await must("sh", ["-c", '"$0" logs talker -c main | od -An -tx1', kubectlPath()], { env }),
      " 61 ff 62 0a\n",
    );
    const link = `containers/talker_default_main-${main.containerID?.replace("containerd://", "")}.log`;
    assert.equal(
      await readlink(join(node.varLog, link)),
      `${node.varLog}/pods/default_talker_${created.metadata.uid}/main/0.log`,
    );
    const browse = (path: string) => node.kubectl.api.text(`/api/v1/nodes/${nodeName}/proxy/logs/${path}`);
    assert.match(await browse(""), /<a href="containers\/">containers\/<\/a>/);
    assert.match(
      await node.kubectl.ok(["get", "--raw", `/api/v1/nodes/${nodeName}/proxy/logs/pods`]),
      /talker/,
    );
    assert.match(await browse(link), /stdout F a.b\n$/);
    await node.kubectl.api.delete(pods, "talker");
    // The API server deletes a terminated pod without waiting for its node.
    const files = join(node.directory, "agent/pods", created.metadata.uid!);
    await waitFor("the pod's files to be removed", () => !existsSync(files));
    for (const directory of ["pods/", "containers/"])
      await waitFor("the logs to be removed", async () => !(await browse(directory)).includes("talker"));
  });
});
