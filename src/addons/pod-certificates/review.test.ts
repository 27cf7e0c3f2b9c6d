import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { podIn, requestIn, serviceIn } from "./objects.test-support.ts";
import { reviewRequest } from "./review.ts";
import type { RequestContext, Verdict } from "./review.ts";

const nowMs = Date.parse("2027-01-01T12:00:00.500Z");

function contextIn(namespace: string, changes: Partial<RequestContext> = {}): RequestContext {
  return {
    pod: podIn(namespace),
    serviceAccount: { metadata: { namespace, name: "buyer", uid: "buyer" } },
    node: { metadata: { name: "n1", uid: "n1" }, spec: {}, status: {} },
    services: [],
    clusterDomain: "cluster.local",
    ...changes,
  };
}

function namesOf(verdict: Verdict): readonly string[] {
  assert.equal(verdict.type, "Issued");
  return verdict.certificate.dnsNames;
}

test("a certificate names the ServiceAccount, the selecting Services, and the host in its subdomain", () => {
  const context = contextIn("shop", {
    pod: podIn("shop", { hostname: "cart-0", subdomain: "carts" }),
    services: [
      serviceIn("shop", "web"),
      serviceIn("shop", "carts", { clusterIP: "None" }),
      serviceIn("shop", "canary", { selector: { app: "cart", track: "canary" } }),
      serviceIn("shop", "manual", { selector: {} }),
      serviceIn("shop", "bank", { type: "ExternalName", externalName: "bank.example" }),
    ],
  });
  assert.deepEqual(reviewRequest(requestIn("shop"), context, nowMs), {
    type: "Issued",
    certificate: {
      commonName: "system:serviceaccount:shop:buyer",
      uri: "spiffe://cluster.local/ns/shop/sa/buyer",
      dnsNames: [
        "cart-0.carts.shop.svc",
        "cart-0.carts.shop.svc.cluster.local",
        "carts.shop.svc",
        "carts.shop.svc.cluster.local",
        "web.shop.svc",
        "web.shop.svc.cluster.local",
      ],
      notBeforeMs: Date.parse("2027-01-01T11:58:00Z"),
      notAfterMs: Date.parse("2027-01-02T11:58:00Z"),
    },
    refreshMs: Date.parse("2027-01-01T23:58:00Z"),
  });
});

test("a certificate lasts as long as requested, but at most a day", () => {
  const lifetimes = [3600, 3601, 7_862_400].map((maxExpirationSeconds) => {
    const verdict = reviewRequest(requestIn("shop", { maxExpirationSeconds }), contextIn("shop"), nowMs);
    assert.equal(verdict.type, "Issued");
    return (verdict.certificate.notAfterMs - verdict.certificate.notBeforeMs) / 1000;
  });
  assert.deepEqual(lifetimes, [3600, 3601, 86_400]);
});

test("a certificate has the names of at most 50 Services", () => {
  const services = Array.from({ length: 80 }, (_, index) => serviceIn("shop", `s${179 - index}`));
  const names = namesOf(reviewRequest(requestIn("shop"), contextIn("shop", { services }), nowMs));
  assert.deepEqual([names.length, names[0], names.at(-2)], [100, "s100.shop.svc", "s149.shop.svc"]);
});

test("a request is denied unless it describes the stored objects", () => {
  const reasonOf = (spec: Parameters<typeof requestIn>[1], changes: Partial<RequestContext> = {}) => {
    const verdict = reviewRequest(requestIn("shop", spec), contextIn("shop", changes), nowMs);
    return verdict.type === "Denied" ? verdict.reason : verdict.type;
  };
  const named = (name: string) => ({
    metadata: { namespace: "shop", name, uid: name },
    spec: {},
    status: {},
  });
  assert.equal(reasonOf({ unverifiedUserAnnotations: {} }), "Issued");
  assert.equal(
    reasonOf({ unverifiedUserAnnotations: { "a.test/san": "x" } }),
    "InvalidUnverifiedUserAnnotations",
  );
  assert.equal(reasonOf({ podUID: "earlier" }), "PodMismatch");
  for (const pod of [undefined, podIn("bank"), podIn("shop", { volumes: [] })])
    assert.equal(reasonOf({}, { pod }), "PodMismatch");
  assert.equal(reasonOf({ nodeName: "n2", nodeUID: "n2" }, { node: named("n2") }), "NodeMismatch");
  assert.equal(reasonOf({ nodeUID: "earlier" }), "NodeMismatch");
  assert.equal(reasonOf({}, { node: undefined }), "NodeMismatch");
  assert.equal(
    reasonOf({ serviceAccountName: "admin", serviceAccountUID: "admin" }, { serviceAccount: named("admin") }),
    "ServiceAccountMismatch",
  );
  assert.equal(reasonOf({ serviceAccountUID: "earlier" }), "ServiceAccountMismatch");
  assert.equal(reasonOf({}, { serviceAccount: undefined }), "ServiceAccountMismatch");
});

/** Returns whom a client in any namespace can mean by a host name: namespaces, or "outside". */
function ownersOf(name: string, clusterDomain: string): string[] {
  const zone = `.svc.${clusterDomain}`;
  const namespaceOf = (host: string): string[] => /^(?:[^.]+\.){1,2}([^.]+)$/.exec(host)?.slice(1) ?? [];
  if (name.endsWith(zone)) return namespaceOf(name.slice(0, -zone.length));
  if (name.endsWith(".svc")) return namespaceOf(name.slice(0, -".svc".length));
  return ["outside", ...namespaceOf(name), ...namespaceOf(`${name}.other`)];
}

test("a pod never gets a name of another namespace, of the API server, or of an external host", async () => {
  const label = fc.constantFrom("default", "kubernetes", "example", "com", "svc", "cluster", "local", "pod");
  const optional = <T>(value: fc.Arbitrary<T>) => fc.option(value, { nil: undefined, freq: 3 });
  const scenario = fc.record({
    namespace: label,
    podNamespace: optional(label),
    hostname: label,
    subdomain: label,
    clusterDomain: fc.constantFrom("cluster.local", "example.com", "local", "svc"),
    annotation: fc.oneof({ arbitrary: fc.constant(undefined), weight: 9 }, fc.domain()),
    services: fc.array(
      fc.record({
        namespace: optional(label),
        name: label,
        type: fc.constantFrom("ClusterIP", "LoadBalancer", "ExternalName"),
        externalName: fc.domain(),
      }),
    ),
  });
  let checkedNames = 0;
  await fc.assert(
    fc.property(scenario, ({ namespace, hostname, subdomain, clusterDomain, annotation, ...rest }) => {
      const services = rest.services.map(({ name, type, externalName, ...each }, index) =>
        serviceIn(index % 2 ? (each.namespace ?? namespace) : namespace, name, { type, externalName }),
      );
      const pod = podIn(rest.podNamespace === "com" ? "com" : namespace, { hostname, subdomain });
      const unverifiedUserAnnotations = annotation === undefined ? {} : { "trivet.dev/dns-name": annotation };
      const request = requestIn(namespace, { unverifiedUserAnnotations });
      const verdict = reviewRequest(request, contextIn(namespace, { pod, services, clusterDomain }), nowMs);
      if (verdict.type === "Denied") return;
      const { uri, commonName, dnsNames } = verdict.certificate;
      const own = pod.metadata.namespace;
      assert.equal(uri, `spiffe://${clusterDomain}/ns/${own}/sa/buyer`);
      assert.match(commonName, /:/);
      const backed = services.filter(
        ({ metadata, spec }) => metadata.namespace === own && spec?.type !== "ExternalName",
      );
      for (const name of dnsNames) {
        checkedNames++;
        assert.deepEqual(ownersOf(name, clusterDomain), [own], name);
        assert.ok(
          ![`kubernetes.default.svc`, `kubernetes.default.svc.${clusterDomain}`].includes(name),
          name,
        );
        assert.ok(
          backed.some(({ metadata }) => `.${name}`.includes(`.${metadata.name}.${own}.svc`)),
          name,
        );
      }
    }),
    { numRuns: 2000 },
  );
  assert.ok(checkedNames > 2000);
});
