/** Tests that a node can obtain and read certificates only for its own pods. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import {
  grant,
  issuedStatus,
  outcomeOf,
  requestSpec,
} from "#apiserver/server/certificates/api.test-support.ts";
import { jsonClient } from "#apiserver/server/server.test-support.ts";
import type { ApiServer } from "#apiserver/server/server.ts";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import { trivetNodesGroup } from "#kube/contracts/node-identity.ts";

const api = new TestApi();
const send = jsonClient({ handler: api.handler } as ApiServer);
const root = "/apis/certificates.k8s.io/v1";
const pathIn = (namespace: string): string => `${root}/namespaces/${namespace}/podcertificaterequests`;
const asNode = (node: string) => ({
  user: { name: `system:node:${node}`, groups: ["system:nodes", trivetNodesGroup] },
});

/** Two pods have the same name. The last is a mirror pod. */
const identities = [
  ["shop", "cart", "n1", "cart", "pki.test/web"],
  ["shop", "db", "n2", "db", "pki.test/db"],
  ["bank", "cart", "n2", "cart", "pki.test/web"],
  ["bank", "db", "n1", "db", "pki.test/db"],
  ["shop", "mirror", "n1", "cart", "pki.test/web"],
] as const;
const requests = identities.map(([namespace, podName, nodeName, serviceAccountName, signerName]) => {
  const [podUID, serviceAccountUID] = [
    `${namespace}-${podName}`,
    `${namespace}-${serviceAccountName}-account`,
  ];
  const annotations = podName === "mirror" ? { "kubernetes.io/config.mirror": "1" } : {};
  const volumes = [{ name: "v", projected: { sources: [{ podCertificate: { signerName } }] } }];
  api.put("nodes", { metadata: { name: nodeName } });
  api.put("serviceaccounts", { metadata: { namespace, name: serviceAccountName, uid: serviceAccountUID } });
  api.put("pods", {
    metadata: { namespace, name: podName, uid: podUID, annotations },
    spec: { nodeName, serviceAccountName, volumes },
  });
  return {
    namespace,
    podName,
    podUID,
    nodeName,
    nodeUID: nodeName,
    serviceAccountName,
    serviceAccountUID,
    signerName,
  };
});
type Facts = Record<keyof (typeof requests)[number], string>;

async function create(
  node: string | undefined,
  { namespace, ...facts }: Facts,
  query = "?dryRun=All",
): Promise<string> {
  const body = {
    metadata: query === "" ? { name: facts.podName } : { generateName: "r" },
    spec: { ...requestSpec, ...facts },
  };
  return outcomeOf(
    await send("POST", pathIn(namespace) + query, body, node === undefined ? undefined : asNode(node)),
  );
}

test("each wrong fact in a node's request has its own error", async () => {
  for (const [change, expected] of [
    [{}, /^201$/],
    [{ nodeName: "n2" }, /^403 .*NodeName="n2", which is not the requesting node "n1"$/],
    [{ nodeUID: "x" }, /^500 .* names node UID "x"/],
    [{ podName: "x" }, /^500 while retrieving pod "shop\/x" .*: pod "x" not found$/],
    [{ podUID: "x" }, /^500 .* contains pod UID \("x"\)/],
    [{ podName: "db", podUID: "shop-db" }, /^403 .* is not running on node "n1"/],
    [{ podName: "mirror", podUID: "shop-mirror" }, /^403 .* is a mirror pod$/],
    [{ serviceAccountName: "db" }, /^403 .* contains serviceAccountName \("db"\)/],
    [{ serviceAccountUID: "x" }, /^500 .* names service account UID "x"/],
    [{ signerName: "pki.test/db" }, /^403 .* does not mount a podCertificate projected volume/],
  ] as const)
    assert.match(await create("n1", { ...requests[0]!, ...change }), expected);
  assert.match(
    outcomeOf(await send("POST", pathIn("shop"), { metadata: { name: "x" } }, asNode("n1"))),
    /^403/,
  );
});

test("a request that mixes the facts of several pods is admitted only if it describes one pod of the node", async () => {
  const anyRequest = fc.constantFrom(...requests);
  const fields = Object.keys(requests[0]!) as (keyof Facts)[];
  // A name with its own UID passes more checks than either alone.
  const pairs = (["pod", "node", "serviceAccount"] as const).map(
    (each) => [`${each}Name`, `${each}UID`] as const,
  );
  const parts = fc.array(fc.oneof(fc.constantFrom(...pairs), fc.subarray(fields, { maxLength: 1 })), {
    maxLength: 3,
  });
  const property = fc.property(anyRequest, anyRequest, parts, async (base, donor, taken) => {
    const facts = { ...base, ...Object.fromEntries(taken.flat().map((field) => [field, donor[field]])) };
    const isReal = requests
      .slice(0, -1)
      .some((each) => fields.every((field) => each[field] === facts[field]));
    for (const node of ["n1", "n2"])
      assert.equal((await create(node, facts)) === "201", isReal && facts.nodeName === node);
  });
  await fc.assert(property, { numRuns: 300 });
});

test("no read by a node returns the request of another node", async () => {
  for (const each of requests) await create(undefined, each, "");
  const term = fc.tuple(
    fc.constantFrom("spec.nodeName", "spec.podName", "metadata.name"),
    fc.constantFrom("=", "==", "!="),
    fc.constantFrom("n1", "n2", "cart", ""),
  );
  const selector = fc.array(
    term.map((parts) => `fieldSelector=${encodeURIComponent(parts.join(""))}`),
    { maxLength: 2 },
  );
  const collections = [`${root}/podcertificaterequests`, pathIn("shop"), pathIn("bank")];
  const path = fc.constantFrom(
    ...collections.flatMap((each) => [each, `${each}/cart`, `${each}/db`, `${each}/db/status`]),
  );
  const read = async (target: string): Promise<string[]> => {
    const { status, body } = await send("GET", target, undefined, asNode("n1"));
    return status === 200 ? (body.items ?? [body]).map(({ spec }: { spec: Facts }) => spec.nodeName) : [];
  };
  const property = fc.property(path, selector, fc.boolean(), async (target, terms, isJoined) => {
    const query = isJoined ? terms.join("").replaceAll(/(?!^)fieldSelector=/g, ",") : terms.join("&");
    assert.deepEqual(
      (await read(`${target}?${query}`)).filter((node) => node !== "n1"),
      [],
    );
  });
  await fc.assert(property, { numRuns: 400 });
  assert.deepEqual(await read(`${collections[0]}?fieldSelector=spec.nodeName=n1`), ["n1", "n1", "n1"]);
  assert.deepEqual(await read(`${pathIn("shop")}/cart`), ["n1"]);
  for (const query of [
    "watch=1",
    "watch=1&fieldSelector=spec.nodeName=n2",
    "watch=1&fieldSelector=metadata.name=db",
  ])
    assert.equal((await send("GET", `${pathIn("shop")}?${query}`, undefined, asNode("n1"))).status, 403);
});

test("a node cannot change, answer or delete a request, even if RBAC allows it", async () => {
  await create(undefined, { ...requests[0]!, namespace: "default" }, "");
  const path = `${pathIn("default")}/cart`;
  await grant(send, "system:node:granted", [{ verbs: ["*"], resources: ["*"] }]);
  for (const [node, expected] of [
    ["n1", /^403 .* nodes may not/],
    ["granted", /^403 .* unexpected operation/],
  ] as const)
    for (const [method, target, body] of [
      ["PATCH", path, { metadata: { labels: { a: "b" } } }],
      ["PATCH", `${path}/status`, { status: issuedStatus(Date.now()) }],
      ["DELETE", path, undefined],
      ["DELETE", pathIn("default"), undefined],
    ] as const)
      assert.match(outcomeOf(await send(method, target, body, asNode(node))), expected);
});

test("RBAC can allow a signer that the pod does not mount, for one ServiceAccount", async () => {
  const verbs = ["request-serviceaccounts-podcertificate-signer"];
  await grant(send, "system:node:n1", [{ verbs, resources: ["pki.test:csi"], resourceNames: ["cart"] }]);
  assert.equal(await create("n1", { ...requests[0]!, signerName: "pki.test/csi" }), "201");
  assert.match(await create("n1", { ...requests[3]!, signerName: "pki.test/csi" }), /^403/);
});
