/**
 * Builds a cluster from /etc/trivet/config.yaml and pre-shared tokens on empty lab hosts, and tests how `trivet up`
 * applies changes to the files.
 */
import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { after, before, describe, test } from "node:test";
import { addonNames } from "#kube/contracts/addons.ts";
import { configMaps, nodes, pods } from "#kube/kinds/resources.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { taintText } from "#kube/contracts/node-identity.ts";
import { readPolicy } from "#ops/backup/policy-client.ts";
import { createAuthority, issueCertificate } from "#cluster/pki/certificates.ts";
import type { Lab } from "#lab/lab.ts";
import { createLab } from "#lab/lab.ts";
import { hasKubectl, Kubectl, launcher, must, skipUnlessRoot, waitFor } from "../harness/harness.ts";
import { TestLab } from "../harness/lab.ts";
import { startRegistry } from "../node/pod-files/registry.ts";

const skip = skipUnlessRoot || (hasKubectl ? false : needs.debianPackages);

describe("a cluster configured by files", { skip }, () => {
  const stack = new AsyncDisposableStack();
  let lab: Lab;
  let kubectl: Kubectl;
  const options = { env: { HOME: "/var/lib" }, timeoutMs: 300_000 };
  const trivet = (host: string, ...args: string[]) => lab.mustRun(host, [launcher, ...args], options);
  const put = (host: string, name: string, text: string) =>
    writeFileSync(lab.pathOf(host, `/etc/trivet/${name}`), text, { mode: 0o600 });
  const read = (host: string, path: string) => readFileSync(lab.pathOf(host, path), "utf8");
  const edit = (host: string, from: string | RegExp, to: string) =>
    put(host, "config.yaml", read(host, "/etc/trivet/config.yaml").replace(from, to));
  const processOf = (host: string) => read(host, "/var/lib/trivet/trivet.pid");
  const configMap = async (name: string) =>
    (await kubectl.api.get(configMaps, `kube-system/${name}`)).data ?? {};
  const backups = { keep: { last: 3 }, destination: { path: "/var/lib/backups" } };
  const backupPolicy = async () => (await readPolicy(lab.pathOf("n1", "/var/lib/trivet"))).policy;
  const servesTlsName = async (name: string) =>
    (await kubectl.run(["--tls-server-name", name, "get", "--raw", "/livez"])).code === 0;

  async function labelsAndTaints(name: string): Promise<string[]> {
    const { metadata, spec } = await kubectl.api.get(nodes, name);
    const all = [
      ...Object.entries(metadata?.labels ?? {}).map((each) => each.join("=")),
      ...(spec?.taints ?? []).map(taintText),
    ];
    return all.filter((each) => !/^(beta\.|node\.)?kubernetes\.io\//.test(each)).sort();
  }

  before(async () => {
    await TestLab.down();
    stack.defer(() => TestLab.down());
    lab = await createLab({ nodes: 3 });
    kubectl = new Kubectl(lab.pathOf("n1", "/var/lib/trivet/kubeconfig"));
    for (const [name, host] of [
      ["token", "n2"],
      ["worker-token", "n3"],
    ] as const) {
      const token = await must(launcher, ["token", "generate"]);
      for (const each of ["n1", host]) put(each, name, token);
    }
    const join = `join: [${lab.host("n1").address}]\n`;
    put(
      "n1",
      "config.yaml",
      `token-file: token
worker-token-file: worker-token
backup-schedule: 6h
backup-keep: 3
backup-to: /var/lib/backups
undo-history: 30d
volume-trash: 3d
priority-and-fairness: off
tls-sans: [old.test]
pod-failover: 45s
addons: {dashboard: true, metrics: true, rebalance: false}
`,
    );
    put("n2", "config.yaml", `${join}token-file: token\npod-failover: off\n`);
    put(
      "n3",
      "config.yaml",
      `${join}token-file: worker-token
role: worker
labels: {node-role.kubernetes.io/gpu: "", model: a100}
taints: [gpu=a100:NoSchedule]
`,
    );
  });
  after(() => stack.disposeAsync());

  test("forms even if the joining nodes start before the first node", async () => {
    const joining = Promise.allSettled(
      ["n2", "n3"].map((host) => lab.run(host, ["sh", "-c", '"$0" up >/var/log/up 2>&1', launcher], options)),
    );
    await waitFor("both to wait", () =>
      ["n2", "n3"].every((host) => read(host, "/var/log/up").includes("retrying for up to")),
    );
    await assert.rejects(trivet("n2", "up"), /another "trivet up" or "trivet join" is running/);
    await trivet("n1", "up");
    await joining;
    for (const host of ["n2", "n3"]) assert.match(read(host, "/var/log/up"), /has joined the cluster/);
    assert.deepEqual(await labelsAndTaints("n2"), ["node-role.kubernetes.io/control-plane="]);
    assert.deepEqual(await labelsAndTaints("n3"), [
      "gpu=a100:NoSchedule",
      "model=a100",
      "node-role.kubernetes.io/gpu=",
    ]);
    assert.partialDeepStrictEqual(await configMap("trivet-settings"), {
      "pod-failover": "45s",
      "undo-history": "30d",
      "volume-trash": "3d",
      "priority-and-fairness": "off",
    });
    assert.partialDeepStrictEqual(await backupPolicy(), { schedule: "6h", ...backups });
    const { enabled, disabled } = JSON.parse(await trivet("n1", "status", "--format", "json")).addons;
    assert.deepEqual(enabled, [
      "dashboard",
      "eviction",
      "image-collection",
      "image-sharing",
      "loadbalancer",
      "metrics",
      "storage",
    ]);
    assert.deepEqual(new Set([...enabled, ...disabled]), new Set(addonNames));
    assert.ok(await servesTlsName("old.test"));
  });

  test("a worker's labels and taints follow its file without a restart, and manually added taints stay", async () => {
    const process = processOf("n3");
    await kubectl.ok(["taint", "node", "n3", "repair:NoSchedule"]);
    edit("n3", /labels.*/s, "labels: {model: h100}\ntaints: [spot:PreferNoSchedule]\n");
    const changes = `Changes (/etc/trivet/config.yaml):
  ~ labels: model=a100 -> model=h100
  - labels: node-role.kubernetes.io/gpu=
  + taints: spot:PreferNoSchedule
  - taints: gpu=a100:NoSchedule
`;
    assert.equal(await trivet("n3", "up", "--dry-run"), `${changes}dry run: no restart is needed\n`);
    assert.equal(await trivet("n3", "up"), changes);
    assert.deepEqual(await labelsAndTaints("n3"), [
      "model=h100",
      "repair:NoSchedule",
      "spot:PreferNoSchedule",
    ]);
    assert.equal(processOf("n3"), process);
  });

  test("history names the author of a write that another node has served", async () => {
    await kubectl.ok("create secret generic signed --as=jane --as-group=system:masters".split(" "));
    assert.match(await trivet("n2", "history", "secret", "signed"), /kubectl-create +by \S+ as jane\n/);
  });

  test("cluster settings follow the file, and values set by commands stay", async () => {
    const process = processOf("n1");
    edit("n1", /backup-.*/g, "");
    await Promise.all([trivet("n1", "disable", "metrics"), trivet("n2", "token", "revoke", "worker")]);
    edit("n1", /tls-sans.*dashboard: true, /s, "tls-sans: ['*.new.test']\nvoters: 5\naddons: {");
    await trivet("n1", "up");
    assert.deepEqual(Object.keys(await configMap("trivet-addons")), [
      "eviction",
      "image-collection",
      "image-sharing",
      "loadbalancer",
      "storage",
    ]);
    assert.equal((await configMap("trivet-settings"))["pod-failover"], undefined);
    assert.partialDeepStrictEqual(await backupPolicy(), { schedule: "off", ...backups });
    assert.match(await trivet("n1", "settings", "get", "voters"), /^5$/m);
    assert.deepEqual([await servesTlsName("old.test"), await servesTlsName("api.new.test")], [false, true]);
    assert.equal(processOf("n1"), process);
  });

  test("a custom add-on follows its manifests, and is removed with its entry", async () => {
    edit("n1", /$/, "custom-addons: {site: site.yaml}\n");
    for (const colour of ["red", "blue"]) {
      const metadata = { name: "site", namespace: "kube-system" };
      put(
        "n1",
        "site.yaml",
        JSON.stringify({ apiVersion: "v1", kind: "ConfigMap", metadata, data: { colour } }),
      );
      await trivet("n1", "up");
      assert.deepEqual(await configMap("site"), { colour });
    }
    edit("n1", /custom-addons.*/, "");
    await trivet("n1", "up");
    await assert.rejects(configMap("site"), { reason: "NotFound" });
  });

  test("a revoked token is rejected, and a custom data directory ignores /etc/trivet/config.yaml", async () => {
    const other = ["--data-dir", "/var/lib/other", "--no-start"];
    assert.match(
      await trivet(
        "n3",
        "up",
        "--dry-run",
        ...other,
        "--api-port=26443",
        "--peer-port=29001",
        "--agent-port=20250",
      ),
      /^Settings:\n(  \+ \w+-port: \d+\n){3}dry run: .*control-plane node n3 of a new cluster/,
    );
    const worker = [
      "--worker",
      "--name",
      "n4",
      "--agent-port",
      "20250",
      "--token-file",
      "/etc/trivet/worker-token",
    ];
    await assert.rejects(trivet("n3", "join", lab.host("n1").address, ...worker, ...other), /has revoked it/);
    assert.equal(existsSync(lab.pathOf("n3", "/var/lib/other")), false);
  });

  test("images are pulled from a mirror with a private CA and credentials, and the pod survives a change that restarts the node", async () => {
    const ca = await createAuthority("mirror", 1);
    const hosts = [lab.machineAddress];
    const { key, certificate } = await issueCertificate(
      ca,
      { commonName: "m", hosts, usages: ["server"], validDays: 1 },
      Date.now(),
    );
    const mirror = await startRegistry(stack, "me:sesame", { key, cert: certificate }, lab.machineAddress);
    put("n2", "ca.crt", ca.certificate);
    put("n2", "password", "sesame\n");
    edit(
      "n2",
      /$/,
      `registries:
  registry.test: {mirrors: ["https://${mirror}"]}
  ${mirror}: {ca-file: ca.crt, username: me, password-file: password}
`,
    );
    await trivet("n2", "up");
    const containers = [
      { name: "mirrored", image: "registry.test/a:1" },
      { name: "direct", image: `${mirror}/b:1` },
    ];
    await kubectl.api.apply({
      apiVersion: "v1",
      kind: "Pod",
      metadata: { name: "pulled" },
      spec: { nodeName: "n2", containers },
    });
    await kubectl.api.waitForReadyPod("pulled");
    const ids = async () =>
      (await kubectl.api.get(pods, "pulled")).status?.containerStatuses?.map((each) => each.containerID);
    const running = await ids();

    edit("n2", /^/, "name: other\netcd-api: true\n");
    await assert.rejects(trivet("n2", "up"), /config\.yaml:1: name cannot be changed/);
    await assert.rejects(
      lab.mustRun("n2", ["env", "TRIVET_NAME=n2", "TRIVET_ETCD_API=10250", launcher, "up"], options),
      /port 10250 is in use/,
    );
    edit("n2", "name: other", "taints: [late:NoSchedule]\ntls-sans: [late.test]");
    assert.match(await trivet("n2", "up"), /\+ etcd-api: 12379/);
    await assert.rejects(trivet("n2", "up", "--etcd-api", "10250"), /port 10250 is in use/);
    assert.match(await trivet("n2", "up", "--etcd-api"), /Trivet is up/);
    // A mistyped address leaves the node running.
    await assert.rejects(trivet("n2", "restart", "--address", "10.0.0"), /--address takes an IPv4 address/);
    assert.match(JSON.parse(await trivet("n2", "status", "--format", "json")).etcdApi, /:12379$/);
    assert.ok((await labelsAndTaints("n2")).includes("late:NoSchedule"));
    assert.deepEqual(await ids(), running);
  });
});
