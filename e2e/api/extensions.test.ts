/**
 * Tests API extensions with kubectl against a standalone control plane: an operator with CRDs, webhooks and a
 * controller, modelled on cert-manager, and aggregated API servers.
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { customResourceDefinitions, deployments, namespaces } from "#kube/kinds/resources.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { CoreV1Api, CustomObjectsApi, KubeConfig, Watch } from "@kubernetes/client-node";
import type { KubeObject } from "#kube/kinds/object.ts";
import { startExtensionServer } from "#apiserver/server/aggregation/extension-server.test-support.ts";
import { patchResponse, startHookServer } from "#apiserver/admission/webhooks/hook-server.test-support.ts";
import { startControlPlane } from "../../scripts/serve-control-plane.ts";
import type { ControlPlane } from "../../scripts/serve-control-plane.ts";
import { hasKubectl, Kubectl, waitFor } from "../harness/harness.ts";
import { certificateCrd, group } from "./large-crds.ts";

describe("extensions", { skip: hasKubectl ? false : needs.debianPackages }, () => {
  const directory = mkdtempSync(join(tmpdir(), "trivet-extensions-"));
  let controlPlane: ControlPlane;
  let kubectl: Kubectl;

  before(async () => {
    controlPlane = await startControlPlane({
      directory,
      port: 0,
      serviceCidr: "10.96.0.0/16",
      verbose: false,
    });
    kubectl = new Kubectl(controlPlane.kubeconfigPath);
  });
  after(async () => {
    await controlPlane.close();
    rmSync(directory, { recursive: true, force: true });
  });

  const apply = (...objects: object[]): Promise<string> =>
    kubectl.ok(
      ["apply", "-f", "-"],
      JSON.stringify({ kind: "List", apiVersion: "v1", metadata: {}, items: objects }),
    );
  /** A Service for a local port. It is an ExternalName, because endpoints cannot have loopback addresses. */
  const serviceAt = (name: string, port: number): object => ({
    apiVersion: "v1",
    kind: "Service",
    metadata: { name, namespace: "default" },
    spec: { type: "ExternalName", externalName: "localhost", ports: [{ port }] },
  });

  test("an operator like cert-manager works: CRD, webhooks, CA injection, controller and removal", async (t) => {
    const hook = await startHookServer();
    t.after(() => hook.close());
    hook.on("/mutate", ({ request }) =>
      request.object === null
        ? { allowed: true }
        : patchResponse({ op: "add", path: "/spec/revisionHistoryLimit", value: 3 }),
    );
    hook.on("/validate", ({ request: { operation, object } }) => {
      const { dnsNames = [] } = (object?.["spec"] ?? {}) as { dnsNames?: string[] };
      if (operation === "DELETE" || dnsNames.length > 0)
        return { allowed: true, warnings: ["certificates are signed by nobody"] };
      const message = "spec.dnsNames: Required value";
      return { allowed: false, status: { code: 403, reason: "Forbidden", message } };
    });
    const configuration = (kind: string, path: string): object => ({
      apiVersion: "admissionregistration.k8s.io/v1",
      kind,
      metadata: { name: "operator" },
      webhooks: [
        {
          name: `${path}.operator.example.com`,
          clientConfig: {
            service: { name: "hook", namespace: "default", port: hook.port, path: `/${path}` },
          },
          admissionReviewVersions: ["v1"],
          sideEffects: "None",
          rules: [
            { apiGroups: [group], apiVersions: ["v1"], operations: ["*"], resources: ["certificates"] },
          ],
        },
      ],
    });
    await apply(
      serviceAt("hook", hook.port),
      configuration("MutatingWebhookConfiguration", "mutate"),
      configuration("ValidatingWebhookConfiguration", "validate"),
    );
    await kubectl.ok(["create", "-f", "-"], JSON.stringify(certificateCrd()));
    await kubectl.api.waitForCondition(customResourceDefinitions, `certificates.${group}`, "Established");

    const certificate = (name: string, dnsNames: string[]): string =>
      JSON.stringify({
        apiVersion: `${group}/v1`,
        kind: "Certificate",
        metadata: { name, namespace: "default" },
        spec: { secretName: `${name}-tls`, dnsNames, issuerRef: { name: "ca" } },
      });
    const early = await kubectl.run(["create", "-f", "-"], certificate("web", ["a.example.com"]));
    assert.match(
      early.stderr,
      /failed calling webhook "mutate.operator.example.com": failed to call webhook: /,
    );
    assert.match(early.stderr, /x509: certificate signed by unknown authority/);
    // Inject the CA bundle, as cert-manager's cainjector does.
    const inject = JSON.stringify([
      { op: "add", path: "/webhooks/0/clientConfig/caBundle", value: hook.caBundle },
    ]);
    for (const kind of ["mutatingwebhookconfiguration", "validatingwebhookconfiguration"])
      await kubectl.ok(["patch", kind, "operator", "--type=json", "-p", inject]);

    const refused = await kubectl.run(["create", "-f", "-"], certificate("bad", []));
    assert.match(
      refused.stderr,
      /^Error from server \(Forbidden\): .*admission webhook "validate.operator.example.com" denied the request: spec.dnsNames: Required value$/m,
    );
    const stop = await startIssuer(controlPlane.kubeconfigPath);
    t.after(stop);
    const created = await kubectl.run(["create", "-f", "-"], certificate("web", ["a.example.com"]));
    assert.match(created.stderr, /^Warning: certificates are signed by nobody$/m);
    await kubectl.ok(["wait", "--for=condition=Ready", "certificate/web", "--timeout=180s"]);
    const { spec } = await kubectl.json<{ spec: { revisionHistoryLimit: number } }>(["get", "cert", "web"]);
    assert.equal(spec.revisionHistoryLimit, 3);
    await kubectl.ok(["get", "secret", "web-tls"]);
    await kubectl.ok(["delete", "certificate", "web"]);
    await waitFor("the Secret's garbage collection", async () => {
      return (await kubectl.run(["get", "secret", "web-tls"])).code !== 0;
    });

    // Removed in the wrong order: the webhook's server is gone, its configuration is not.
    await kubectl.ok(["create", "-f", "-"], certificate("left", ["a.example.com"]));
    stop();
    hook.close();
    const stuck = await kubectl.run(["delete", "certificate", "left"]);
    assert.match(stuck.stderr, /failed calling webhook/);
    await kubectl.api.delete(customResourceDefinitions, `certificates.${group}`);
    await kubectl.ok(["delete", "mutatingwebhookconfiguration,validatingwebhookconfiguration", "operator"]);
  });

  test("an aggregated API server serves resources and HPA metrics, and blocks namespace deletion while unavailable", async (t) => {
    const published = ["configmap", "-n", "kube-system", "extension-apiserver-authentication"];
    const { data } = await kubectl.json<{ data: Record<string, string> }>(["get", ...published]);
    const extension = await startExtensionServer(data["requestheader-client-ca-file"] ?? "");
    t.after(() => extension.close());
    const apiService = (apiGroup: string, version: string): object => ({
      apiVersion: "apiregistration.k8s.io/v1",
      kind: "APIService",
      metadata: { name: `${version}.${apiGroup}` },
      spec: {
        group: apiGroup,
        version,
        groupPriorityMinimum: 100,
        versionPriority: 100,
        caBundle: extension.caBundle,
        service: { name: "ext", namespace: "default", port: extension.port },
      },
    });
    await apply(
      serviceAt("ext", extension.port),
      apiService("sample.example.com", "v1"),
      apiService("external.metrics.k8s.io", "v1beta1"),
    );
    const sample = "apiservice/v1.sample.example.com";
    const metrics = "apiservice/v1beta1.external.metrics.k8s.io";
    await kubectl.ok(["wait", "--for=condition=Available", "--timeout=180s", sample, metrics]);
    assert.match(await kubectl.ok(["api-resources"]), /^flavors +sample.example.com\/v1 +true +Flavor$/m);
    assert.match(await kubectl.ok(["get", "flavors"]), /^salt /m);

    const labels = { app: "worker" };
    const template = { metadata: { labels }, spec: { containers: [{ name: "c", image: "i" }] } };
    const metric = { name: "queue" };
    const external = { metric, target: { type: "AverageValue", averageValue: "4" } };
    await apply(
      {
        apiVersion: "apps/v1",
        kind: "Deployment",
        metadata: { name: "worker", namespace: "default" },
        spec: { selector: { matchLabels: labels }, template },
      },
      {
        apiVersion: "autoscaling/v2",
        kind: "HorizontalPodAutoscaler",
        metadata: { name: "worker", namespace: "default" },
        spec: {
          maxReplicas: 9,
          scaleTargetRef: { apiVersion: "apps/v1", kind: "Deployment", name: "worker" },
          metrics: [{ type: "External", external }],
        },
      },
    );
    await waitFor("a queue of 12 at 4 each makes 3 replicas", async () => {
      const { spec } = await kubectl.api.get(deployments, "worker");
      return spec.replicas === 3;
    });

    extension.isBroken = true;
    await kubectl.ok(["create", "namespace", "short-lived"]);
    await kubectl.ok(["wait", "--for=condition=Available=False", "--timeout=180s", sample]);
    const unavailable = await kubectl.run(["get", "flavors.v1.sample.example.com"]);
    assert.match(unavailable.stderr, /the server is currently unable to handle the request/);
    await kubectl.api.delete(namespaces, "short-lived", { wait: false });
    const failure = "--for=condition=NamespaceDeletionDiscoveryFailure";
    await kubectl.ok(["wait", failure, "namespace/short-lived", "--timeout=180s"]);
    extension.isBroken = false;
    await kubectl.api.waitForDeletion(namespaces, "short-lived");
    await kubectl.ok(["delete", sample, metrics]);
  });
});

/** The operator's controller: each Certificate gets a Secret that it owns, and becomes Ready. */
async function startIssuer(kubeconfigPath: string): Promise<() => void> {
  const config = new KubeConfig();
  config.loadFromFile(kubeconfigPath);
  const core = config.makeApiClient(CoreV1Api);
  const custom = config.makeApiClient(CustomObjectsApi);
  const namespace = "default";
  const issue = async ({ apiVersion, kind, metadata, spec }: KubeObject): Promise<void> => {
    const { name = "", uid = "" } = metadata;
    const ownerReferences = [{ apiVersion: apiVersion ?? "", kind: kind ?? "", name, uid, controller: true }];
    const secretName = (spec as { secretName: string }).secretName;
    const data = { "tls.crt": "eA==", "tls.key": "eQ==" };
    const body = { metadata: { name: secretName, ownerReferences }, type: "kubernetes.io/tls", data };
    await core.createNamespacedSecret({ namespace, body });
    const conditions = [
      { type: "Ready", status: "True", reason: "Ready", lastTransitionTime: new Date().toISOString() },
    ];
    const where = { group, version: "v1", namespace, plural: "certificates", name };
    const current = (await custom.getNamespacedCustomObject(where)) as KubeObject;
    await custom.replaceNamespacedCustomObjectStatus({
      ...where,
      body: { ...current, status: { conditions } },
    });
  };
  const failures: unknown[] = [];
  const watch = await new Watch(config).watch(
    `/apis/${group}/v1/namespaces/${namespace}/certificates`,
    {},
    (type, object: KubeObject) => {
      if (type === "ADDED") issue(object).catch((error: unknown) => failures.push(error));
    },
    () => undefined,
  );
  return () => {
    watch.abort();
    assert.deepEqual(failures, []);
  };
}
