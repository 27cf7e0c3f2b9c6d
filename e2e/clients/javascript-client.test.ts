/** Tests the official JavaScript client: typed calls, patches, watches and informers. */
import { after, before, describe, test } from "node:test";
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import {
  ApiextensionsV1Api,
  AppsV1Api,
  CoordinationV1Api,
  CoreV1Api,
  Health,
  KubeConfig,
  KubernetesObjectApi,
  makeInformer,
  PatchStrategy,
  V1MicroTime,
  VersionApi,
  Watch,
} from "@kubernetes/client-node";
import type { KubernetesObject, V1ConfigMap, V1Lease } from "@kubernetes/client-node";
import type { ApiOnly } from "../../scripts/serve-api.ts";
import { startApiOnly } from "../../scripts/serve-api.ts";
import { waitFor } from "../harness/harness.ts";

const namespace = "default";

describe("the official JavaScript client", () => {
  const directory = mkdtempSync("/tmp/trivet-js-client-");
  const config = new KubeConfig();
  let server: ApiOnly;

  before(async () => {
    server = await startApiOnly({ directory, port: 0, serviceCidr: "10.43.0.0/16" });
    config.loadFromFile(server.kubeconfigPath);
  });
  after(async () => {
    await server.close();
    rmSync(directory, { recursive: true });
  });

  test("objects are created, replaced and deleted", async () => {
    assert.match((await config.makeApiClient(VersionApi).getCode()).gitVersion, /^v1\.37\.\d+\+trivet/);
    const core = config.makeApiClient(CoreV1Api);
    const created = await core.createNamespacedConfigMap({
      namespace,
      body: { metadata: { name: "client" }, data: { a: "1" } },
    });
    assert.ok(created.metadata?.creationTimestamp instanceof Date);
    created.data = { a: "2" };
    const replaced = await core.replaceNamespacedConfigMap({ name: "client", namespace, body: created });
    assert.notEqual(replaced.metadata?.resourceVersion, created.metadata.resourceVersion);
    await assert.rejects(
      core.replaceNamespacedConfigMap({ name: "client", namespace, body: created }),
      (error: { code: number; body: string }) =>
        error.code === 409 && /the object has been modified/.test(error.body),
    );
    await core.deleteNamespacedConfigMap({ name: "client", namespace });
    await assert.rejects(core.readNamespacedConfigMap({ name: "client", namespace }), { code: 404 });
  });

  test("typed specs round-trip with defaults", async () => {
    const apps = config.makeApiClient(AppsV1Api);
    const labels = { app: "typed" };
    const deployment = await apps.createNamespacedDeployment({
      namespace,
      body: {
        metadata: { name: "typed" },
        spec: {
          selector: { matchLabels: labels },
          template: { metadata: { labels }, spec: { containers: [{ name: "c", image: "i" }] } },
        },
      },
    });
    assert.equal(deployment.spec?.replicas, 1);
    assert.equal(deployment.spec?.template.spec?.restartPolicy, "Always");
    const { items } = await apps.listNamespacedDeployment({ namespace, labelSelector: "app=none" });
    assert.deepEqual(items, []);
    await apps.deleteNamespacedDeployment({ name: "typed", namespace });
  });

  test("server-side apply of a custom resource: owners, conflicts, force", async () => {
    const names = { plural: "kites", singular: "kite", kind: "Kite" };
    const schema = { type: "object", x_kubernetes_preserve_unknown_fields: true };
    const definitions = config.makeApiClient(ApiextensionsV1Api);
    await definitions.createCustomResourceDefinition({
      body: {
        metadata: { name: "kites.js.example" },
        spec: {
          group: "js.example",
          scope: "Namespaced",
          names,
          versions: [{ name: "v1", served: true, storage: true, schema: { openAPIV3Schema: schema } }],
        },
      },
    });
    type Kite = KubernetesObject & { spec: { tail: number } };
    const objects = KubernetesObjectApi.makeApiClient(config);
    const apply = (tail: number, manager: string, force?: boolean): Promise<Kite> => {
      const metadata = { name: "k", namespace };
      const kite = { apiVersion: "js.example/v1", kind: "Kite", metadata, spec: { tail } };
      return objects.patch(kite, undefined, undefined, manager, force, PatchStrategy.ServerSideApply);
    };
    const applied = await waitFor("the kind is served", () => apply(1, "a"));
    assert.equal(applied.spec.tail, 1);
    await assert.rejects(
      apply(2, "b"),
      (error: { code: number; body: string }) =>
        error.code === 409 && error.body.includes(String.raw`conflict with \"a\": .spec.tail`),
    );
    const forced = await apply(2, "b", true);
    assert.equal(forced.spec.tail, 2);
    const owners = forced.metadata?.managedFields?.filter((each) =>
      /f:tail/.test(JSON.stringify(each.fieldsV1)),
    );
    assert.deepEqual(
      owners?.map(({ manager, operation }) => `${manager} ${operation}`),
      ["b Apply"],
    );
    await definitions.deleteCustomResourceDefinition({ name: "kites.js.example" });
  });

  test("exactly one candidate acquires a Lease each time it is released", async () => {
    const leases = config.makeApiClient(CoordinationV1Api);
    const at = { name: "leader", namespace };
    /** Acquires the Lease if it is free, as client libraries do. Returns false if another candidate was faster. */
    const campaign = async (candidate: string): Promise<boolean> => {
      try {
        const lease: V1Lease = await leases.readNamespacedLease(at);
        if ((lease.spec?.holderIdentity ?? "") !== "") return false;
        lease.spec = { holderIdentity: candidate, leaseDurationSeconds: 15, renewTime: new V1MicroTime() };
        await leases.replaceNamespacedLease({ ...at, body: lease });
        return true;
      } catch (error) {
        if ((error as { code: number }).code === 409) return false;
        throw error;
      }
    };
    await leases.createNamespacedLease({ namespace, body: { metadata: { name: "leader" } } });
    const candidates = Array.from({ length: 8 }, (_, index) => `candidate-${index}`);
    for (let term = 0; term < 3; term++) {
      const won = await Promise.all(candidates.map(campaign));
      const leaders = candidates.filter((_, index) => won[index]);
      assert.equal(leaders.length, 1);
      const lease = await leases.readNamespacedLease(at);
      assert.equal(lease.spec?.holderIdentity, leaders[0]);
      lease.spec = { holderIdentity: "" };
      await leases.replaceNamespacedLease({ ...at, body: lease });
    }
  });

  test("the client's health checks pass", async () => {
    const health = new Health(config);
    assert.equal(await health.readyz({}), true);
    assert.equal(await health.livez({}), true);
  });

  test("a watch and an informer see every change in order", async () => {
    const core = config.makeApiClient(CoreV1Api);
    const path = `/api/v1/namespaces/${namespace}/configmaps`;
    const seen: string[] = [];
    const abort = await new Watch(config).watch(
      path,
      { labelSelector: "watched=yes" },
      (type, object: V1ConfigMap) =>
        seen.push(`${type} ${object.metadata?.name ?? ""} ${object.data?.["n"] ?? ""}`),
      () => undefined,
    );
    const informed = new Map<string, string | undefined>();
    const informer = makeInformer(config, path, () => core.listNamespacedConfigMap({ namespace }));
    informer.on("add", (object) => informed.set(object.metadata?.name ?? "", object.data?.["n"]));
    informer.on("update", (object) => informed.set(object.metadata?.name ?? "", object.data?.["n"]));
    informer.on("delete", (object) => informed.delete(object.metadata?.name ?? ""));
    await informer.start();
    try {
      const body = { metadata: { name: "w", labels: { watched: "yes" } }, data: { n: "1" } };
      await core.createNamespacedConfigMap({ namespace, body });
      await core.replaceNamespacedConfigMap({ name: "w", namespace, body: { ...body, data: { n: "2" } } });
      await waitFor("the informer's copy", () => informed.get("w") === "2");
      await core.deleteNamespacedConfigMap({ name: "w", namespace });
      await waitFor("the deletion", () => seen.length === 3 && !informed.has("w"));
      assert.deepEqual(seen, ["ADDED w 1", "MODIFIED w 2", "DELETED w 2"]);
    } finally {
      abort.abort();
      await informer.stop();
    }
  });
});
