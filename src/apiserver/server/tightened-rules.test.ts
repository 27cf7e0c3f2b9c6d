/**
 * Tests updates of objects that an earlier Kubernetes version accepted, but that fail the current validation on create.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { allKinds } from "#kube/kinds/all.ts";
import { creationErrors } from "#kube/kinds/metadata.ts";
import { jsonClient, testServer } from "./server.test-support.ts";

const pods = (spec: object) => ({
  selector: { matchLabels: { a: "b" } },
  template: { metadata: { labels: { a: "b" } }, spec: { containers: [{ name: "c", image: "i" }], ...spec } },
});
const allowing = (cidr: string) => ({ spec: { ingress: [{ from: [{ ipBlock: { cidr } }] }] } });

/** Each row has the resource, the stored object, and a patch that introduces a new error. */
const rows = [
  ["networkpolicies", allowing("10.0.0.1/8"), allowing("10.0.0.2/8")],
  [
    "deployments",
    { spec: pods({ hostAliases: [{ ip: "010.0.0.1" }] }) },
    { spec: pods({ dnsConfig: { nameservers: ["010.0.0.1"] } }) },
  ],
  [
    "daemonsets",
    { spec: pods({ volumes: [{ name: "v", image: {} }] }) },
    { spec: pods({ volumes: [{ name: "v", image: { pullPolicy: "x" } }] }) },
  ],
  [
    "statefulsets",
    { spec: { ...pods({ containers: [{ name: "c" }] }), serviceName: "a.b", volumeClaimTemplates: [{}] } },
    { spec: { replicas: -1 } },
  ],
  [
    "horizontalpodautoscalers",
    { spec: { maxReplicas: 2, scaleTargetRef: { kind: "Deployment", name: "d" } } },
    { spec: { scaleTargetRef: { apiVersion: "v1" } } },
  ],
  [
    "endpointslices",
    { addressType: "IPv6", endpoints: [{ addresses: ["FD00::1"] }] },
    { endpoints: [{ addresses: ["FD00::2"] }] },
  ],
] as const;

test("an object that violates a newer rule can be updated, but new violations are rejected", async (context) => {
  const api = testServer({ kinds: allKinds.map((kind) => ({ ...kind, validate: () => [] })) });
  context.after(() => api.close());
  await api.ready();
  const send = jsonClient(api);
  for (const [plural, stored, invalidPatch] of rows) {
    const kind = allKinds.find((each) => each.plural === plural)!;
    const path = `/apis/${kind.group}/${kind.version}/namespaces/default/${plural}`;
    const { body } = await send("POST", path, { metadata: { name: "a" }, ...stored });
    assert.notDeepEqual(creationErrors(body, kind), [], plural);
    assert.equal(
      (await send("PATCH", `${path}/a`, { metadata: { labels: { c: "d" } } })).status,
      200,
      plural,
    );
    assert.equal((await send("PATCH", `${path}/a`, invalidPatch)).status, 422, plural);
  }
});
