import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { createServer } from "node:https";
import { dirname } from "node:path";
import { json } from "node:stream/consumers";
import { after, test } from "node:test";
import {
  AdmissionregistrationV1Api,
  AppsV1Api,
  CoreV1Api,
  CustomObjectsApi,
  KubeConfig,
} from "@kubernetes/client-node";
import type { V1Deployment, V1Pod } from "@kubernetes/client-node";
import { startTestCluster } from "trivet/testing";
import { waitUntil } from "#lib/async/wait.ts";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";

const crd = {
  apiVersion: "apiextensions.k8s.io/v1",
  kind: "CustomResourceDefinition",
  metadata: { name: "sites.example.com" },
  spec: {
    group: "example.com",
    scope: "Namespaced",
    names: { kind: "Site", plural: "sites" },
    versions: [{ name: "v1", served: true, storage: true, schema: { openAPIV3Schema: { type: "object" } } }],
  },
};
const webhookConfiguration = {
  apiVersion: "admissionregistration.k8s.io/v1",
  kind: "ValidatingWebhookConfiguration",
  metadata: { name: "secrets" },
  webhooks: [
    {
      name: "secrets.example.com",
      clientConfig: { url: "https://127.0.0.1/" },
      rules: [{ apiGroups: [""], apiVersions: ["v1"], operations: ["CREATE"], resources: ["secrets"] }],
      sideEffects: "None",
      admissionReviewVersions: ["v1"],
    },
  ],
};
// Each object comes before the one that it needs.
const cluster = await startTestCluster({
  nodes: 2,
  manifests: [
    webhookConfiguration,
    { apiVersion: "v1", kind: "Secret", metadata: { name: "initial" } },
    { apiVersion: "example.com/v1", kind: "Site", metadata: { name: "blog", namespace: "sites" } },
    { apiVersion: "v1", kind: "Namespace", metadata: { name: "sites" } },
    crd,
  ],
});
after(() => cluster.stop());
const config = new KubeConfig();
config.loadFromString(cluster.kubeconfig);
const core = config.makeApiClient(CoreV1Api);
const apps = config.makeApiClient(AppsV1Api);
const namespace = "default";

test("manifests are installed, and deleting their namespace deletes them", async () => {
  const sites = { group: "example.com", version: "v1", plural: "sites" };
  const list = async () =>
    (await config.makeApiClient(CustomObjectsApi).listClusterCustomObject(sites)).items;
  assert.equal((await list()).length, 1);
  assert.equal((await core.listNode()).items.length, 2);
  await core.deleteNamespace({ name: "sites" });
  await eventually(async () => (await list()).length === 0);
});

test("a pod becomes Ready, crashes and recovers, is replaced when it fails, and is garbage collected", async () => {
  await apps.createNamespacedDeployment({ namespace, body: deployment("web") });
  const pods = async () => (await core.listNamespacedPod({ namespace, labelSelector: "app=web" })).items;
  const { metadata, status } = await eventually(async () => (await pods()).find(isReady));
  const name = metadata!.name!;
  const annotate = (annotations: object) =>
    core.patchNamespacedPod({
      namespace,
      name,
      body: [{ op: "add", path: "/metadata/annotations", value: annotations }],
    });

  await annotate({ "hollow.trivet.dev/fail": "CrashLoopBackOff" });
  const crashing = await eventually(async () => (await pods()).find((pod) => !isReady(pod)));
  assert.equal(crashing.status?.containerStatuses?.[0]?.state?.waiting?.reason, "CrashLoopBackOff");
  await annotate({});
  assert.equal((await eventually(async () => (await pods()).find(isReady))).status?.podIP, status?.podIP);

  await annotate({ "hollow.trivet.dev/fail": "Failed" });
  await eventually(async () => (await pods()).some((pod) => isReady(pod) && pod.metadata?.name !== name));
  assert.equal((await core.readNamespacedPod({ namespace, name })).status?.phase, "Failed");

  await apps.deleteNamespacedDeployment({ namespace, name: "web" });
  await eventually(async () => (await pods()).length === 0);
});

test("requests that need a container say that none runs", async () => {
  await apps.createNamespacedDeployment({ namespace, body: deployment("logs") });
  const pod = await eventually(async () =>
    (await core.listNamespacedPod({ namespace, labelSelector: "app=logs" })).items.find(isReady),
  );
  await assert.rejects(
    core.readNamespacedPodLog({ namespace, name: pod.metadata!.name! }),
    /no container runs/,
  );
});

test("a webhook on loopback is called, and trusted without a caBundle", async (t) => {
  const server = createServer(cluster.webhookTls, async (request, response) => {
    const review = (await json(request)) as { request: { uid: string } };
    const verdict = { uid: review.request.uid, allowed: false, status: { message: "no secrets here" } };
    response
      .setHeader("content-type", "application/json")
      .end(JSON.stringify({ ...review, response: verdict }));
  });
  t.after(() => server.close().closeAllConnections());
  const port = await listenOnFreePort(server);
  const value = `https://127.0.0.1:${port}`;
  await config.makeApiClient(AdmissionregistrationV1Api).patchValidatingWebhookConfiguration({
    name: "secrets",
    body: [{ op: "replace", path: "/webhooks/0/clientConfig/url", value }],
  });
  await assert.rejects(
    core.createNamespacedSecret({ namespace, body: { metadata: { name: "a" } } }),
    /no secrets here/,
  );
});

test("a failed start says why", async () => {
  await assert.rejects(
    startTestCluster({ nodes: -1 }),
    /nodes must be a whole number from 0 to 1000, not -1/,
  );
  await assert.rejects(
    startTestCluster({
      manifests: [{ apiVersion: "example.com/v1", kind: "Site", metadata: { name: "a" } }],
    }),
    /failed to install Site a: example.com\/v1 has no such kind/,
  );
});

test("disposing of the cluster deletes its files and closes its port", async () => {
  assert.ok(existsSync(cluster.kubeconfigPath));
  await cluster[Symbol.asyncDispose]();
  assert.ok(!existsSync(dirname(cluster.kubeconfigPath)));
  await assert.rejects(core.listNode());
});

function deployment(name: string): V1Deployment {
  const labels = { app: name };
  const template = { metadata: { labels }, spec: { containers: [{ name, image: "none" }] } };
  return { metadata: { name }, spec: { selector: { matchLabels: labels }, template } };
}

function isReady(pod: V1Pod): boolean {
  return pod.status?.conditions?.some(({ type, status }) => type === "Ready" && status === "True") ?? false;
}

async function eventually<T>(check: () => Promise<T | false | undefined>): Promise<T> {
  return (
    (await waitUntil(check, { timeoutMs: 60_000, intervalMs: 100 })) ??
    assert.fail(`timed out: ${String(check)}`)
  );
}
