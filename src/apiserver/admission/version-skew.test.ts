import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { controllersUser } from "#apiserver/auth/own-identities.ts";
import { minimalObject } from "#apiserver/server/minimal-objects.test-support.ts";
import { jsonClient, testServer } from "#apiserver/server/server.test-support.ts";
import { kubernetesMin, kubernetesVersion } from "#lib/base/version.ts";

const container = { name: "c", image: "i" };
const plain = { restartPolicy: "Never", containers: [container] };
const resizePolicy = [{ resourceName: "cpu", restartPolicy: "NotRequired" }];
const newer = { ...plain, hostUsers: false, containers: [{ ...container, resizePolicy }] };

test("newer pod fields produce warnings while a node runs the previous release", async (t) => {
  const { send } = await serverWithNode(t);
  const setKubeletVersion = (kubeletVersion: string) =>
    send("PUT", "/api/v1/nodes/n/status", {
      metadata: { name: "n" },
      status: { nodeInfo: { kubeletVersion } },
    });
  async function warnedFields(collection: string, spec: object) {
    const { status, warnings } = await send("POST", `${collection}?dryRun=All`, {
      metadata: { name: "a" },
      spec,
    });
    assert.equal(status, 201);
    return warnings.join().match(/[\w.[\]]+(?=: nodes running Kubernetes .* upgrade all nodes first)/g);
  }
  const pod = (spec: object) => warnedFields("/api/v1/namespaces/default/pods", spec);

  await setKubeletVersion(`v${kubernetesMin}.13+trivet.0.1.0`);
  assert.equal(await pod(plain), null);
  assert.deepEqual(await pod(newer), ["spec.hostUsers", "spec.containers[0].resizePolicy"]);
  const template = { spec: { ...plain, volumes: [{ name: "v", image: { reference: "i" } }] } };
  assert.deepEqual(
    await warnedFields("/apis/batch/v1/namespaces/default/cronjobs", {
      schedule: "* * * * *",
      jobTemplate: { spec: { template } },
    }),
    ["spec.jobTemplate.spec.template.spec.volumes[].image"],
  );
  for (const other of [kubernetesVersion, `v${kubernetesMin}.13`]) {
    await setKubeletVersion(other);
    assert.equal(await pod(newer), null, other);
  }
});

test("newer APIs are refused while a node runs an earlier release, unless the object already uses them", async (t) => {
  const { send } = await serverWithNode(t);
  const setKubeletVersion = (kubeletVersion: string) =>
    send("PATCH", "/api/v1/nodes/n/status", { status: { nodeInfo: { kubeletVersion } } });
  const projecting = (source: object) => ({
    ...plain,
    volumes: [{ name: "v", projected: { sources: [source] } }],
  });
  const podCertificate = { signerName: "a.example/b", keyType: "ED25519", credentialBundlePath: "p" };
  const autoscaler = {
    scaleTargetRef: { apiVersion: "apps/v1", kind: "Deployment", name: "a" },
    minReplicas: 0,
    maxReplicas: 1,
    metrics: [
      { type: "External", external: { metric: { name: "m" }, target: { type: "Value", value: "1" } } },
    ],
  };
  const bundle = minimalObject("certificates.k8s.io/v1", "ClusterTrustBundle", "clustertrustbundles")[
    "spec"
  ] as object;
  const [pods, bundles] = [
    "/api/v1/namespaces/default/pods",
    "/apis/certificates.k8s.io/v1/clustertrustbundles",
  ];
  const drivers = "/apis/storage.k8s.io/v1/csidrivers";
  const request = minimalObject("certificates.k8s.io/v1", "PodCertificateRequest", "podcertificaterequests");
  const cases: [collection: string, spec: object, named: string][] = [
    [bundles, bundle, "clustertrustbundles.certificates.k8s.io"],
    [
      "/apis/resource.k8s.io/v1/devicetaintrules",
      { taint: { key: "k", effect: "None" } },
      "devicetaintrules.resource.k8s.io",
    ],
    [
      "/apis/storagemigration.k8s.io/v1/storageversionmigrations",
      { resource: { resource: "pods" } },
      "storageversionmigrations.storagemigration.k8s.io",
    ],
    ["/apis/autoscaling/v2/namespaces/default/horizontalpodautoscalers", autoscaler, "spec.minReplicas: 0"],
    [
      "/apis/certificates.k8s.io/v1/namespaces/default/podcertificaterequests",
      request["spec"] as object,
      "podcertificaterequests.certificates.k8s.io",
    ],
    [drivers, { preventPodSchedulingIfMissing: true }, "spec.preventPodSchedulingIfMissing: true"],
    [pods, projecting({ podCertificate }), "spec.volumes[].projected.sources[].podCertificate"],
    [
      "/apis/batch/v1/namespaces/default/jobs",
      { template: { spec: projecting({ clusterTrustBundle: { name: "b", path: "p" } }) } },
      "spec.template.spec.volumes[].projected.sources[].clusterTrustBundle",
    ],
  ];
  const create = (collection: string, name: string, spec: object) =>
    send("POST", collection, { metadata: { name }, spec });

  await setKubeletVersion(kubernetesVersion);
  for (const [collection, spec, named] of cases)
    assert.equal((await create(collection, "a", spec)).status, 201, named);
  await setKubeletVersion("v1.36.3+trivet.0.4.0");
  for (const [collection, spec, named] of cases) {
    const { status, body } = await create(collection, "b", spec);
    assert.deepEqual(
      [status, body.message.split(" is forbidden: ")[1]],
      [403, `${named} needs Trivet 0.5.0 or later on every node: first upgrade n`],
    );
    assert.equal(
      (await send("PATCH", `${collection}/a`, { metadata: { labels: { a: "b" } } })).status,
      200,
      named,
    );
  }
  // A stored workload must be able to replace its pods. Any user can claim an owner, and add-ons apply users' manifests.
  const ownerReferences = [{ apiVersion: "batch/v1", kind: "Job", name: "a", uid: "1", controller: true }];
  const [ownerless, owned] = [{}, { ownerReferences }].map((metadata) => ({
    metadata: { name: "replacement", ...metadata },
    spec: projecting({ podCertificate }),
  }));
  assert.equal((await send("POST", pods, owned)).status, 403);
  assert.equal((await send("POST", pods, ownerless, { user: controllersUser })).status, 403);
  assert.equal((await send("POST", pods, owned, { user: controllersUser })).status, 201);
  assert.equal((await create(drivers, "c", {})).status, 201);
  assert.equal(
    (await send("PATCH", `${drivers}/c`, { spec: { preventPodSchedulingIfMissing: true } })).status,
    403,
  );
  const own = { ...bundle, signerName: "kubernetes.io/kube-apiserver-serving" };
  assert.equal((await create(bundles, "kubernetes.io:kube-apiserver-serving:a", own)).status, 201);
  const sysctls = [{ name: "net.ipv4.tcp_notsent_lowat", value: "1" }];
  const warned = await create(pods, "c", { ...plain, securityContext: { sysctls } });
  assert.equal(warned.status, 201);
  assert.match(warned.warnings.join(), /sysctls.* first upgrade n/);
});

async function serverWithNode(t: TestContext) {
  const api = testServer();
  t.after(() => api.close());
  await api.ready();
  const send = jsonClient(api);
  await send("POST", "/api/v1/namespaces/default/serviceaccounts", { metadata: { name: "default" } });
  await send("POST", "/api/v1/nodes", { metadata: { name: "n" } });
  return { api, send };
}
