/** Tests the policy compiler against a golden ruleset and on edge cases. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { assertGolden } from "#lib/testing/golden.test-support.ts";
import { compilePolicies } from "./compile-policies.ts";
import { labelKeysOf } from "./pod-view.ts";
import { renderChange, renderRuleset } from "#network/nftables/ruleset.ts";
import type { Namespace, NetworkPolicy, Pod } from "#network/state/objects.ts";

const node = { name: "n1", family: "IPv4", ownServiceIPs: ["10.43.0.10"] } as const;
const namespaces: Namespace[] = [
  { metadata: { uid: "1", name: "shop", labels: { team: "a" } } },
  { metadata: { uid: "1", name: "ops", labels: { team: "b" } } },
];
const web = pod("web", "shop", "10.42.1.2", "n1", { app: "web" }, [{ name: "http", containerPort: 8080 }]);
const database = pod("db", "shop", "10.42.2.2", "n2", { app: "db" }, [{ name: "sql", containerPort: 5432 }]);
const probe = pod("probe", "ops", "10.42.2.3", "n2", { app: "probe" });
const pods = [web, database, probe];

test("ingress and egress with every kind of peer and port", () => {
  const policies = [
    policy("web", {
      podSelector: { matchLabels: { app: "web" } },
      policyTypes: ["Ingress", "Egress"],
      ingress: [
        {
          from: [
            { podSelector: {} },
            {
              namespaceSelector: { matchLabels: { team: "b" } },
              podSelector: { matchLabels: { app: "probe" } },
            },
            { ipBlock: { cidr: "192.0.2.0/24", except: ["192.0.2.128/25", "192.0.2.200/32"] } },
          ],
          ports: [{ port: "http" }, { port: 9000, endPort: 9010 }, { protocol: "UDP" }],
        },
        { ports: [{ port: 443 }] },
      ],
      egress: [{ to: [{ podSelector: { matchLabels: { app: "db" } } }], ports: [{ port: "sql" }] }],
    }),
    policy("deny", { podSelector: {} }),
    policy("elsewhere", { podSelector: { matchLabels: { app: "db" } } }),
  ];
  expectGolden("policies.nft", renderRuleset(compilePolicies(policies, pods, namespaces, node)));
});

test("a new pod changes set elements, not rules", () => {
  const allow = policy("allow", { podSelector: {}, ingress: [{ from: [{ podSelector: {} }] }] });
  const before = compilePolicies([allow], pods, namespaces, node);
  const more = [...pods, pod("web-2", "shop", "10.42.3.2", "n3", { app: "web" })];
  assert.match(
    renderChange(before, compilePolicies([allow], more, namespaces, node)),
    /^add element ip trivet-policies peers\/shop\/\w+ \{ 10\.42\.3\.2 \}\n$/,
  );
});

test("a selector reads only the pods with its rarest label, however many the namespace has", () => {
  const from = [{ podSelector: { matchLabels: { tier: "all", app: "app-1" } } }];
  for (const count of [20, 200]) {
    const remote = Array.from({ length: count }, (_, index) =>
      pod(`p${index}`, "shop", `10.42.2.${index}`, "n2", { tier: "all", app: `app-${index >> 1}` }),
    );
    let reads = 0;
    const remotePods = {
      namespaces: ["shop"],
      list: (_: string, key?: string) => remote.filter((each) => !key || labelKeysOf(each).includes(key)),
      includes: () => ++reads > 0,
    };
    const allow = policy("allow", { ingress: [{ from }] });
    const compile = (listed: Pod[], extra = {}) =>
      renderRuleset(compilePolicies([allow], listed, namespaces, { ...node, aliasTargets, ...extra }));
    assert.equal(compile([web], { remotePods }), compile([web, ...remote]));
    assert.equal(reads, 2);
  }
});

test("a pod that no policy selects is not isolated", () => {
  const { collections } = compilePolicies(
    [policy("other", { podSelector: { matchLabels: { app: "x" } } })],
    pods,
    namespaces,
    node,
  );
  assert.equal(collections.get("ingress-pods")!.elements.size, 0);
});

test("host-network and finished pods are neither isolated nor peers", () => {
  const host = { ...web, spec: { ...web.spec!, hostNetwork: true } };
  const done = { ...database, status: { ...database.status, phase: "Succeeded" } };
  const allow = policy("allow", { podSelector: {}, ingress: [{ from: [{ podSelector: {} }] }] });
  const { collections } = compilePolicies([allow], [host, done, probe], namespaces, node);
  assert.equal(collections.get("ingress-pods")!.elements.size, 0);
});

test("egress is isolated only if the policy has egress rules or the Egress type", () => {
  const isolated = (spec: object) =>
    [
      ...compilePolicies([policy("p", { podSelector: {}, ...spec })], pods, namespaces, node).chains.keys(),
    ].filter((name) => name.includes("-pod/"));
  assert.deepEqual(isolated({}), ["ingress-pod/10.42.1.2"]);
  assert.deepEqual(isolated({ egress: [] }).sort(), ["egress-pod/10.42.1.2", "ingress-pod/10.42.1.2"]);
  assert.deepEqual(isolated({ policyTypes: ["Egress"] }), ["egress-pod/10.42.1.2"]);
});

test("peers and ports do not multiply", () => {
  const from = Array.from({ length: 2000 }, (_, index) => [
    { ipBlock: { cidr: `172.16.${index >> 4}.${(index & 15) * 2}/32` } },
    { podSelector: { matchLabels: { app: `a${index}` } } },
  ]).flat();
  const ports = Array.from({ length: 2000 }, (_, index) => ({ port: 2 * index + 1 }));
  const { chains } = compilePolicies(
    [policy("wide", { ingress: [{ from, ports }] })],
    pods,
    namespaces,
    node,
  );
  assert.equal(chains.get("ingress/shop/wide")!.rules.length, 2);
});

test("a policy over budget isolates its pods, and a namespace over budget affects no other", () => {
  const huge = (name: string) => policy(name, { ingress: Array.from({ length: 50_000 }, () => ({})) });
  const small = policy("a", { ingress: [{}] });
  const other = { ...small, metadata: { name: "a", namespace: "ops", uid: "2" } };
  const local = [web, pod("probe", "ops", "10.42.1.3", "n1", {})];
  const compile = (...policies: NetworkPolicy[]) => compilePolicies(policies, local, namespaces, node);
  const alone = compile(huge("x"));
  assert.deepEqual(alone.chains.get("ingress-pod/10.42.1.2")!.rules, ["drop"]);
  assert.match(alone.rejected.get("shop/x")!, /per object/);
  assert.deepEqual([...compile(huge("x"), small).rejected.keys()], ["shop/x"]);
  const many = compile(huge("x"), huge("y"), huge("z"), other);
  assert.match(many.rejected.get("shop/x")!, /per namespace/);
  assert.deepEqual(many.chains.get("ingress/ops/a")!.rules, ["accept"]);
});

const aliasTargets = {
  apiAddresses: ["192.0.2.1"],
  apiPorts: [16443],
  proxyAddresses: new Map([1, 2].map((n) => [`n${n}`, [`10.42.${n}.255`]])),
  ingressControllers: [],
};

test("the proxy is admitted by the pod's node, and translated by its own only for the admitted pods and ports", () => {
  const ingress = [{ from: [{ namespaceSelector: {} }], ports: [{ port: 80 }] }, { ports: [{ port: 81 }] }];
  const compile = (name: string, quarantine?: string) =>
    compilePolicies(
      [policy("p", { podSelector: { matchLabels: { app: "web" } }, ingress })],
      pods,
      namespaces,
      { ...node, name, aliasTargets },
      () => quarantine,
    );
  assert.equal(
    compile("n1").chains.get("ingress/shop/p")!.rules[1],
    'iifname "trivet-vxlan" ip saddr @ingress-proxies tcp dport 80 accept',
  );
  const { chains, collections } = compile("n2");
  const rules = chains.get("from-ingress-proxy")!.rules.join();
  const [, targets = ""] = /^ip daddr @(\S+) tcp dport 80 snat to 10\.42\.2\.255$/.exec(rules)!;
  assert.deepEqual([...collections.get(targets)!.elements.keys()], ["10.42.1.2"]);
  assert.deepEqual(compile("n2", "rejected").chains.get("from-ingress-proxy")!.rules, []);
});

test("only TCP port 6443 stands for the API server, and only within the rule's ipBlocks", () => {
  const apiRules = (port: object, ...to: object[]) =>
    compilePolicies([policy("p", { egress: [{ to, ports: [port] }] })], pods, namespaces, {
      ...node,
      aliasTargets,
    })
      .chains.get("egress/shop/p")!
      .rules.filter((rule) => rule.includes("@api-servers"));
  assert.deepEqual(apiRules({ port: 6443 }), ["ip daddr . tcp dport @api-servers accept"]);
  assert.deepEqual(apiRules({ port: 6443 }, { ipBlock: { cidr: "192.0.2.9/32" } }), [
    "ip daddr 192.0.2.9 ip daddr . tcp dport @api-servers accept",
  ]);
  assert.deepEqual(apiRules({ port: 6443 }, { namespaceSelector: {} }), []);
  assert.deepEqual(apiRules({ port: 6443 }, { ipBlock: { cidr: "::/0" } }), []);
  for (const port of [{ port: 443 }, { port: 6443, protocol: "UDP" }, { port: 6443, endPort: 7000 }])
    assert.deepEqual(apiRules(port), []);
});

function policy(name: string, spec: object): NetworkPolicy {
  return { metadata: { name, namespace: "shop", uid: `uid-${name}` }, spec };
}

function pod(
  name: string,
  namespace: string,
  podIP: string,
  nodeName: string,
  labels: object,
  ports: object[] = [],
): Pod {
  return {
    metadata: { name, namespace, labels },
    spec: { nodeName, containers: [{ name: "main", ports }] },
    status: { phase: "Running", podIP },
  } as Pod;
}

function expectGolden(name: string, actual: string): void {
  assertGolden(`${import.meta.dirname}/testdata/${name}`, actual);
}

test("octets with leading zeros in an ipBlock are decimal", () => {
  const metadata = { name: "web", namespace: "shop", uid: "1" };
  const ipBlock = { cidr: "010.0.0.0/8", except: ["10.011.0.0/16"] };
  const { chains } = compilePolicies(
    [{ metadata, spec: { podSelector: {}, ingress: [{ from: [{ ipBlock }] }] } }],
    [{ metadata, spec: { nodeName: "n1", containers: [] }, status: { podIP: "10.42.1.2" } }],
    [],
    { name: "n1", family: "IPv4", ownServiceIPs: [] },
  );
  assert.deepEqual(chains.get("ingress/shop/web")!.rules, [
    "ip saddr { 10.0.0.0-10.10.255.255, 10.12.0.0-10.255.255.255 } accept",
  ]);
});
