import assert from "node:assert/strict";
import { after, afterEach, before, test } from "node:test";
import { jsonClient, testServer } from "#apiserver/server/server.test-support.ts";
import { gatewayApiCrds } from "#ingress/definitions/definitions.ts";
import { until } from "#lib/testing/until.test-support.ts";

interface Manifest {
  apiVersion: string;
  kind: string;
  metadata: { namespace: string; name: string; annotations: Record<string, string> };
  spec?: object;
}

const api = testServer();
const send = jsonClient(api);
const rbac = "/apis/rbac.authorization.k8s.io/v1";
const gatewayApi = "gateway.networking.k8s.io/v1";
const written = new Set<string>();

/** Each of the users a, b and infra administers the namespace of that name. `both` has a and b, and `gitops` all. */
before(async () => {
  await api.ready();
  for (const crd of gatewayApiCrds())
    if (/^(gateways|httproutes)\./.test(crd.metadata.name ?? "")) {
      await send("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", crd);
      const plural = crd.metadata.name?.split(".")[0];
      await until(async () => (await send("GET", `/apis/${gatewayApi}/${plural}`)).status === 200, "the CRD");
    }
  const rules = [{ apiGroups: ["*"], resources: ["*"], verbs: ["*"] }];
  await send("POST", `${rbac}/clusterroles`, { metadata: { name: "all" }, rules });
  const binding = (...users: string[]) => ({
    metadata: { name: "all" },
    roleRef: { kind: "ClusterRole", name: "all" },
    subjects: users.map((name) => ({ kind: "User", name })),
  });
  await send("POST", `${rbac}/clusterrolebindings`, binding("gitops"));
  for (const name of ["a", "b", "infra"]) {
    await send("POST", "/api/v1/namespaces", { metadata: { name, labels: { team: name } } });
    await send(
      "POST",
      `${rbac}/namespaces/${name}/rolebindings`,
      binding(name, name === "infra" ? name : "both"),
    );
  }
});
afterEach(async () => {
  for (const path of written) await send("DELETE", path);
  written.clear();
});
after(() => api.close());

/** Creates or replaces the object, and returns "ok" or the reason for a rejection. */
async function write(object: Manifest, name = object.metadata.namespace): Promise<string> {
  const { apiVersion, kind, metadata } = object;
  const plural = kind === "Ingress" ? "ingresses" : `${kind.toLowerCase()}s`;
  const base = `/apis/${apiVersion}/namespaces/${metadata.namespace}/${plural}`;
  const [path, user] = [`${base}/${metadata.name}`, { name, groups: ["system:authenticated"] }];
  const resourceVersion: unknown = (await send("GET", path)).body.metadata?.resourceVersion;
  const { status, body } = resourceVersion
    ? await send("PUT", path, { ...object, metadata: { ...metadata, resourceVersion } }, { user })
    : await send("POST", base, object, { user });
  written.add(path);
  if (status < 300) return "ok";
  return /belongs to namespace \w+|every namespace/.exec(body.message)?.[0] ?? body.message;
}

function manifest(apiVersion: string, kind: string, key: string, spec: object, annotations = {}): Manifest {
  const [namespace = "", name = "it"] = key.split("/");
  return { apiVersion, kind, metadata: { namespace, name, annotations }, spec };
}

function ingress(key: string, urls: string[], annotations = {}, more = {}): Manifest {
  const backend = { service: { name: key.replace("/", "-"), port: { number: 80 } } };
  const rules = urls.map((url) => {
    const [host, path] = url.split(/(\/.*)/);
    return { ...(host && { host }), http: { paths: [{ path, pathType: "Prefix", backend }] } };
  });
  return manifest("networking.k8s.io/v1", "Ingress", key, { rules, ...more }, annotations);
}

function gateway(key: string, hostname: string | undefined, namespaces: object = { from: "Same" }): Manifest {
  const listeners = [{ name: "http", port: 80, protocol: "HTTP", hostname, allowedRoutes: { namespaces } }];
  return manifest(gatewayApi, "Gateway", key, { gatewayClassName: "trivet", listeners });
}

function route(key: string, hostnames: string[], value = "/"): Manifest {
  const spec = {
    parentRefs: [{ namespace: "infra", name: "it" }],
    hostnames,
    rules: [{ matches: [{ path: { value } }] }],
  };
  return manifest(gatewayApi, "HTTPRoute", key, spec);
}

const [ofA, ofInfra] = ["belongs to namespace a", "belongs to namespace infra"];
const nginx = (name: string, value: string) => ({ [`nginx.ingress.kubernetes.io/${name}`]: value });

test("a team cannot take requests for another team's host in any way", async () => {
  assert.equal(await write(ingress("a", ["shop.a.test/app"])), "ok");
  assert.equal(await write(ingress("b", ["b.test/"])), "ok");
  for (const object of [
    ingress("b/new", ["shop.a.test/admin"]),
    ingress("b", ["shop.a.test/admin"]),
    ingress("b", ["*.a.test/admin"]),
    ingress("b", ["b.test/"], nginx("server-alias", "b2.test, shop.a.test")),
    ingress("b", ["b.test/"], {}, { tls: [{ hosts: ["shop.a.test"] }] }),
    route("b", ["shop.a.test"]),
    route("b", ["*.a.test"]),
    gateway("b", "shop.a.test"),
    gateway("b", "*.a.test"),
  ])
    assert.equal(await write(object), ofA, JSON.stringify(object));
  for (const object of [
    ingress("b", ["/admin"]),
    ingress("b", ["*.test/"]),
    route("b", []),
    gateway("b", undefined),
  ])
    assert.equal(await write(object), "every namespace", JSON.stringify(object));
  assert.equal(await write(ingress("b", ["b.a.test/"], {}, { tls: [{ hosts: ["*.a.test"] }] })), "ok");
  assert.equal(await write(ingress("b", ["*.a.test/"])), ofA);
});

test("an author with rights in the owner's namespace is not restricted", async () => {
  await write(ingress("a", ["shop.test/"]));
  assert.equal(await write(ingress("b/one", ["shop.test/one"]), "both"), "ok");
  assert.equal(await write(ingress("b/two", ["shop.test/two", "/any"]), "gitops"), "ok");
  assert.equal(await write(ingress("a/more", ["shop.test/more"])), "ok");
});

test("a guest can change its object, but cannot extend it", async () => {
  await write(ingress("a", ["shop.test/"]));
  await write(ingress("b", ["shop.test/api", "shop.test/old"]), "gitops");
  assert.equal(await write(ingress("b", ["shop.test/api", "b.test/"], nginx("proxy-body-size", "1m"))), "ok");
  assert.equal(await write(ingress("b", ["shop.test/api", "shop.test/admin"])), ofA);
  assert.equal(await write(ingress("b", ["shop.test/api"], nginx("use-regex", "true"))), ofA);
  assert.equal(await write(ingress("b", ["shop.test/api"], { "trivet.dev/share-hosts": "*" })), "ok");
  assert.equal(await write(ingress("infra", ["shop.test/x"])), ofA);
});

test("the stored order of claims decides, and not the age of an object", async () => {
  await write(ingress("a", ["shop.test/"]));
  await write(ingress("b", ["shop.test/api"]), "gitops");
  const configMaps = "/api/v1/namespaces/kube-system/configmaps";
  const metadata = { name: "trivet-ingress-hostnames" };
  await send("POST", configMaps, { metadata, data: { "hostname-claims": "shop.test gone b a\n" } });
  written.add(`${configMaps}/${metadata.name}`);
  assert.equal(await write(ingress("a", ["shop.test/x"])), "belongs to namespace b");
  assert.equal(await write(ingress("b", ["shop.test/x"])), "ok");
});

test("an owner can share a host, or the names below a wildcard", async () => {
  await write(ingress("a", ["shop.test/"], { "trivet.dev/share-hosts": "c, b" }));
  assert.equal(await write(ingress("b", ["shop.test/api"])), "ok");
  assert.equal(await write(ingress("infra", ["shop.test/x"])), ofA);
  await write(ingress("infra", ["*.apps.test/"]));
  assert.equal(await write(ingress("a/app", ["a.apps.test/"])), ofInfra);
  assert.equal(await write(ingress("a/deep", ["x.a.apps.test/"])), "ok");
  await write(ingress("infra", ["*.apps.test/"], { "trivet.dev/share-wildcard": "true" }));
  assert.equal(await write(ingress("a/app", ["a.apps.test/"])), "ok");
  assert.equal(await write(ingress("b/app", ["a.apps.test/admin"])), ofA);
  assert.equal(await write(ingress("b/app", ["*.apps.test/admin"])), ofInfra);
  assert.equal(await write(ingress("infra", ["*.apps.test/", "*.apps.test/more"])), "ok");
});

test("teams on one Gateway keep their hostnames, and a listener shares its own", async () => {
  await write(gateway("infra", "*.apps.test", { from: "All" }));
  assert.equal(await write(route("b", [])), ofInfra);
  assert.equal(await write(route("a", ["a.apps.test"])), "ok");
  assert.equal(await write(route("b", ["a.apps.test"], "/admin")), ofA);
  assert.equal(await write(ingress("b", ["a.apps.test/admin"])), ofA);
  await write(gateway("infra", "www.test", { from: "Selector", selector: { matchLabels: { team: "b" } } }));
  assert.equal(await write(route("b", [], "/store")), "ok");
  assert.equal(await write(route("a", ["www.test"])), ofInfra);
});
