/** Imitates what Argo CD, the Prometheus operator and CloudNativePG store and watch, without running them. */
import { randomBytes } from "node:crypto";
import { createClient } from "#kube/client/client.ts";
import { httpsTransport } from "#kube/client/https-transport.ts";
import { createInformer } from "#kube/client/informer.ts";
import { readKubeconfig } from "#kube/client/kubeconfig.ts";
import type { ApiClient, ResourceName } from "#kube/client/types.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { quiet } from "../../e2e/harness/containers.ts";

interface Resource extends ResourceName {
  kind: string;
}

const namespace = "default";
const monitoring = "monitoring.coreos.com";
/** What a typical operator watches besides its own resources. */
const owned =
  /^(ConfigMap|Secret|Service|Pod|StatefulSet|Deployment|Job|PersistentVolumeClaim|Namespace|Node)$/;

/** The CRDs must be installed. The clients keep watching and renewing their Leases until they are disposed. */
export async function startOperators(kubeconfig: string): Promise<AsyncDisposableStack> {
  await using stack = new AsyncDisposableStack();
  const connect = (): ApiClient => {
    const transport = httpsTransport({ ...readKubeconfig(kubeconfig).transport, pingIntervalMs: 60_000 });
    stack.defer(() => transport.close());
    return createClient({ transport: transport.handler, userAgent: "operator" });
  };
  const admin = connect();
  const resources = await discover(admin);
  const apply = (object: KubeObject): Promise<unknown> => {
    const resource = resources.find(({ kind }) => kind === object.kind)!;
    const apiVersion = [resource.group, resource.version].filter(Boolean).join("/");
    const options = { fieldManager: "operator" };
    return admin.patch(
      resource,
      namespace,
      object.metadata.name!,
      "apply",
      { apiVersion, ...object },
      options,
    );
  };
  for (const object of objects()) await apply(object);

  // Argo CD watches every resource, and reads the OpenAPI document to compute differences.
  await admin.getPath("/openapi/v2");
  for (const group of [undefined, monitoring, "postgresql.cnpg.io"]) {
    const client = connect();
    for (const resource of resources) {
      if (group !== undefined && resource.group !== group && !owned.test(resource.kind)) continue;
      const informer = createInformer({ client, resource, clock: systemClock, logger: quiet });
      stack.defer(() => informer.stop());
      await informer.whenSynced();
    }
    const renew = (): void => {
      const spec = { renewTime: new Date().toISOString().replace("Z", "000Z") };
      void apply({ kind: "Lease", metadata: { name: group ?? "argocd" }, spec });
    };
    stack.use(setInterval(renew, 2000));
  }
  return stack.move();
}

async function discover(api: ApiClient): Promise<Resource[]> {
  type Groups = { groups: { name: string; preferredVersion: { version: string } }[] };
  type List = { resources: { name: string; kind: string; verbs: string[] }[] };
  const { groups } = (await api.getPath("/apis")) as Groups;
  const found: Resource[] = [];
  for (const { name: group, preferredVersion } of [
    { name: "", preferredVersion: { version: "v1" } },
    ...groups,
  ]) {
    const { version } = preferredVersion;
    const { resources } = (await api.getPath(group ? `/apis/${group}/${version}` : "/api/v1")) as List;
    for (const { name, kind, verbs } of resources)
      if (verbs.includes("watch")) found.push({ group, version, plural: name, kind });
  }
  return found;
}

/** The numbers and sizes resemble those of kube-prometheus-stack, one database and five applications. */
function objects(): KubeObject[] {
  const many = (count: number, kind: string, fields: () => object): KubeObject[] =>
    Array.from({ length: count }, (_, index) => ({ kind, metadata: { name: `item-${index}` }, ...fields() }));
  const text = (sizeBytes: number): string => randomBytes(sizeBytes / 2).toString("hex");
  const rule = (): object => ({ alert: text(20), expr: text(300), annotations: { description: text(300) } });
  const destination = { server: "https://kubernetes.default.svc", namespace };
  return [
    ...many(3, "Secret", () => ({ stringData: { release: text(400_000) } })),
    ...many(30, "ConfigMap", () => ({ data: { "dashboard.json": text(25_000) } })),
    ...many(35, "PrometheusRule", () => ({
      spec: { groups: [{ name: "a", rules: Array.from({ length: 7 }, rule) }] },
    })),
    ...many(15, "ServiceMonitor", () => ({ spec: { selector: {}, endpoints: [{ port: "metrics" }] } })),
    ...many(1, "Prometheus", () => ({ spec: { replicas: 1 } })),
    ...many(1, "Alertmanager", () => ({ spec: { replicas: 1 } })),
    ...many(1, "Cluster", () => ({ spec: { instances: 1, storage: { size: "1Gi" } } })),
    ...many(1, "AppProject", () => ({ spec: { destinations: [destination] } })),
    ...many(5, "Application", () => ({ spec: { project: "item-0", destination } })),
  ];
}
