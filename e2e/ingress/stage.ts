/**
 * Provides the "stage", a fixture that runs the ingress add-on without containers: an in-memory API server, the
 * controller, and one node's proxy manager with real nginx. Test servers act as pods. The stage binds ports 80 and 443
 * and adds loopback addresses, so it must run on an isolated test host.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { builtInAddon } from "#addons/manager/addon.ts";
import { AddonHost } from "#addons/manager/host.ts";
import type { HttpHandler, HttpUser } from "#lib/base/http.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import type { Logger } from "#lib/base/ports.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { createClient } from "#kube/client/client.ts";
import { createInformer } from "#kube/client/informer.ts";
import { systemClock as clock } from "#lib/async/system-clock.ts";
import type { ResourceName } from "#kube/client/types.ts";
import { createAuthority, issue } from "#cluster/pki/signing.ts";
import { ingressAddon } from "#ingress/addon.ts";
import { builtIn, gatewayKinds } from "#ingress/control/resources.ts";
import { ingressKey, portsAnnotation } from "#ingress/names.ts";
import { ProxyManager } from "#ingress/node/proxy-manager.ts";
import { stopProxy } from "#ingress/node/processes.ts";
import { gatewayGroup } from "#ingress/plan/gateway-api.ts";
import type { Kind } from "#ingress/plan/view.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { trivetNodesGroup } from "#kube/contracts/node-identity.ts";
import { preinstallNginx, hasIngressPrograms } from "../../scripts/test-programs/ingress.ts";
import { startApiOnly } from "../../scripts/serve-api.ts";
import { must, skipUnlessRoot } from "../harness/harness.ts";

export const skipUnlessNginx = skipUnlessRoot || (!hasIngressPrograms() && needs.debianPackages);
export const addresses = {
  node: "198.51.100.1",
  pod: "198.51.100.2",
  client: "198.51.100.3",
  pod6: "2001:db8:1::2",
};

export type Stage = Awaited<ReturnType<typeof startStage>>;

export async function startStage() {
  const directory = mkdtempSync(join(tmpdir(), "trivet-ingress-"));
  const dir = join(directory, "ingress");
  const onLoopback = (verb: string): Promise<string> =>
    must("ip", ["-batch", "-"], {
      input: Object.values(addresses)
        .map((each) => `address ${verb} ${each} dev lo\n`)
        .join(""),
    });
  await onLoopback("replace");
  preinstallNginx(dir);
  const served = await startApiOnly({ directory, port: 0, serviceCidr: "10.96.0.0/16" });
  const { api } = served;
  await api.ready();
  const as = (name: string, ...groups: string[]): HttpHandler => {
    const user: HttpUser = { name, groups: [...groups, "system:authenticated"] };
    return (request) => api.handler({ ...request, user });
  };
  const admin = as("admin", "system:masters");
  // An in-memory datastore has no Raft term to fence writes with.
  const unfenced: HttpHandler = (request) => {
    const { "trivet-fence-term": _term, ...headers } = request.headers;
    return admin({ ...request, headers });
  };
  const client = createClient({ transport: unfenced, userAgent: "test" });
  const warn = (message: string, fields?: object): void => console.error(message, fields);
  const logger: Logger = { debug() {}, info() {}, warn, error: warn };
  const status = {
    addresses: [{ type: "InternalIP", address: addresses.node }],
    conditions: [{ type: "Ready", status: "True" }],
  };
  await client.create(builtIn.Node, { metadata: { name: "one" }, status });
  const addon = ingressAddon({
    dir,
    clusterDomain: "cluster.local",
    isReserved: (port) => port === 10250,
    onLeadership(callback) {
      callback({ leading: true, term: 1 });
      return () => undefined;
    },
  });
  const { addRoute, addResources } = {
    addRoute: api.addRoute.bind(api),
    addResources: api.addResources.bind(api),
  };
  const host = new AddonHost({
    catalogue: [builtInAddon("ingress", addon)],
    client,
    clock,
    logger,
    addRoute,
    addResources,
  });
  const services = createInformer({ client, resource: builtIn.Service, clock, logger });
  const worker = as("system:node:one", "system:nodes", trivetNodesGroup);
  const newProxyManager = (): ProxyManager =>
    new ProxyManager({
      nodeName: "one",
      dir,
      clock,
      // This exceeds the test timeouts, so that a resync cannot hide a missed event.
      resyncMs: 600_000,
      logger,
      transport: worker,
      client: createClient({
        transport: worker,
        userAgent: "kubelet",
      }),
      hasService: () => services.get(ingressKey) !== undefined,
      avoidedAddresses: {
        avoidance: { covers: () => false },
        onAvoidance: () => () => undefined,
      },
    });
  let proxyManager = newProxyManager();
  services.onChange(() => proxyManager.refresh());
  // Certificates inherit the CA's start, and ACME renews by the share of the lifetime that has passed.
  const authority = await createAuthority("test", 2, undefined, Date.now() - 300_000);
  const created: KubeObject[] = [];

  async function get<T = KubeObject>(kind: Kind, key: string): Promise<T> {
    const [name = "", namespace] = key.split("/").toReversed();
    return (await client.get(resourceOf(kind), namespace, name)) as T;
  }
  async function apply(...objects: KubeObject[]): Promise<void> {
    for (const object of objects) {
      const resource = resourceOf(object.kind as Kind);
      const { namespace, name = "" } = object.metadata;
      const apiVersion = [resource.group, resource.version].filter(Boolean).join("/");
      await client.patch(
        resource,
        namespace,
        name,
        "apply",
        { apiVersion, ...object },
        { fieldManager: "test", force: true },
      );
      created.push(object);
    }
  }
  async function remove({ kind, metadata: { namespace, name = "" } }: KubeObject): Promise<void> {
    await client.delete(resourceOf(kind as Kind), namespace, name).catch(() => undefined);
  }
  const portStates = async (): Promise<Record<string, string>> =>
    JSON.parse((await get("Node", "one")).metadata.annotations?.[portsAnnotation] ?? "{}");

  return {
    dir,
    client,
    host,
    authority,
    as,
    get,
    apply,
    remove,
    portStates,
    async enable(): Promise<void> {
      await host.switch({
        enable: ["ingress"],
        disable: [],
      });
      await until(async () => "80" in (await portStates()), "the proxy");
    },
    mark(): () => Promise<void> {
      const from = created.length;
      return async () => {
        await Promise.all(created.splice(from).map(remove));
      };
    },
    async tlsSecret(key: string, ...hosts: string[]): Promise<KubeObject> {
      const pair = await issue(authority, {
        commonName: hosts[0] ?? "",
        hosts,
        usages: ["server", "client"],
        validDays: 1,
      });
      return named("Secret", key, {
        stringData: {
          "tls.crt": pair.certificate,
          "tls.key": pair.key,
        },
      });
    },
    warning(name: string, reason: string, part = ""): Promise<string> {
      return until(async () => {
        const { items } = await client.list({
          group: "",
          version: "v1",
          plural: "events",
        });
        const own = items.filter(
          (each) =>
            (
              each["involvedObject"] as {
                name: string;
              }
            ).name === name && each["reason"] === reason,
        );
        return own.map((each) => String(each["message"])).find((message) => message.includes(part));
      }, `the event ${reason} of ${name}`);
    },
    async stopProxyManager(): Promise<() => void> {
      await proxyManager.close();
      return () => void (proxyManager = newProxyManager());
    },
    async close(): Promise<void> {
      services.stop();
      await proxyManager.close();
      await host.close();
      await served.close();
      await stopProxy(dir);
      await onLoopback("delete");
      rmSync(directory, {
        recursive: true,
        force: true,
      });
    },
  };
}

/** `key` is "namespace/name", or a name in the namespace `default`. */
export function named(
  kind: Kind,
  key: string,
  fields: object = {},
  annotations?: Record<string, string>,
): KubeObject {
  const [name = "", namespace = "default"] = key.split("/").toReversed();
  const isNamespaced = !["Namespace", "GatewayClass", "IngressClass"].includes(kind);
  return {
    kind,
    metadata: { name, ...(isNamespaced && { namespace }), ...(annotations && { annotations }) },
    ...fields,
  };
}

/** Builds a headless Service on port 80, with one EndpointSlice for each of `ports`. */
export function service(
  key: string,
  ports: number[],
  { appProtocol = "http", ip = addresses.pod } = {},
): KubeObject[] {
  const spec = { clusterIP: "None", ports: [{ name: "web", port: 80, appProtocol }] };
  const own = named("Service", key, { spec });
  const labels = { "kubernetes.io/service-name": own.metadata.name ?? "" };
  const slices = ports.map((port, index) => ({
    kind: "EndpointSlice",
    metadata: { ...own.metadata, name: `${own.metadata.name}-${index}`, labels },
    addressType: ip.includes(":") ? "IPv6" : "IPv4",
    ports: [{ name: "web", port }],
    endpoints: [{ addresses: [ip] }],
  }));
  return [own, ...slices];
}

export function resourceOf(kind: Kind): ResourceName {
  if (kind in builtIn) return builtIn[kind as keyof typeof builtIn];
  return {
    group: gatewayGroup,
    version: "v1",
    plural: gatewayKinds[kind as keyof typeof gatewayKinds].plural,
  };
}
