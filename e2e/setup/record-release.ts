/**
 * Runs a release from its commit in a lab, and keeps what it has stored in `testdata/releases`. Needs root.
 *
 *     node e2e/setup/record-release.ts COMMIT
 */
import assert from "node:assert/strict";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { KubeObject } from "#kube/kinds/object.ts";
import { labUp, trivetProgram } from "#lab/cluster.ts";
import { openLab } from "#lab/lab.ts";
import type { Lab } from "#lab/lab.ts";
import { hostArchitecture } from "#node/kubelet/images/images.ts";
import { parseImageRoots } from "#node/kubelet/images/ctr.ts";
import { named, OciLayout, stamp } from "#node/kubelet/images/oci-layout.test-support.ts";
import { demoImage } from "#ops/setup/demo.ts";
import { versionOfTree } from "#release/tree.ts";
import { Kubectl, must, root, waitFor } from "../harness/harness.ts";
import * as data from "../ops/release-data.ts";
import { runOnTestHost } from "../../scripts/test-host.ts";

const { controlPlane, worker, dataDir, namespace, stamps } = data;
/** For a release without a provisioner. */
const manualVolume = "/var/lib/volume";
/** Logs, reserved space and the state of running processes. */
const omitted = ["*.log", "*.pid", "pod-logs", "disk-reserve", "containerd/state"];

const [commit, place] = process.argv.slice(2);
assert.ok(commit !== undefined, "usage: node e2e/setup/record-release.ts COMMIT");
const tree = `/var/tmp/trivet-releases/${commit}`;
const trivet = join(tree, "trivet");
if (place === "on-test-host") await record();
else {
  await install(commit);
  const argv = [process.execPath, ...process.execArgv, import.meta.filename, commit, "on-test-host"];
  process.exitCode = await runOnTestHost(argv);
}

/** A test host has no network. */
async function install(revision: string): Promise<void> {
  if (existsSync(join(tree, "node_modules/.package-lock.json"))) return;
  mkdirSync(tree, { recursive: true });
  await must("git", ["-C", root, "archive", `--output=${tree}.tar`, revision]);
  await must("tar", ["-xf", `${tree}.tar`, "-C", tree]);
  await must("npm", ["ci", "--prefix", tree, "--omit=dev", "--no-audit"], { timeoutMs: 600_000 });
}

async function record(): Promise<void> {
  // The lab's hosts can see /var/tmp.
  const directory = mkdtempSync("/var/tmp/trivet-recording-");
  using cleanup = new DisposableStack();
  cleanup.defer(() => rmSync(directory, { recursive: true }));
  const program = trivetProgram([trivet], ["--etcd-api"]);
  const { kubeconfig } = await labUp({ nodes: 1, workers: 1, program, timeoutSeconds: 600 });
  const [lab, kubectl] = [await openLab(), new Kubectl(kubeconfig)];
  const run = (node: string, ...args: string[]) => lab.mustRun(node, args, { timeoutMs: 300_000 });

  const layout = new OciLayout();
  const image = named(data.shortImageName, await layout.image(hostArchitecture(), stamp(stamps.image)));
  writeFileSync(join(directory, "image"), await layout.archive(image));
  for (const node of [worker, controlPlane])
    await run(node, trivet, "images", "import", `${directory}/image`);

  const paths = await createObjects(kubectl);
  paths.push(...(await fillVolume(lab, kubectl)));
  const objects: data.RecordedObjects = {};
  for (const path of paths)
    objects[path] = JSON.parse(await kubectl.ok(["get", "--raw", path])) as KubeObject;
  writeFileSync(join(directory, "objects.json"), JSON.stringify(objects));
  await run(controlPlane, trivet, "backup", join(directory, "backup"));

  for (const node of [worker, controlPlane]) {
    await lab.stop(node);
    // The demo and pause images contain other projects' binaries. A node builds both again when it starts.
    const ctr = ["ctr", "--address", `${dataDir}/containerd/c.sock`, "--namespace", "k8s.io", "images"];
    const others = [...parseImageRoots(await run(node, ...ctr, "list"))].filter(
      ([, { digest }]) => digest !== image.digest,
    );
    await run(node, ...ctr, "remove", "--sync", ...others.map(([name]) => name));
    await lab.kill(node);
  }
  await pack(lab, directory);
}

/** Returns the objects' API paths. */
async function createObjects(kubectl: Kubectl): Promise<string[]> {
  await kubectl.ok(["create", "namespace", namespace]);
  await kubectl.ok(["apply", "--filename", join(root, "e2e/clients/helm/chart/crds")]);
  await kubectl.ok(["wait", "--for=condition=Established", "crd/offers.shop.example"]);
  const labels = { app: "web" };
  const template = { metadata: { labels }, spec: { containers: [{ name: "web", image: demoImage }] } };
  const objects = {
    "api/v1/secrets": { kind: "Secret", stringData: { stamp: stamps.secret } },
    "api/v1/configmaps": { kind: "ConfigMap", data: { colour: "blue" } },
    "api/v1/serviceaccounts": { kind: "ServiceAccount", imagePullSecrets: [{ name: "pull" }] },
    "api/v1/services": {
      kind: "Service",
      spec: { type: "NodePort", selector: labels, ports: [{ port: 80 }] },
    },
    "apis/apps/v1/deployments": {
      kind: "Deployment",
      spec: { replicas: 0, selector: { matchLabels: labels }, template },
    },
    "apis/batch/v1/jobs": {
      kind: "Job",
      spec: { suspend: true, template: { spec: { ...template.spec, restartPolicy: "Never" } } },
    },
    "apis/shop.example/v1/offers": { kind: "Offer", spec: { percent: 5 } },
  };
  const paths = [
    `/api/v1/namespaces/${namespace}`,
    "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/offers.shop.example",
  ];
  for (const [resource, object] of Object.entries(objects)) {
    const [, prefix, apiVersion, plural] = /^(\w+)\/(.+)\/(\w+)$/.exec(resource)!;
    await kubectl.apply({ apiVersion, metadata: { namespace, name: "web" }, ...object });
    paths.push(`/${prefix}/${apiVersion}/namespaces/${namespace}/${plural}/web`);
  }
  return paths;
}

/** Lets a pod on the worker write to a local volume. Returns the API paths of the PVC and the PersistentVolume. */
async function fillVolume(lab: Lab, kubectl: Kubectl): Promise<string[]> {
  const metadata = { namespace, name: "web" };
  const [accessModes, size] = [["ReadWriteOnce"], { storage: "4Mi" }];
  if ((await kubectl.json<{ items: unknown[] }>(["get", "storageclasses"])).items.length === 0) {
    await lab.mustRun(worker, ["mkdir", manualVolume]);
    const matchExpressions = [{ key: "kubernetes.io/hostname", operator: "In", values: [worker] }];
    const nodeAffinity = { required: { nodeSelectorTerms: [{ matchExpressions }] } };
    const spec = { accessModes, capacity: size, local: { path: manualVolume }, nodeAffinity };
    await kubectl.apply({ apiVersion: "v1", kind: "PersistentVolume", metadata: { name: "web" }, spec });
  }
  const claim = { accessModes, resources: { requests: size } };
  await kubectl.apply({ apiVersion: "v1", kind: "PersistentVolumeClaim", metadata, spec: claim });
  const container = {
    name: "writer",
    image: demoImage,
    command: ["sh", "-c", `printf '${stamps.volume}' > /volume/stamp`],
    volumeMounts: [{ name: "volume", mountPath: "/volume" }],
  };
  const spec = {
    nodeSelector: { "kubernetes.io/hostname": worker },
    restartPolicy: "Never",
    containers: [container],
    volumes: [{ name: "volume", persistentVolumeClaim: { claimName: "web" } }],
  };
  await kubectl.apply({ apiVersion: "v1", kind: "Pod", metadata, spec });
  const get = (kind: string, field: string) =>
    kubectl.ok(["get", "-n", namespace, kind, "web", `-o=jsonpath={${field}}`]);
  await waitFor("the pod has written", async () => (await get("pod", ".status.phase")) === "Succeeded");
  await kubectl.ok(["delete", "-n", namespace, "pod", "web"]);
  await waitFor(
    "the volume is unmounted",
    async () => !(await lab.mustRun(worker, ["mount"])).includes("/pods/"),
  );
  return [
    `/api/v1/namespaces/${namespace}/persistentvolumeclaims/web`,
    `/api/v1/persistentvolumes/${await get("pvc", ".spec.volumeName")}`,
  ];
}

async function pack(lab: Lab, directory: string): Promise<void> {
  const hostsDir = join(lab.diskOf(worker), "..");
  const folders = [controlPlane + dataDir, worker + dataDir, worker + manualVolume].filter((path) =>
    existsSync(join(hostsDir, path)),
  );
  const tar = join(directory, "all.tar");
  const flags = ["--sparse", "--numeric-owner", "--sort=name", ...omitted.map((each) => `--exclude=${each}`)];
  await must("tar", [
    "-cf",
    tar,
    ...flags,
    "-C",
    directory,
    "objects.json",
    "backup",
    "-C",
    hostsDir,
    ...folders,
  ]);
  assert.ok(!readFileSync(tar).includes("\x7fELF"), "the archive contains a binary");
  await must("xz", [tar]);
  const archive = join(data.archiveDir, `${versionOfTree(tree)}.tar.xz`);
  writeFileSync(archive, readFileSync(`${tar}.xz`));
  console.log(`wrote ${archive}`);
}
