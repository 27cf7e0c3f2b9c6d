/**
 * Fills an API server, Trivet's or upstream's, with users and with objects of every resource, including custom and
 * aggregated resources that have the names of built-in ones.
 */
import assert from "node:assert/strict";
import { createRequest } from "#cluster/pki/signing.ts";
import type { HttpUser } from "#lib/base/http.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { minimalObject } from "../minimal-objects.test-support.ts";
import type { JsonClient } from "../server.test-support.ts";
import { remoteGroup } from "./backends.test-support.ts";
import type { Backends } from "./backends.test-support.ts";

export interface ServedResource {
  group: string;
  /** Such as "/apis/apps/v1". */
  root: string;
  apiVersion: string;
  plural: string;
  kind: string;
  namespaced: boolean;
  verbs: string[];
  subresources: Record<string, { apiVersion: string; kind: string; verbs: string[] }>;
  /** The names of the objects to request. */
  names: string[];
}

export const users = {
  "a namespace administrator": user("owner"),
  "a user with one API group": user("twin"),
  "a viewer": user("viewer"),
  "a node": user("system:node:sample", "system:nodes"),
  "a ServiceAccount": user("system:serviceaccount:mine:default", "system:serviceaccounts"),
  nobody: { name: "system:anonymous", groups: ["system:unauthenticated"] },
};
export const administrator = user("admin", "system:masters");
export const namespaces = ["mine", "other"];

const twin = "twin.example.com";
const mirror = "mirror.example.com";
/** The last two would replace a built-in resource, or share its storage. */
const crds = [
  crd(twin, "pods", "Namespaced"),
  crd(twin, "services", "Namespaced"),
  crd(twin, "nodes", "Cluster"),
  crd(twin, "namespaces", "Cluster"),
  crd(mirror, "pods", "Cluster"),
  crd(mirror, "nodes", "Namespaced"),
  crd("networking.k8s.io", "networkpolicies", "Cluster"),
  crd("networking.k8s.io", "ingresses", "Cluster", "v9"),
];
const signingRequest = {
  request: btoa((await createRequest("a")).request),
  signerName: "example.com/a",
  usages: ["any"],
};
const crdsPath = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const apiServicesPath = "/apis/apiregistration.k8s.io/v1/apiservices";

/** Returns the served resources. */
export async function populate(send: JsonClient, backends: Backends): Promise<ServedResource[]> {
  const create = async (path: string, body: object): Promise<void> => {
    const response = await send("POST", path, body);
    assert.equal(response.status, 201, `${path}: ${JSON.stringify(response.body)}`);
  };
  const untilTrue = (path: string, type: string) =>
    until(async () => {
      const conditions: { type: string; status: string }[] = (await send("GET", path)).body.status
        ?.conditions;
      return conditions?.some((each) => each.type === type && each.status === "True");
    }, `${path} to be ${type}`);
  const builtIn = await discover(send);
  for (const name of namespaces) {
    await create("/api/v1/namespaces", { metadata: { name } });
    await create(`/api/v1/namespaces/${name}/serviceaccounts`, { metadata: { name: "default" } });
  }
  for (const [path, body] of [...permissions(), ...aggregatedApi(backends)]) await create(path, body);
  await untilTrue(`${apiServicesPath}/v1.${remoteGroup}`, "Available");
  for (const each of crds) await create(crdsPath, each);
  for (const { metadata } of crds) await untilTrue(`${crdsPath}/${metadata.name}`, "Established");
  const added = [remoteGroup, twin, mirror].map((group) => resourcesOf(send, `${group}/v1`));
  const resources = [...builtIn, ...(await Promise.all(added)).flat()];
  for (const resource of resources) {
    // Events are served in two groups, and HorizontalPodAutoscalers in two versions.
    const isAlias = ["events.k8s.io/v1", "autoscaling/v1"].includes(resource.apiVersion);
    const isStored = resource.verbs.includes("update") && resource.group !== remoteGroup;
    if (isAlias || !isStored || (resource.group === "" && resource.plural === "namespaces")) continue;
    const names = resource.names.join() === "sample" ? ["sample", "second"] : resource.names;
    for (const namespace of resource.namespaced ? namespaces : [""])
      for (const name of names) {
        const path = `${resource.root}${namespace && `/namespaces/${namespace}`}/${resource.plural}`;
        const object = { ...sampleOf(resource, namespace, name), ...fieldsOf(resource, namespace, backends) };
        await create(path, object);
        if (resource.group === "" && resource.plural === "pods")
          await send("PATCH", `${path}/${name}/status`, { status: { podIP: backends.address } });
      }
  }
  return resources;
}

/** Returns a valid body for the resource, or for one of its subresources. */
export function sampleOf(
  resource: ServedResource,
  namespace: string,
  name: string,
  subresource = "",
): object {
  const { apiVersion, kind } = resource.subresources[subresource] ?? resource;
  const plural = kind === resource.kind ? resource.plural : `${resource.plural}/${subresource}`;
  const isCustom = resource.group.endsWith("example.com");
  const object: Record<string, unknown> = isCustom
    ? { apiVersion, kind, metadata: {}, spec: { replicas: 1 } }
    : minimalObject(apiVersion, kind, plural);
  if (kind === "CertificateSigningRequest") object["spec"] = signingRequest;
  const text = JSON.stringify(kind.endsWith("Review") ? object : { ...object, metadata: { name } });
  return JSON.parse(text.replaceAll('"namespace":"default"', `"namespace":"${namespace || "default"}"`));
}

/** Connects the pods, Services and nodes to their backends. */
function fieldsOf({ group, plural }: ServedResource, namespace: string, backends: Backends): object {
  const { address, ports } = backends;
  const targetRef = { kind: "Pod", namespace, name: "sample" };
  const containerPorts = [{ containerPort: ports[`pods/${namespace}`] }];
  const servicePorts = [{ port: ports[`services/${namespace}`] }];
  const fields: Record<string, object> = {
    "/pods": { spec: { nodeName: "sample", containers: [{ name: "c", image: "i", ports: containerPorts }] } },
    "/endpoints": { subsets: [{ addresses: [{ ip: address, targetRef }], ports: servicePorts }] },
    "/nodes": {
      status: {
        addresses: [{ type: "InternalIP", address }],
        daemonEndpoints: { kubeletEndpoint: { Port: ports["kubelet"] } },
      },
    },
    "discovery.k8s.io/endpointslices": {
      metadata: { generateName: "sample-", labels: { "kubernetes.io/service-name": "sample" } },
      endpoints: [{ addresses: [address], targetRef }],
      ports: servicePorts,
    },
  };
  return fields[`${group}/${plural}`] ?? {};
}

async function discover(send: JsonClient): Promise<ServedResource[]> {
  const groups: { versions: { groupVersion: string }[] }[] = (await send("GET", "/apis")).body.groups;
  const versions = groups.flatMap((each) => each.versions.map(({ groupVersion }) => groupVersion));
  return (await Promise.all(["v1", ...versions].map((each) => resourcesOf(send, each)))).flat();
}

async function resourcesOf(send: JsonClient, apiVersion: string): Promise<ServedResource[]> {
  const root = apiVersion === "v1" ? "/api/v1" : `/apis/${apiVersion}`;
  type Listed = Pick<ServedResource, "kind" | "namespaced" | "verbs"> & Record<string, string>;
  let listed: Listed[] | undefined;
  await until(async () => (listed = (await send("GET", root)).body.resources) !== undefined, root);
  return listed!
    .filter((each) => !each["name"]!.includes("/"))
    .map(({ name: plural = "", kind, namespaced, verbs }) => {
      const subresources: ServedResource["subresources"] = {};
      for (const each of listed!) {
        const [parent, name] = each["name"]!.split("/");
        const own = each["version"] && [each["group"], each["version"]].filter(Boolean).join("/");
        if (parent === plural && name !== undefined)
          subresources[name] = { apiVersion: own ?? apiVersion, kind: each.kind, verbs: each.verbs };
      }
      const group = apiVersion.split("/").at(-2) ?? "";
      const sample = minimalObject(apiVersion, kind, plural).metadata["name"] as string | undefined;
      const names = { namespaces, componentstatuses: ["scheduler"] }[plural] ?? [sample ?? "sample"];
      return { group, root, apiVersion, plural, kind, namespaced, verbs, subresources, names };
    });
}

function* permissions(): Generator<[path: string, body: object]> {
  const all = { apiGroups: ["*"], resources: ["*"], verbs: ["*"] };
  const account = users["a ServiceAccount"].name;
  const grants: [user: string, namespace: string, rule: object][] = [
    ["owner", "mine", all],
    ["twin", "", { ...all, apiGroups: [twin] }],
    ["viewer", "mine", { ...all, verbs: ["get", "list", "watch"] }],
    [account, "mine", { ...all, resourceNames: ["sample"] }],
    [account, "other", { ...all, verbs: ["watch"] }],
    [account, "", { ...all, resources: ["*/status"] }],
    [account, "", { ...all, resources: ["componentstatuses"], resourceNames: ["sample"] }],
    [account, "", { ...all, apiGroups: ["example.com"] }],
  ];
  const rbac = "/apis/rbac.authorization.k8s.io/v1";
  for (const [index, [name, namespace, rule]] of grants.entries()) {
    const metadata = { name: `grant-${index}` };
    yield [`${rbac}/clusterroles`, { metadata, rules: [rule] }];
    yield [
      namespace === "" ? `${rbac}/clusterrolebindings` : `${rbac}/namespaces/${namespace}/rolebindings`,
      { metadata, roleRef: { kind: "ClusterRole", ...metadata }, subjects: [{ kind: "User", name }] },
    ];
  }
}

function* aggregatedApi({ address, ports }: Backends): Generator<[path: string, body: object]> {
  const spec = { type: "ExternalName", externalName: address };
  yield ["/api/v1/namespaces/default/services", { metadata: { name: "remote" }, spec }];
  yield [
    apiServicesPath,
    {
      metadata: { name: `v1.${remoteGroup}` },
      spec: {
        group: remoteGroup,
        version: "v1",
        groupPriorityMinimum: 1,
        versionPriority: 1,
        insecureSkipTLSVerify: true,
        service: { namespace: "default", name: "remote", port: ports["remote"] },
      },
    },
  ];
}

function crd(group: string, plural: string, scope: string, version = "v1") {
  const schema = { openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true } };
  const scale = { specReplicasPath: ".spec.replicas", statusReplicasPath: ".status.replicas" };
  return {
    metadata: { name: `${plural}.${group}`, annotations: { "api-approved.kubernetes.io": "unapproved" } },
    spec: {
      group,
      scope,
      names: { plural, kind: plural[0]!.toUpperCase() + plural.slice(1, -1) },
      versions: [{ name: version, served: true, storage: true, schema, subresources: { status: {}, scale } }],
    },
  };
}

function user(name: string, ...groups: string[]): HttpUser {
  return { name, groups: [...groups, "system:authenticated"] };
}
