/** Tests which NetworkPolicy peers select the ingress proxy. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type AliasView, selectsProxy } from "./policy-aliases.ts";

const [namespaceLabel, nameLabel] = ["kubernetes.io/metadata.name", "app.kubernetes.io/name"];
const empty: AliasView = { namespaceLabels: () => undefined, podLabels: () => [], ingressControllers: [] };
const peer = (namespace?: string, matchLabels = {}) => ({
  namespaceSelector: namespace ? { matchLabels: { [namespaceLabel]: namespace } } : {},
  podSelector: { matchLabels },
});
const except = (key: string, value: string) => ({
  matchExpressions: [{ key, operator: "NotIn", values: [value] }],
});
const own = peer("kube-system", { [nameLabel]: "trivet-ingress" });
const nginx = peer("ingress-nginx", {
  [nameLabel]: "ingress-nginx",
  "app.kubernetes.io/component": "controller",
});
const traefik = peer("kube-system", { [nameLabel]: "traefik" });

test("the proxy is selected by its own labels and by those of the controllers that it replaces", () => {
  const byHelmLabel = { namespaceSelector: { matchLabels: { name: "ingress-nginx" } } };
  const anywhere = peer(undefined, { [nameLabel]: "traefik" });
  for (const each of [
    own,
    nginx,
    traefik,
    byHelmLabel,
    anywhere,
    peer(),
    peer("ingress"),
    peer("kube-system"),
  ])
    assert.ok(selectsProxy(each, empty), JSON.stringify(each));
});

test("other peers, generic labels and exclusions do not select the proxy", () => {
  for (const each of [
    { podSelector: {} },
    { podSelector: traefik.podSelector },
    { ipBlock: { cidr: "0.0.0.0/0" } },
    peer("monitoring"),
    peer("kube-system", { "k8s-app": "kube-dns" }),
    peer("ingress-nginx", { "app.kubernetes.io/instance": "internal" }),
    peer(undefined, { "app.kubernetes.io/component": "controller" }),
    { namespaceSelector: except(namespaceLabel, "kube-system") },
    { namespaceSelector: except(namespaceLabel, "ingress-nginx") },
    { namespaceSelector: {}, podSelector: except(nameLabel, "traefik") },
  ])
    assert.ok(!selectsProxy(each, empty), JSON.stringify(each));
});

test("an installed controller keeps its labels to itself", () => {
  const selected = (view: Partial<AliasView>) =>
    [own, nginx, traefik].filter((each) => selectsProxy(each, { ...empty, ...view }));
  const traefikIn = (namespace: string) => ({
    podLabels: (name: string) => (name === namespace ? [{ [nameLabel]: "traefik" }] : []),
  });
  assert.deepEqual(selected({ ingressControllers: ["k8s.io/ingress-nginx"] }), [own, traefik]);
  assert.deepEqual(selected(traefikIn("kube-system")), [own, nginx]);
  assert.deepEqual(selected(traefikIn("tenant")), [own, nginx, traefik]);
});
