/** The current source must open the data directories and the backup that each release has written. */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { describe, test } from "node:test";
import { readIdentity } from "#cluster/state/identity.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { ipAddresses, nodes, pods } from "#kube/kinds/resources.ts";
import type { Service } from "#kube/kinds/resources.ts";
import { trivetProgram } from "#lab/cluster.ts";
import { createLab, nodeService } from "#lab/lab.ts";
import { kubernetesVersion } from "#lib/base/version.ts";
import { clusterMigrations } from "#main/data-migrations/cluster.ts";
import { nodeMigrations } from "#main/data-migrations/node.ts";
import { demoImage } from "#ops/setup/demo.ts";
import { Api } from "../harness/api.ts";
import { serveApi } from "../harness/api-node.ts";
import { missingContainers } from "../harness/containers.ts";
import { launcher, must, root, waitFor } from "../harness/harness.ts";
import * as data from "./release-data.ts";
import type { RecordedObjects } from "./release-data.ts";

const { controlPlane, worker, dataDir, namespace, stamps } = data;
const lastClusterMigration = `"subject":"the cluster","number":${clusterMigrations.length},`;

test("each release that CONTRIBUTING.md lists is recorded", () => {
  const rows = readFileSync(join(root, "CONTRIBUTING.md"), "utf8").matchAll(/^\| (\d+\.\d+\.\d+) \|/gm);
  assert.deepEqual(
    data.recordedReleases().toSorted(),
    Array.from(rows, ([, version = ""]) => version).toSorted(),
  );
});

for (const version of data.recordedReleases())
  describe(`the data of ${version}`, { skip: missingContainers }, () => {
    test("opens on a control-plane node and a worker", async (t) => {
      // A new lab has the names and addresses of the recording.
      const lab = await createLab({ nodes: 1, workers: 1 });
      t.after(() => lab.down());
      const objects = await data.unpackRelease(version, join(lab.diskOf(worker), ".."));
      data.redateCertificates(lab.pathOf(controlPlane, dataDir), lab.pathOf(worker, dataDir));
      const logs: string[] = [];
      for (const host of lab.hosts) {
        await lab.spawn(host.name, nodeService, trivetProgram([launcher]).serve(host));
        logs.push(lab.host(host.name).services[nodeService]!.logFile);
      }
      try {
        await waitFor("the node serves", () => readFileSync(logs[0]!, "utf8").includes("node is serving"));
        const api = new Api(lab.pathOf(controlPlane, `${dataDir}/kubeconfig`));
        await checkNodes(api);
        for (const { name } of lab.hosts)
          await waitFor(
            `the migrations of ${name}`,
            () => readIdentity(lab.pathOf(name, dataDir))?.migrations === nodeMigrations.length,
          );
        assert.ok(readFileSync(logs[0]!, "utf8").includes(lastClusterMigration));
        await checkObjects(api, objects, withoutStatus);
      } catch (error) {
        for (const file of logs) t.diagnostic(readFileSync(file, "utf8").slice(-4000));
        throw error;
      }
    });

    for (const hasNewKeys of [false, true])
      test(`is restored from a backup, with ${hasNewKeys ? "new" : "its"} keys`, async () => {
        await using cleanup = new AsyncDisposableStack();
        const directory = mkdtempSync("/var/tmp/trivet-formats-");
        cleanup.defer(() => rmSync(directory, { recursive: true }));
        const objects = await data.unpackRelease(version, directory);
        const restored = join(directory, "restored");
        const flags = ["--data-dir", restored, "--no-start", ...(hasNewKeys ? ["--new-keys"] : [])];
        await must(launcher, ["restore", join(directory, "backup"), ...flags]);
        if (!hasNewKeys) data.redateCertificates(restored);
        const node = cleanup.adopt(await serveApi(restored), (each) => each.stop());
        const api = new Api(join(restored, "kubeconfig"));
        // The migrations finish when no Node of the earlier release is left.
        for (const { metadata } of await api.list(nodes)) await api.delete(nodes, metadata.name!);
        await waitFor("the cluster's migrations", () => node.log().includes(lastClusterMigration));
        // A restore retains every volume, and new keys encrypt each Secret again.
        for (const { kind, spec } of Object.values(objects))
          if (kind === "PersistentVolume") Object.assign(spec!, { persistentVolumeReclaimPolicy: "Retain" });
        const rewritten = ["PersistentVolume", ...(hasNewKeys ? ["Secret"] : [])];
        await checkObjects(api, objects, (each) =>
          rewritten.includes(each.kind!) ? withoutVersion(each) : each,
        );
      });
  });

/** Both nodes return with the image, and a pod on the worker reads the image, the volume and the Secret. */
async function checkNodes(api: Api): Promise<void> {
  for (const name of [controlPlane, worker])
    await api.waitFor(nodes, name, "this release and the images", ({ status }) => {
      const images = status?.images?.flatMap(({ names = [] }) => names) ?? [];
      const expected = [demoImage, `docker.io/library/${data.shortImageName}`];
      return (
        status?.nodeInfo?.kubeletVersion === kubernetesVersion &&
        expected.every((each) => images.includes(each))
      );
    });
  const volumes = [
    { name: "image", image: { reference: data.shortImageName, pullPolicy: "Never" } },
    { name: "volume", persistentVolumeClaim: { claimName: "web" } },
    { name: "secret", secret: { secretName: "web" } },
  ];
  const container = {
    name: "reader",
    image: demoImage,
    command: ["cat", ...volumes.map(({ name }) => `/${name}/stamp`)],
    volumeMounts: volumes.map(({ name }) => ({ name, mountPath: `/${name}` })),
  };
  const spec = { restartPolicy: "Never", containers: [container], volumes };
  await api.apply({ apiVersion: "v1", kind: "Pod", metadata: { namespace, name: "reader" }, spec });
  const pod = await api.waitForPhase(pods, `${namespace}/reader`, "Succeeded");
  assert.equal(pod.spec?.nodeName, worker);
  assert.equal(await api.logs(`${namespace}/reader`), stamps.image + stamps.volume + stamps.secret);
}

/** The objects are unchanged, and today's validation lets them be updated. */
async function checkObjects(
  api: Api,
  objects: RecordedObjects,
  compared: (object: KubeObject) => unknown,
): Promise<void> {
  for (const [path, recorded] of Object.entries(objects)) {
    const opened = JSON.parse(await api.text(path)) as KubeObject;
    assert.deepEqual(compared(opened), compared(recorded));
    await api.withClient(async (_, send) => {
      const headers = { "content-type": "application/merge-patch+json" };
      const body = Buffer.from(JSON.stringify({ metadata: { annotations: { opened: "yes" } } }));
      const signal = AbortSignal.timeout(60_000);
      const { status } = await send({ method: "PATCH", path, query: "", headers, body, signal });
      assert.equal(status, 200, path);
    });
  }
  const { spec } = objects[`/api/v1/namespaces/${namespace}/services/web`] as Service;
  await api.waitFor(
    ipAddresses,
    spec!.clusterIP!,
    "its Service",
    (each) => each.spec?.parentRef?.name === "web",
  );
}

/** Controllers keep the status current. Their writes drop null fields, which mean the same as absent ones. */
function withoutStatus({ metadata, ...object }: KubeObject): unknown {
  const managedFields = metadata.managedFields?.filter(({ subresource }) => subresource !== "status");
  const kept = { ...object, status: null, metadata: { ...metadata, managedFields, resourceVersion: null } };
  return JSON.parse(JSON.stringify(kept, (_, value: unknown) => value ?? undefined));
}

function withoutVersion(object: KubeObject): KubeObject {
  return { ...object, metadata: { ...object.metadata, resourceVersion: "" } };
}
