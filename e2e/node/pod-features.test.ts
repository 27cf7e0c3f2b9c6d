/** Tests static pods, RuntimeClasses, confinement, CPU quotas and pull credentials with the host's containerd. */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { Cgroups } from "#node/kubelet/cgroups.ts";
import { podNameLabel } from "#node/kubelet/cri/labels.ts";
import type { Node, Pod } from "#node/kubelet/types.ts";
import type { SettingsOverrides } from "#node/config/settings.ts";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import { writeSetting } from "#kube/client/cluster-settings.ts";
import { nodes, pods, runtimeClasses, secrets } from "#kube/kinds/resources.ts";
import { findExecutable } from "#lib/host/paths.ts";
import { missingContainers } from "../harness/containers.ts";
import { waitFor } from "../harness/harness.ts";
import { startRegistry } from "./pod-files/registry.ts";
import { eventOf, waitForPodState, removePod, runPod, shellIn } from "./pods/observing.ts";
import { createPod } from "./pods/run-scenario.ts";
import { importBusybox, processCases } from "./pods/processes.ts";
import { cgroupParent, nodeName, startScratchNode } from "./pods/scratch-node.ts";
import type { ScratchNode } from "./pods/scratch-node.ts";
import { has, idle, isTerminal, isReady, isSettled, main, patch, sized, waits } from "./pods/scenario.ts";

describe("a node's pods", { skip: missingContainers }, () => {
  const stack = new AsyncDisposableStack();
  let node: ScratchNode;
  let dir: string;
  const taint = { key: "site", value: "edge", effect: "PreferNoSchedule" };
  /** The kubelet reads these settings at each restart. */
  const settings: SettingsOverrides = {
    seccompDefault: true,
    registerWithTaints: [taint],
    cpuCFSQuotaPeriod: 20,
  };

  before(async () => {
    dir = stack.adopt(mkdtempSync("/tmp/trivet-features-"), (path) => rmSync(path, { recursive: true }));
    for (const name of ["manifests", "bin"]) mkdirSync(join(dir, name));
    process.env["PATH"] += `:${dir}/bin`;
    settings.staticPodPath = join(dir, "manifests");
    node = await startScratchNode("trivet", { settings, credentialProviderDir: join(dir, "providers") });
    stack.defer(() => node.close());
  });
  after(() => stack.disposeAsync());

  function writeManifest(word: string): void {
    const spec = main(idle, { env: [{ name: "WORD", value: word }] });
    const pod = { apiVersion: "v1", kind: "Pod", metadata: { name: "own" }, spec };
    writeFileSync(join(dir, "manifests/own.json"), JSON.stringify(pod));
  }

  test("from static manifests have mirror pods, follow file changes and run without the API", async () => {
    const name = `own-${nodeName}`;
    const waitForWord = (word: string) =>
      waitFor(word, async () => {
        const pod = await waitForPodState(node, name, isReady);
        return (await shellIn(node, pod, "echo $WORD")) === word && pod;
      });
    const containerOf = (pod: Pod) => pod.status?.containerStatuses?.[0]?.containerID;
    const running = async () =>
      (await node.runtime.listContainers({ [podNameLabel]: name })).filter(
        ({ state }) => state === "CONTAINER_RUNNING",
      );
    writeManifest("one");
    const first = await waitForWord("one");
    assert.equal(first.metadata.ownerReferences?.[0]?.name, nodeName);
    assert.equal(await shellIn(node, first, "grep ^Seccomp: /proc/1/status"), "Seccomp:\t2");

    await node.client.delete(pods, "default", name);
    const again = await waitFor("the next mirror pod", async () => {
      const pod = await waitForWord("one");
      return pod.metadata.uid !== first.metadata.uid && pod;
    });
    assert.equal(containerOf(again), containerOf(first));

    writeFileSync(join(dir, "manifests/own.json"), "{");
    assert.match(
      await eventOf(node, nodeName, "InvalidStaticPod"),
      /^can't process config file ".*own.json"/,
    );
    assert.equal(containerOf(await waitForWord("one")), containerOf(first));

    await node.withoutApi(async (restartAgent) => {
      await restartAgent(async () => writeManifest("two"));
      await waitFor("the changed pod", async () => {
        const now = await running();
        return now.length === 1 && `containerd://${now[0]!.id}` !== containerOf(first);
      });
    });
    const second = await waitForWord("two");
    await node.withoutAgent(() => Promise.resolve());
    assert.equal(containerOf(await waitForWord("two")), containerOf(second));

    rmSync(join(dir, "manifests/own.json"));
    await waitFor(
      "the pod's removal",
      async () => (await running()).length + (await node.client.list(pods)).items.length === 0,
    );
  });

  test("wait for a network that is not ready", async () => {
    const [configPath, backupPath] = [join(node.directory, "cni/10-bridge.conflist"), join(dir, "conflist")];
    const isReadyNow = async () =>
      (await node.runtime.conditions()).every(({ type, status }) => status || type !== "NetworkReady");
    await node.withoutAgent(async () => {
      renameSync(configPath, backupPath);
      await waitFor("the runtime to report the missing network", async () => !(await isReadyNow()));
      await createPod(node, "early");
    });
    assert.match(
      await eventOf(node, "early", "NetworkNotReady"),
      /^network is not ready: container runtime network not ready/,
    );
    writeFileSync(configPath, readFileSync(backupPath));
    await waitForPodState(node, "early", isReady);
  });

  test("run with the runtime of their class, also one that is installed later", async () => {
    const bystander = await runPod(node, "bystander", {});
    await node.client.create(runtimeClasses, { metadata: { name: "gpu" }, handler: "nvidia" });
    await createPod(node, "classy", { spec: { runtimeClassName: "gpu" } });
    assert.match(
      await eventOf(node, "classy", "FailedCreatePodSandBox"),
      /no runtime for "nvidia" is configured/,
    );
    const script = `#!/bin/sh\necho "$@" >> ${dir}/calls\nexec ${findExecutable("runc")} "$@"\n`;
    writeFileSync(join(dir, "bin/nvidia-container-runtime"), script, { mode: 0o755 });
    const { status } = await waitForPodState(node, "classy", isReady);
    const id = status!.containerStatuses![0]!.containerID!.replace("containerd://", "");
    assert.match(readFileSync(join(dir, "calls"), "utf8"), new RegExp(`create .*${id}`));
    assert.equal(await shellIn(node, bystander, "echo alive"), "alive");
    await removePod(node, "classy");
  });

  test("are stopped with their image's signal, regardless of lifecycle.stopSignal", async () => {
    const busybox = findExecutable("busybox")!;
    const image = await importBusybox(node, "signalled", { StopSignal: "SIGUSR1" });
    const script = `trap 'exit 10' USR1; trap 'exit 12' USR2; ${busybox} sleep 999 & wait`;
    const lifecycle = { stopSignal: "SIGUSR2" };
    const containers = [{ name: "main", image, args: ["sh", "-c", script], lifecycle }];
    const { spec } = await runPod(node, "signalled", { os: { name: "linux" }, containers });
    assert.equal(spec.containers[0]?.lifecycle, undefined);
    await node.client.patch(pods, "default", "signalled", "merge", { spec: { activeDeadlineSeconds: 1 } });
    const { status } = await waitForPodState(node, "signalled", isTerminal);
    assert.equal(status?.containerStatuses?.[0]?.state?.terminated?.exitCode, 10);
  });

  test("report why they are waiting if the runtime lacks a feature", async (t) => {
    if ((await node.runtime.version()).runtimeVersion.match(/^v?[2-9]/)) return t.skip("needs containerd 1");
    const mounting = (recursiveReadOnly: string) => ({
      volumes: [{ name: "v", emptyDir: {} }],
      ...main(idle, { volumeMounts: [{ name: "v", mountPath: "/v", readOnly: true, recursiveReadOnly }] }),
    });
    await createPod(node, "users", { spec: { hostUsers: false } });
    const [required, optional] = await Promise.all([
      runPod(node, "must", mounting("Enabled"), waits("CreateContainerConfigError")),
      runPod(node, "may", mounting("IfPossible")),
    ]);
    assert.match(
      JSON.stringify(required.status),
      /recursive read-only mode, but it is not supported by the runtime/,
    );
    assert.equal(optional.status?.containerStatuses?.[0]?.volumeMounts?.[0]?.recursiveReadOnly, "Disabled");
    assert.equal(
      await eventOf(node, "users", "FailedCreatePodSandBox"),
      "Failed to create pod sandbox: can't set `spec.hostUsers: false`, runtime does not support user namespaces",
    );
  });

  test("are subject to the taints in registerWithTaints", async () => {
    const { spec } = await node.client.get<Node>(nodes, undefined, nodeName);
    assert.deepEqual(
      spec?.taints?.filter(({ key }) => key === taint.key),
      [taint],
    );
  });

  test("keep the CPU quota settings from their start, also after a resize", async () => {
    const cgroups = new Cgroups(cgroupParent);
    const quotasAfterResize = async (pod: Pod) => {
      await patch({ spec: { containers: [{ name: "main", ...sized("250m", "32Mi") }] } }, "resize")(
        node,
        pod,
      );
      const { status } = await waitForPodState(node, pod.metadata.name!, isSettled(2));
      assert.deepEqual(status?.containerStatuses?.[0]?.resources, sized("250m", "32Mi").resources);
      const id = pod.status!.containerStatuses![0]!.containerID!.replace("containerd://", "");
      const files = cgroups.version === 2 ? ["cpu.max"] : ["cpu.cfs_quota_us", "cpu.cfs_period_us"];
      const texts = ["", id].flatMap((each) => files.map((file) => cgroups.filesOf(pod, each)("cpu", file)));
      return (await Promise.all(texts)).join("").replaceAll("-1", "max").replaceAll("\n", " ").trim();
    };
    const throttled = await runPod(node, "throttled", main(idle, sized("300m", "32Mi")));
    await node.withoutAgent(async () => (settings.cpuCFSQuota = false));
    const free = await runPod(node, "free", main(idle, sized("300m", "32Mi")));
    assert.deepEqual(await Promise.all([throttled, free].map(quotasAfterResize)), [
      "5000 20000 5000 20000",
      "max 100000 max 100000",
    ]);
  });

  describe("have processes that", { concurrency: true }, () => {
    for (const [title, body] of Object.entries(processCases)) test(title, () => body(node));
  });

  test("can use a private image with their own or a provider's credentials, but not with another pod's", async () => {
    const registry = await startRegistry(stack, "me:secret");
    const hosts = join(node.directory, "containerd/certs.d", registry);
    mkdirSync(hosts, { recursive: true });
    writeFileSync(join(hosts, "hosts.toml"), `server = "http://${registry}"\n[host]\n`);
    const auths = { [registry]: { username: "me", password: "secret" } };
    const data = { ".dockerconfigjson": btoa(JSON.stringify({ auths })) };
    await node.client.create(secrets, { metadata: { name: "login", namespace: "default" }, data });
    const image = `${registry}/private:1`;
    const withPullPolicy = (imagePullPolicy: string, reference = image) => ({
      containers: [{ name: "main", image: reference, imagePullPolicy }],
    });
    const imagePullSecrets = [{ name: "login" }];
    await runPod(node, "owner", { ...withPullPolicy("IfNotPresent"), imagePullSecrets });
    await writeSetting(node.client, clusterSettings.privateImages, false);
    await runPod(node, "unchecked", withPullPolicy("Never"));

    await writeSetting(node.client, clusterSettings.privateImages, undefined);
    const { id } = (await node.runtime.imageStatus(image))!;
    await Promise.all([
      runPod(node, "friend", { ...withPullPolicy("Never"), imagePullSecrets }),
      runPod(node, "stranger", withPullPolicy("Never"), waits("ErrImageNeverPull")),
      runPod(node, "stranger-by-id", withPullPolicy("Never", id), waits("ErrImageNeverPull")),
      runPod(
        node,
        "puller",
        withPullPolicy("IfNotPresent"),
        has("main", ({ state }) => /401|no basic auth/.test(state?.waiting?.message ?? "")),
      ),
    ]);

    const apiVersion = "credentialprovider.kubelet.k8s.io/v1";
    const response = {
      apiVersion,
      kind: "CredentialProviderResponse",
      cacheKeyType: "Registry",
      auth: auths,
    };
    mkdirSync(join(dir, "providers/bin"), { recursive: true });
    writeFileSync(join(dir, "providers/bin/site"), `#!/bin/sh\necho '${JSON.stringify(response)}'\n`, {
      mode: 0o755,
    });
    const providers = [{ name: "site", apiVersion, matchImages: [registry], defaultCacheDuration: "1m" }];
    const config = { apiVersion: "kubelet.config.k8s.io/v1", kind: "CredentialProviderConfig", providers };
    writeFileSync(join(dir, "providers/config.json"), JSON.stringify(config));
    await runPod(node, "provided", withPullPolicy("IfNotPresent"));
    assert.match(await eventOf(node, "provided", "Pulled"), /^Successfully pulled|^Container image/);
  });
});
