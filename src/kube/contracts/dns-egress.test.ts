import assert from "node:assert/strict";
import { test } from "node:test";
import type { NetworkPolicy } from "#kube/kinds/types/networking-v1.d.ts";
import { mayResolveOutside } from "./dns-egress.ts";

const system = { "kubernetes.io/metadata.name": "kube-system" };
const dns = { addresses: ["10.43.0.10"], namespaceLabels: system };
const policy = (spec: object) =>
  ({
    metadata: { namespace: "shop" },
    spec: { podSelector: {}, policyTypes: ["Egress"], ...spec },
  }) as NetworkPolicy;
const dnsPort = { protocol: "UDP", port: 53 };
const inSystem = (labels: object) => ({
  namespaceSelector: { matchLabels: system },
  podSelector: { matchLabels: labels },
});

test("only a policy that selects the pod for egress restricts its names", () => {
  const other = policy({ podSelector: { matchLabels: { app: "other" } } });
  assert.ok(mayResolveOutside({ app: "web" }, [other, policy({ policyTypes: ["Ingress"] })], dns));
  assert.ok(!mayResolveOutside({ app: "other" }, [other], dns));
});

test("a rule allows outside names if both its ports and its peers include a DNS server", () => {
  const allows = (rule: object) => mayResolveOutside({}, [policy({}), policy({ egress: [rule] })], dns);
  const allowing = [
    {},
    { ports: [dnsPort] },
    { ports: [{ protocol: "UDP" }] },
    { ports: [{ protocol: "TCP", port: 1, endPort: 1024 }] },
    { to: [inSystem({ "k8s-app": "kube-dns" })], ports: [{ protocol: "UDP", port: "dns" }] },
    { to: [{ namespaceSelector: {} }] },
    { to: [{ ipBlock: { cidr: "10.43.0.10/32" } }], ports: [dnsPort] },
    { to: [{ ipBlock: { cidr: "0.0.0.0/0", except: ["10.0.0.0/8"] } }] },
  ];
  const denying = [
    { ports: [{ protocol: "TCP", port: 443 }] },
    { ports: [{ protocol: "SCTP", port: 53 }] },
    { to: [{ podSelector: {} }] },
    { to: [{ podSelector: { matchLabels: { "k8s-app": "kube-dns" } } }], ports: [dnsPort] },
    { to: [inSystem({ "k8s-app": "metrics-server" })] },
    { to: [{ namespaceSelector: { matchLabels: { team: "a" } } }], ports: [dnsPort] },
    { to: [{ ipBlock: { cidr: "192.0.2.5/32" } }] },
    { to: [{ ipBlock: { cidr: "10.0.0.0/8", except: ["10.43.0.0/16"] } }] },
    { to: [{ ipBlock: { cidr: "0.0.0.0/0" } }], ports: [{ protocol: "TCP", port: 443 }] },
  ];
  assert.deepEqual([...allowing, ...denying].filter(allows), allowing);
});
