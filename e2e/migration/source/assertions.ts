/** Asserts that a cluster has the whole shop, and that a migration has left the source intact. */
import assert from "node:assert/strict";
import { jobs, persistentVolumeClaims, services } from "#kube/kinds/resources.ts";
import { quantityValue } from "#kube/kinds/quantity.ts";
import type { Service } from "#kube/kinds/types/core-v1.d.ts";
import { openRequest, send } from "#lib/http/request.ts";
import type { BufferedResponse } from "#lib/http/request.ts";
import { waitFor } from "../../harness/harness.ts";
import type { Kubectl } from "../../harness/harness.ts";
import { productsDigest, query } from "./database.ts";
import { chartPath, helm } from "./helm.ts";
import { bannerValues } from "./k3s-system.ts";
import { manifest } from "./manifests.ts";
import type { Manifest } from "./manifests.ts";
import { runningContainers } from "./observers.ts";
import { couponType, readObjects, readSourceData } from "./shop-state.ts";
import type { Shop, ShopObject } from "./shop-state.ts";
import { describeFiles } from "./volumes.ts";

export interface Cluster {
  kubectl: Kubectl;
  /** The address of one of its nodes. */
  address: string;
}

/** Upgrades the Helm release, so call this once for a cluster. `assertServes` can be repeated. */
export async function assertMigrated(shop: Shop, target: Cluster): Promise<void> {
  await assertServes(shop, target);
  await assertSameObjects(shop, target);
  await assertVolumeEnlarged(target);
  await assertLoadBalancer(shop, target);
  await assertNoSystemComponents(target);
  await assertManageable(shop, target);
  if (shop.source.distribution.name === "k3s") await assertHelmChartIsInert(target);
}

/** Works while the source is stopped. Of the database, it compares the files that a running server does not change. */
export async function assertSourceDataUnchanged(shop: Shop): Promise<void> {
  assert.deepEqual(await readSourceData(shop), shop.data);
}

/** Asserts that the source serves, would survive a reboot, and has no trace of a migration in the shop's objects. */
export async function assertSourceInService(shop: Shop): Promise<void> {
  const { source } = shop;
  for (const { name } of source.nodes)
    assert.deepEqual(await source.serviceState(name), { isActive: true, isEnabled: true });
  await assertServes(shop, { kubectl: source.kubectl, address: source.nodes[0]!.address });
  await assertSourceDataUnchanged(shop);
  const declared = (objects: Shop["objects"]) =>
    Object.entries(objects).map(([key, { metadata, spec, data }]) => {
      const { uid, labels, annotations, deletionTimestamp } = metadata;
      return { key, uid, labels, annotations, deletionTimestamp, spec, data };
    });
  assert.deepEqual(declared(await readObjects(source.kubectl)), declared(shop.objects));
}

/** Waits until the shop serves, and asserts that it runs only once and has every row and file. Changes nothing. */
export async function assertServes(shop: Shop, { kubectl, address }: Cluster): Promise<void> {
  await waitForPage(shop, address, nodePortOf(shop));
  await waitForPage(shop, address, 80);
  if (shop.source.distribution.name === "k3s")
    await waitFor("Traefik guards /admin", async () => (await get(address, 80, "/admin")).status === 403);
  const coupon = (percent: number) =>
    JSON.stringify(manifest(couponType, "shop/trial", { spec: { percent } }));
  const create = ["create", "--dry-run=server", "--validate=false", "-f", "-"];
  await waitFor("the webhook admits a coupon", () => kubectl.ok(create, coupon(5)));
  assert.match((await kubectl.run(create, coupon(100))).stderr, /nothing is free/);

  const rows = (sql: string) => waitFor("PostgreSQL", async () => (await query(address, sql)).split("\n"));
  assert.equal(await waitFor("PostgreSQL", () => productsDigest(address)), shop.products);
  const acknowledged = new Set(shop.orders);
  assert.deepEqual(
    [...acknowledged.difference(new Set(await rows("select id from orders")))],
    [],
    "orders were lost",
  );
  assert.deepEqual(await rows("select count(*) from setups"), ["1"], "the finished Job ran again");

  const containers = runningContainers();
  for (const [name, { length }] of Object.entries(containers))
    assert.equal(length, 1, `${name} runs in ${length} containers`);
  assert.deepEqual(await describeFiles(`/proc/${containers.web[0]}/root/uploads`), shop.data.uploads);
}

/** Asserts that the namespace's objects have their content, owners, addresses and lasting status. */
export async function assertSameObjects(shop: Shop, { kubectl }: Cluster): Promise<void> {
  const copies = await readObjects(kubectl);
  for (const [key, original] of Object.entries(shop.objects)) {
    if (original.metadata.namespace === undefined || key === "ConfigMap/kube-root-ca.crt") continue;
    const copy = copies[key];
    assert.ok(copy, `${key} is missing`);
    assert.deepEqual({ key, ...lastingFields(copy) }, { key, ...lastingFields(original) });
    for (const { kind, name, uid } of copy.metadata.ownerReferences ?? [])
      assert.equal(uid, copies[`${kind}/${name}`]?.metadata.uid, `${key} has a stale owner`);
  }
}

/** Runs the CronJob and upgrades the Helm release. */
export async function assertManageable(shop: Shop, { kubectl, address }: Cluster): Promise<void> {
  await kubectl.ok(["create", "job", "-n", "shop", "report-now", "--from=cronjob/report"]);
  await helm(
    kubectl,
    "upgrade",
    "-n",
    "shop",
    "shop",
    chartPath("shop"),
    "--reuse-values",
    "--set=greeting=upgraded",
  );
  await waitForPage(shop, address, nodePortOf(shop), "upgraded");
  await kubectl.api.waitForCondition(jobs, "shop/report-now", "Complete");
  if (shop.source.distribution.name !== "k3s") return;
  assert.deepEqual(
    JSON.parse(await helm(kubectl, "get", "values", "-n", "shop", "banner", "-o", "json")),
    bannerValues,
  );
}

async function assertHelmChartIsInert({ kubectl }: Cluster): Promise<void> {
  const chart = JSON.stringify(manifest("helm.cattle.io/v1 HelmChart", "kube-system/banner"));
  const { code, stderr } = await kubectl.run(["apply", "-f", "-"], chart);
  assert.equal(code, 0, stderr);
  assert.match(stderr, /Trivet does not act on this object/);
}

function lastingFields({ kind, metadata, spec, status, data }: ShopObject): object {
  const common = { data, owners: metadata.ownerReferences?.map((each) => `${each.kind}/${each.name}`) };
  switch (kind) {
    case "Coupon":
      return { ...common, spec, status };
    case "Job":
      return { ...common, succeeded: status?.["succeeded"], completionTime: status?.["completionTime"] };
    case "PersistentVolumeClaim":
      return { ...common, storageClassName: spec?.["storageClassName"] };
    case "Service":
      return { ...common, type: spec?.["type"], clusterIP: spec?.["clusterIP"], ports: spec?.["ports"] };
    case "StatefulSet":
      // Newer versions of Kubernetes add defaults to the update strategy.
      return { ...common, spec: { ...spec, updateStrategy: undefined } };
    default:
      return { ...common, spec };
  }
}

async function assertVolumeEnlarged({ kubectl }: Cluster): Promise<void> {
  const { status } = await kubectl.api.get(persistentVolumeClaims, "shop/uploads");
  assert.ok(
    quantityValue(status?.capacity?.["storage"] ?? 0) > quantityValue("40Mi"),
    "the PVC is smaller than its data",
  );
  const write = "dd if=/dev/urandom of=/uploads/more bs=1M count=4 conv=fsync && rm /uploads/more";
  await kubectl.ok(["exec", "-n", "shop", "deployment/web", "--", "sh", "-c", write]);
}

/** An address from a MetalLB pool stays. With ServiceLB, the address is a node's. */
async function assertLoadBalancer(shop: Shop, { kubectl }: Cluster): Promise<void> {
  const addressOf = ({ status }: Service) => status?.loadBalancer?.ingress?.[0]?.ip;
  const address = await waitFor("the load balancer's address", async () =>
    addressOf(await kubectl.api.get(services, "shop/public")),
  );
  if (shop.source.distribution.name === "microk8s")
    assert.equal(address, addressOf(shop.objects["Service/public"] as Service));
  await waitForPage(shop, address, 8088);
  if (shop.source.distribution.name !== "microk8s") return;
  // The source's Traefik had the first address of the pool.
  await waitForPage(shop, address.replace(/\d+$/, "200"), 80);
}

async function assertNoSystemComponents({ kubectl }: Cluster): Promise<void> {
  const { items } = await kubectl.json<{ items: Manifest[] }>([
    "get",
    "deployments,daemonsets,crds",
    "--all-namespaces",
  ]);
  const names = items.map(({ metadata }) => `${metadata.namespace ?? ""}/${metadata.name}`);
  const system = /calico|coredns|metallb|provisioner|svclb|ingress\/traefik$|\.cattle\.io$/;
  // These CRDs stay, so that a repository with such objects still applies.
  const inert = /^\/((ipaddresspool|l2advertisement)s\.metallb|helmchart(config)?s\.helm\.cattle)\.io$/;
  assert.deepEqual(
    names.filter((name) => system.test(name) && !inert.test(name)),
    [],
  );
}

function nodePortOf(shop: Shop): number {
  return (shop.objects["Service/web"] as Service).spec!.ports![0]!.nodePort!;
}

/** The page shows a value of the Helm release and the content of a Secret. */
async function waitForPage(
  shop: Shop,
  host: string,
  port: number,
  greeting = String.raw`\w+`,
): Promise<void> {
  await waitFor(`the shop's page at ${host}:${port}`, async () => {
    const { body } = await get(host, port, "/");
    assert.match(body.toString(), new RegExp(`^${greeting} ${shop.password}$`));
    return true;
  });
}

function get(host: string, port: number, path: string): Promise<BufferedResponse> {
  const headers = { host: "shop.example.com" };
  const request = openRequest({ protocol: "http:", host, port, path, agent: false, headers });
  return send(request, { timeoutMs: 2000, maxBytes: 4096 });
}
