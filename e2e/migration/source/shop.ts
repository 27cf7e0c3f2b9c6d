/** Deploys the distribution's system components and a small shop on a source cluster, and records their state. */
import { randomUUID } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { jobs } from "#kube/kinds/resources.ts";
import { createAuthority, issueCertificate } from "#cluster/pki/certificates.ts";
import { buildPauseImage, pauseImageName } from "#node/kubelet/images/images.ts";
import { waitFor } from "../../harness/harness.ts";
import { buildPostgresImage, postgresImage } from "../../harness/postgres.ts";
import { assertServes } from "./assertions.ts";
import type { SourceCluster } from "./cluster.ts";
import { fillDatabase, productsDigest, query } from "./database.ts";
import { installChart } from "./helm.ts";
import { buildShopImage, databaseImage } from "./images.ts";
import { k3sSystem } from "./k3s-system.ts";
import { crd, manifest } from "./manifests.ts";
import type { Manifest } from "./manifests.ts";
import { microk8sSystem } from "./microk8s-system.ts";
import { couponType, readObjects, readSourceData } from "./shop-state.ts";
import type { Shop } from "./shop-state.ts";
import type { System } from "./system.ts";
import { provision, writeAwkwardFiles } from "./volumes.ts";

/** Resolves when everything serves. PostgreSQL's volume is on the first node, and the uploads are on the last. */
export async function deployShop(source: SourceCluster, { databaseMiB = 4 } = {}): Promise<Shop> {
  try {
    return await deploy(source, databaseMiB);
  } catch (cause) {
    const { stdout } = await source.kubectl.run(["get", "pods,pvc,events", "--all-namespaces"]);
    throw new Error(`failed to deploy the shop\n${stdout}${source.logs()}`, { cause });
  }
}

async function deploy(source: SourceCluster, databaseMiB: number): Promise<Shop> {
  const { kubectl, distribution, nodes } = source;
  const { name: server, address } = nodes[0]!;
  const system = distribution.name === "k3s" ? k3sSystem(address) : microk8sSystem(address);
  await Promise.all([importImages(source, system), installCrds(source, system)]);
  await source.apply(manifest("v1 Namespace", "shop"), ...system.objects);
  for (const [path, text] of Object.entries(system.files)) writeFileSync(source.pathOf(server, path), text);

  await createCoupon(source);
  await source.apply(...(await webhookObjects()));
  await kubectl.ok(["apply", "--validate=false", "-n", "shop", "-f", join(import.meta.dirname, "shop.yaml")]);
  const database = await provision(source, "shop", "data-postgres-0", server);
  const password = randomUUID();
  await installChart(kubectl, "shop", "shop", {
    greeting: "hello",
    password,
    storageClass: distribution.storage.className,
    ingressClass: distribution.ingressClass,
    // The kubelet ignores fsGroup on MicroK8s' hostPath volumes, so their files must keep their modes.
    securityContext: distribution.name === "microk8s" ? { fsGroup: 1234 } : { runAsNonRoot: false },
  });
  const uploads = await provision(source, "shop", "uploads", nodes.at(-1)!.name);
  await writeAwkwardFiles(source.pathOf(uploads.node, uploads.path));
  for (const { namespace, chart, values } of system.releases)
    await installChart(kubectl, namespace, chart, values);
  await assignLoadBalancers(source, system);

  await waitFor("PostgreSQL", () => query(address, "select 1"));
  await fillDatabase(address, databaseMiB);
  await kubectl.api.waitForCondition(jobs, "shop/setup", "Complete");
  const productsFile = await query(address, "select pg_relation_filepath('products')");
  const storage = { source, database, uploads, productsFile };
  const shop: Shop = {
    ...storage,
    password,
    orders: [],
    products: await productsDigest(address),
    data: await readSourceData(storage),
    objects: await readObjects(kubectl),
  };
  await assertServes(shop, { kubectl, address });
  return shop;
}

async function importImages(source: SourceCluster, system: System): Promise<void> {
  await source.importImage(await buildPauseImage(), {
    from: pauseImageName,
    to: [source.distribution.pauseImage, ...system.images],
  });
  await source.importImage(await buildShopImage());
  await source.importImage(await buildPostgresImage(), { from: postgresImage, to: [databaseImage] });
}

async function installCrds(source: SourceCluster, system: System): Promise<void> {
  await source.apply(...system.crds, crd(couponType));
  await waitFor("the CRDs", () => source.kubectl.ok(["wait", "crd", "--all", "--for=condition=Established"]));
}

/** Creates a custom resource with the status and the dependent that an operator would give it. */
async function createCoupon(source: SourceCluster): Promise<void> {
  await source.apply(manifest(couponType, "shop/welcome", { spec: { percent: 15 } }));
  const { apiVersion, kind, metadata } = await patchStatus(source, "coupon", "shop/welcome", {
    status: { redeemed: 42 },
  });
  const ownerReferences = [{ apiVersion, kind, name: "welcome", uid: metadata.uid!, controller: true }];
  await source.apply(
    manifest("v1 ConfigMap", "shop/welcome-codes", { metadata: { ownerReferences }, data: { first: "W-1" } }),
  );
}

/** No Coupon can be written while the webhook's pod is down. */
async function webhookObjects(): Promise<Manifest[]> {
  const authority = await createAuthority("shop", 2);
  const { certificate, key } = await issueCertificate(authority, {
    commonName: "webhook",
    hosts: ["webhook.shop.svc"],
    usages: ["server"],
    validDays: 1,
  });
  const webhook = {
    name: "coupons.shop.example.com",
    admissionReviewVersions: ["v1"],
    sideEffects: "None",
    failurePolicy: "Fail",
    clientConfig: { service: { namespace: "shop", name: "webhook" }, caBundle: btoa(authority.certificate) },
    rules: [
      {
        apiGroups: ["shop.example.com"],
        apiVersions: ["v1"],
        resources: ["*/*"],
        operations: ["CREATE", "UPDATE"],
      },
    ],
  };
  return [
    manifest("v1 Secret", "shop/webhook", {
      type: "kubernetes.io/tls",
      data: { "tls.crt": btoa(certificate), "tls.key": btoa(key) },
    }),
    manifest("admissionregistration.k8s.io/v1 ValidatingWebhookConfiguration", "coupons", {
      webhooks: [webhook],
    }),
  ];
}

/** Writes what MetalLB or k3s' ServiceLB would write. */
async function assignLoadBalancers(source: SourceCluster, system: System): Promise<void> {
  const metadata =
    source.distribution.name === "k3s"
      ? { finalizers: ["service.kubernetes.io/load-balancer-cleanup"] }
      : { annotations: { "metallb.io/ip-allocated-from-pool": "default-addresspool" } };
  for (const [path, ip] of Object.entries(system.loadBalancers))
    await patchStatus(source, "service", path, { metadata, status: { loadBalancer: { ingress: [{ ip }] } } });
}

function patchStatus(
  { kubectl }: SourceCluster,
  resource: string,
  path: string,
  patch: object,
): Promise<Manifest> {
  const flags = ["--subresource=status", "--type=merge", "--patch", JSON.stringify(patch)];
  return kubectl.json(["patch", resource, "--namespace", ...path.split("/"), ...flags]);
}
