/** Follows MicroK8s' getting-started tutorial, Ansible roles and a CI action on one host, and then resets it. */
import assert from "node:assert/strict";
import { copyFileSync, existsSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { zstdCompressSync } from "node:zlib";
import { parse } from "yaml";
import { findExecutable } from "#lib/host/paths.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { createAuthority, issueCertificate } from "#cluster/pki/certificates.ts";
import type { Lab } from "#lab/lab.ts";
import { findRegistryBinary } from "#addons/registry/binary.ts";
import { hasIngressPrograms, preinstallNginx } from "../../../scripts/test-programs/ingress.ts";
import { registryCache } from "../../../scripts/test-programs/registry.ts";
import { waitFor } from "../../harness/harness.ts";
import { startRegistry } from "../../node/pod-files/registry.ts";
import { createHosts, podWithVolume, skipUnlessHosts, webImage } from "./hosts.ts";
import type { Host } from "./hosts.ts";

const registryBinary = findRegistryBinary(registryCache);
const skip =
  skipUnlessHosts ||
  (!(hasIngressPrograms() && registryBinary && findExecutable("skopeo")) && needs.debianPackages);

describe("MicroK8s' commands on a single node", { skip }, () => {
  const stack = new AsyncDisposableStack();
  let lab: Lab;
  let host: Host;
  const proxyDir = () => lab.pathOf("n1", "/var/lib/trivet/ingress");

  before(async () => {
    const created = await createHosts(stack, 1);
    [lab, host] = [created.lab, created.hosts[0]!];
    const ca = await createAuthority("mirror", 1);
    const request = {
      commonName: "stand-in",
      hosts: [lab.machineAddress],
      usages: ["server" as const],
      validDays: 1,
    };
    const { key, certificate: cert } = await issueCertificate(ca, request, Date.now());
    const mirror = await startRegistry(
      stack,
      "me:sesame",
      { key, cert },
      lab.machineAddress,
      webImage("nginx"),
      "hub/library/nginx/",
    );
    for (const [name, text] of Object.entries({ "ca.crt": ca.certificate, "tls.crt": cert, "tls.key": key }))
      host.put(name, text);
    host.put(
      "registries.yaml",
      `mirrors:
  "*": {endpoint: ["${mirror}"], rewrite: {"^(.*)": "hub/$1"}}
configs:
  "${mirror}": {auth: {username: me, password: sesame}, tls: {ca_file: /etc/trivet/ca.crt}}`,
    );
    await host.sh(`sudo install -m 600 registries.yaml ca.crt /etc/trivet
      echo "registries-file: /etc/trivet/registries.yaml" | sudo tee /etc/trivet/config.yaml
      sudo trivet microk8s install`);
    await assert.rejects(host.sh("microk8s status"), /insufficient permissions.*usermod/);
    await host.sh("sudo usermod -a -G microk8s $USER; mkdir -p ~/.kube; chmod 0700 ~/.kube");
    preinstallNginx(proxyDir());
    copyFileSync(registryBinary!, lab.pathOf("n1", "/var/lib/local/bin/docker-registry"));
  });
  after(() => stack.disposeAsync());

  test("a member of the group follows the tutorial, with an image from a mirror in k3s' registries.yaml", async (t) => {
    await host.sh("sudo mv /etc/sudoers.d/dev /etc/dev.off");
    t.after(() => lab.mustRun("n1", ["mv", "/etc/dev.off", "/etc/sudoers.d/dev"]));
    assert.match(
      await host.sh("microk8s status --wait-ready"),
      /^microk8s is running\nhigh-availability: no\n/,
    );
    assert.match(
      await host.sh("KUBECONFIG=/dev/null microk8s kubectl get nodes,services"),
      /n1 +Ready[^]*kubernetes/,
    );
    await host.sh(`microk8s kubectl create deployment nginx --image=nginx
      microk8s kubectl rollout status deployment/nginx --timeout=180s`);
    assert.match(await host.sh("microk8s enable dns"), /Addon core\/dns is already enabled/);
    await host.sh("microk8s enable hostpath-storage; microk8s kubectl get storageclass microk8s-hostpath");
    const isServing = async () => (await host.run("grep -qx httpd /proc/[0-9]*/comm")).code === 0;
    await waitFor("the web server", isServing);
    await host.sh("microk8s stop");
    assert.equal(await isServing(), false);
    assert.equal(
      await host.sh("microk8s status --wait-ready"),
      "microk8s is not running, try microk8s start",
    );
    await host.sh("microk8s start");
    await waitFor("the web server to return", isServing);
  });

  test("the trivet group has access only while it is enabled, and only its members do", async (t) => {
    const root = (script: string) =>
      lab.mustRun("n1", ["env", "-i", "PATH=/usr/local/bin:/usr/sbin:/usr/bin", "sh", "-ec", script]);
    const as = (user: string, script: string) => root(`cd /; runuser -u ${user} -- sh -ec '${script}'`);
    const assertDenied = async (user: string, advice: RegExp) => {
      for (const command of ["status", "config", "kubectl get nodes"])
        await assert.rejects(as(user, `trivet ${command}`), advice);
      await assert.rejects(as(user, "sudo -n /etc/trivet-group config"), /password is required/);
    };
    t.after(() => root("trivet group disable"));
    // Another group of this name must not gain access when an existing node is started or reconfigured.
    await root(
      `groupadd -f trivet; useradd -md /var/lib/ann -G trivet ann; useradd -md /var/lib/bob bob; trivet up`,
    );
    await assertDenied("ann", /run "sudo trivet group enable" and log in again/);

    assert.match(await root("trivet group enable"), /root access.*The members are ann\./);
    await assertDenied("bob", /run "sudo usermod -aG trivet \$USER" and log in again/);
    assert.match(
      await as("ann", "trivet status; trivet kubectl get nodes; trivet helm list"),
      /is ready[^]*n1 +Ready/,
    );
    await as("ann", "trivet enable metrics; trivet disable metrics");
    assert.match(
      await as("ann", "trivet images export - trivet.local/demo:0.1 | trivet images import --name mine:1 -"),
      /imported \S*mine:1/,
    );
    assert.equal(await root("stat -c %U:%a /var/lib/ann/.kube/trivet-group.config"), "ann:600\n");
    await assert.rejects(as("ann", "trivet reset --yes"), /needs root/);

    await as("ann", "cd; trivet config > .kube/config");
    assert.doesNotMatch(await root("cat /var/lib/ann/.kube/*config"), /client-key/);
    const listNodes = (file: string) => as("ann", `cd; kubectl --kubeconfig ${file} get nodes`);
    await as("ann", "cd; cp .kube/config before-renewal");
    await root("trivet certs --renew");
    await assert.rejects(listNodes("before-renewal"), /logged in/);
    assert.match(await listNodes(".kube/config"), /n1 +Ready/);
    await as("ann", `cd; sed -E "/token:/s/[0-9a-f]{8}$/00000000/" .kube/config > altered`);
    await assert.rejects(listNodes("altered"), /logged in/);
    await root("gpasswd --delete ann trivet");
    await assert.rejects(listNodes(".kube/config"), /logged in/);
    await root("usermod -g trivet ann");
    assert.match(await listNodes(".kube/config"), /n1 +Ready/);
    await root("trivet group disable");
    await assert.rejects(listNodes(".kube/config"), /logged in/);
  });

  test("a role reconciles add-ons with the YAML status, and an action waits for their workloads", async () => {
    const subnet = host.address.replace(/\d+$/, "");
    const wanted: Record<string, string> = {
      dashboard: "",
      "host-access": "",
      "hostpath-storage": "",
      "metrics-server": "",
      rbac: "",
      helm3: "",
      ingress: ":default-ssl-certificate=default/site",
      metallb: `:${subnet}200-${subnet}201`,
      registry: ":size=20Gi",
    };
    async function missing(): Promise<string[]> {
      const { addons } = parse(await host.sh("sudo microk8s.status --format yaml")) as {
        addons: { name: string; status: string }[];
      };
      return addons.flatMap(({ name, status }) => (status === "disabled" && name in wanted ? name : []));
    }
    const waitForRegistry =
      "sudo microk8s kubectl wait --for=jsonpath='{.status.phase}'=Bound pvc/registry-claim -n container-registry --timeout=15m";
    await assert.rejects(host.sh(waitForRegistry), /NotFound/);
    await host.sh("microk8s kubectl create secret tls site --cert tls.crt --key tls.key");
    for (const name of await missing()) await host.sh(`sudo microk8s.enable ${name}${wanted[name]}`);
    assert.deepEqual(await missing(), []);
    await host.sh(`sudo microk8s.disable helm
      ${waitForRegistry}
      sudo microk8s kubectl rollout status deployment/hostpath-provisioner -n kube-system --timeout=15m
      sudo microk8s kubectl config view --raw > ~/.kube/config
      kubectl get ingressclass public
      sudo microk8s config -l > ~/.kube/config
      grep 127.0.0.1:16443 ~/.kube/config
      sudo microk8s refresh-certs
      kubectl --context microk8s get nodes
      microk8s.helm3 list`);
    await waitFor("the default certificate", async () =>
      /subject: CN=stand-in/.test((await host.run(`curl -kv https://${host.address}`)).stderr),
    );
  });

  test("a script pushes to localhost:32000 without a login, and patches CoreDNS", async () => {
    host.put("pushed.tar", await webImage("pushed:1"));
    await host.sh(`skopeo copy --dest-tls-verify=false docker-archive:pushed.tar docker://localhost:32000/tls
      microk8s ctr image import pushed.tar
      microk8s ctr image push --plain-http localhost:32000/plain:1 docker.io/library/pushed:1
      microk8s kubectl run pushed --image localhost:32000/tls
      microk8s kubectl wait --for=condition=Ready pod/pushed --timeout=180s
      microk8s kubectl delete pod pushed --now
      sudo trivet images remove localhost:32000/tls pushed:1`);
    assert.match(await host.sh("curl -f localhost:32000/v2/_catalog"), /\["plain","tls"\]/);
    await assert.rejects(host.sh(`curl -fk https://${host.address}:32000/v2/`), /401/);
    assert.match(
      await host.sh(`microk8s enable community
        microk8s kubectl wait -n kube-system --for=condition=Ready pod -l k8s-app=kube-dns
        microk8s kubectl patch -n kube-system deployment coredns -p '{"spec": {"replicas": 2}}' 2>&1`),
      /no pods to wait for\nwarning: nothing was changed/,
    );
  });

  test("roles enable several add-ons at once, and a link replaces snap alias", async () => {
    await host.sh("microk8s enable ingress");
    await waitFor("the proxy to start", () => existsSync(join(proxyDir(), "nginx.conf")));
    await host.sh("microk8s disable registry ingress storage");
    // Disabling deletes the node's copy of nginx, and a test host cannot download it again.
    await waitFor("the removal of the proxy", () => !existsSync(proxyDir()));
    preinstallNginx(proxyDir());
    await host.sh(`sudo microk8s status --wait-ready
      sudo microk8s enable dns registry ingress
      microk8s enable registry dns storage metallb
      microk8s kubectl get ingressclass/public storageclass/microk8s-hostpath
      mkdir aliases
      ln -s /usr/local/bin/microk8s.helm3 aliases/helm
      PATH=~/aliases:$PATH KUBECONFIG=/dev/null helm list`);
  });

  test("trivet itself accepts MicroK8s' forms", async () => {
    const upstream = "sudo trivet kubectl get configmap kube-dns -n kube-system -o jsonpath={.data}";
    await host.sh(`sudo trivet enable core/dns:${lab.machineAddress} rbac ha-cluster metrics-server`);
    await assert.rejects(host.sh(`sudo trivet enable dns:${host.address} rook-ceph`), /--repo https:/);
    await assert.rejects(host.sh("sudo trivet disable dns misspelt"), /unknown add-on/);
    assert.ok((await host.sh(upstream)).includes(`"${lab.machineAddress}\\"`));
    assert.equal(await host.sh("sudo trivet status -w -t 60 -a metrics-server"), "enabled");
    await host.sh("sudo trivet disable dns metrics-server ha-cluster");
    assert.equal(await host.sh(`${upstream}; sudo trivet status --addon metrics`), "disabled");
    assert.match(
      await host.sh("microk8s refresh-certs -c"),
      /^The CA certificate will expire in \d+ days\.$/m,
    );
    await assert.rejects(host.sh("microk8s refresh-certs -e ca.crt"), /trivet rotate-keys/);
    await assert.rejects(host.sh(`sudo trivet remove-node ${host.address}:19001`), /"n1" is this node/);
  });

  test("a custom add-on takes precedence over MicroK8s' add-on of its name", async () => {
    host.put("cert-manager.yaml", "kind: ConfigMap\napiVersion: v1\nmetadata: {name: custom}");
    assert.match(
      await host.sh("sudo trivet enable ./cert-manager.yaml; sudo microk8s enable cert-manager"),
      /already enabled$/,
    );
    await assert.rejects(
      host.sh("sudo trivet disable cert-manager; sudo trivet kubectl get configmap custom"),
      /NotFound/,
    );
  });

  test("images travel through pipes", async () => {
    host.put("app.tar.zst", zstdCompressSync(await webImage("app:1")));
    assert.equal(
      await host.sh("cat app.tar.zst | microk8s images import"),
      "imported docker.io/library/app:1",
    );
    const names = await host.sh(`microk8s images export-local > all.tar
      sudo trivet images remove app:1 >&2
      microk8s ctr image import - < all.tar >&2
      sudo trivet ctr -n k8s.io images ls -q`);
    assert.match(names, /^docker.io\/library\/app:1$/m);
    await assert.rejects(host.sh("true | sudo trivet images import -"), /standard input is empty/);
  });

  test("dbctl restores into the running cluster, and keeps newer objects", async () => {
    await host.sh("microk8s kubectl create namespace shop; microk8s kubectl create configmap old -n shop");
    assert.equal(await host.sh("microk8s dbctl backup -o state"), "The backup is: state.tar.gz");
    await host.sh(`microk8s kubectl delete namespace shop
      microk8s kubectl create configmap new
      microk8s dbctl restore state.tar.gz
      microk8s kubectl get configmap old -n shop
      microk8s kubectl get configmap new`);
  });

  test("reset empties the cluster, and deletes volumes only on request", async () => {
    await host.sh(`microk8s enable hostpath-storage
      ${podWithVolume("kept")}
      microk8s config > ~/.kube/config
      kubectl create namespace doomed
      kubectl create clusterrole mine --verb get --resource pods
      microk8s reset
      kubectl get clusterrole mine`);
    assert.equal(
      await host.sh("kubectl get all,pvc,ingress -A -o name"),
      "service/kubernetes\nservice/kube-dns",
    );
    assert.doesNotMatch(await host.sh("kubectl get namespaces"), /doomed/);
    assert.match(await host.sh("microk8s status --format short"), /^core\/ingress: disabled$/m);
    await host.sh(`${podWithVolume("destroyed")}\nmicrok8s reset --destroy-storage`);
    await waitFor(
      "the volume's deletion",
      async () => !(await host.sh("kubectl get pv")).includes("destroyed"),
    );
    assert.match(await host.sh("sudo trivet volumes"), /default\/kept +20Mi +ok/);
  });

  test("a real microk8s is neither hidden, replaced nor removed", async () => {
    host.put("real", "#!/bin/sh\necho real\n");
    await host.sh("install -D real bin/microk8s");
    assert.equal(await host.sh("PATH=$PATH:~/bin microk8s status"), "real");
    await host.sh("sudo install real /usr/local/bin/microk8s");
    await assert.rejects(host.sh("sudo trivet microk8s install"), /MicroK8s is installed/);
    assert.match(await host.sh("trivet microk8s status"), /^microk8s is running/);
    await host.sh("sudo trivet microk8s uninstall");
    assert.equal(
      await host.sh("sudo find /usr/local /etc/sudoers.d /var/snap -name '*microk8s*'; microk8s"),
      "/usr/local/bin/microk8s\nreal",
    );
  });
});
