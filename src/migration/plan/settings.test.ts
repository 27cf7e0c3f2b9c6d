import assert from "node:assert/strict";
import { test } from "node:test";
import { make } from "./objects.test-support.ts";
import { sortSettings } from "./settings.ts";
import type { SettingsSource } from "./settings.ts";

function sort(files: Record<string, string>, more: Partial<SettingsSource>) {
  const defaults = { distribution: "k3s", nodes: [], isSameMachine: true, environment: {} } as const;
  const { imported, problems } = sortSettings({
    ...defaults,
    files: new Map(Object.entries(files)),
    ...more,
  });
  return { imported, lost: problems.map(({ cause }) => cause.replace(/^.*?: |\.$/g, "")) };
}

const k3sFiles = {
  "/etc/rancher/k3s/config.yaml": "token: secret\ntls-san: k3s.example\ndisable-network-policy: true\n",
  "/etc/rancher/k3s/config.yaml.d/pods.yaml": "kubelet-arg+: [max-pods=250]\ntls-san+: [192.0.2.9]",
  "/etc/systemd/system/k3s.service.env": "CONTAINERD_HTTPS_PROXY='http://me:secret@proxy.example'\n",
};
const nodeArgs = [
  "server",
  "--tls-san",
  "k3s.example",
  "--kube-apiserver-arg",
  "--oidc-issuer-url=https://id.example",
];
const nodes = [make("Node old", {}, { annotations: { "k3s.io/node-args": JSON.stringify(nodeArgs) } })];

test("k3s' files and command line are imported or reported, without their values", () => {
  assert.deepEqual(sort(k3sFiles, { nodes }), {
    imported: {
      flags: { "localhost-node-ports": ["true"], "tls-sans": ["k3s.example", "192.0.2.9"] },
      kubelet: { maxPods: 250 },
    },
    lost: [
      "k3s --disable-network-policy, kube-apiserver --oidc-issuer-url",
      "/etc/systemd/system/k3s.service.env",
    ],
  });
});

test("other machines import nothing, and a proxy that Trivet has is not lost", () => {
  assert.deepEqual(
    sort(k3sFiles, { isSameMachine: false, environment: { HTTPS_PROXY: "http://proxy.example" } }),
    {
      imported: { flags: {}, kubelet: {} },
      lost: ["k3s --tls-san, k3s --disable-network-policy, kubelet --max-pods"],
    },
  );
});

test("a file that is not valid is reported", () => {
  for (const text of ["a: [", "text"])
    assert.match(
      sort({ "/etc/rancher/k3s/config.yaml": text }, {}).lost.join(),
      /^\/etc\/rancher\/k3s\/config\.yaml/,
    );
});

test("only what differs from MicroK8s' defaults counts", () => {
  const [own, shipped] = ["/var/snap/microk8s/current/args", "/snap/microk8s/current/default-args"];
  const files = {
    [`${shipped}/kubelet`]: '--fail-swap-on=false\n--eviction-hard="memory.available<100Mi"\n',
    [`${own}/kubelet`]:
      "--fail-swap-on=false\n# --v=9\n--eviction-hard=memory.available<1Gi\n--max-pods 30\n--cluster-dns=10.152.183.10\n",
    [`${own}/kube-proxy`]: "--proxy-mode=ipvs\n",
    [`${own}/containerd-env`]: "# HTTPS_PROXY=https://squid.internal:3128\n",
    [`${shipped}/certs.d/localhost__32000/hosts.toml`]: "same",
    [`${own}/certs.d/localhost:32000/hosts.toml`]: "same",
    [`${own}/certs.d/nas:5000/hosts.toml`]: "mine",
  };
  assert.deepEqual(sort(files, { distribution: "microk8s" }), {
    imported: { flags: {}, kubelet: { maxPods: 30 } },
    lost: ["kubelet --eviction-hard, kube-proxy --proxy-mode", `${own}/certs.d/nas:5000/hosts.toml`],
  });
});
