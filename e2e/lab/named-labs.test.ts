/**
 * Tests two labs on one workstation, from `lab up` through a reboot to `lab down`. The workstation is host n1 of an outer
 * lab, whose host n2 runs a registry and stands for the internet.
 */
import assert from "node:assert/strict";
import { mkdtempSync, writeFileSync } from "node:fs";
import { after, before, describe, test } from "node:test";
import { findRegistryBinary } from "#addons/registry/binary.ts";
import { createLab } from "#lab/lab.ts";
import type { Lab } from "#lab/lab.ts";
import { findExecutable } from "#lib/host/paths.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { buildDemoImage } from "#node/kubelet/images/images.ts";
import { registryCache } from "../../scripts/test-programs/registry.ts";
import { launcher, must, root, skipUnlessRoot, waitFor, waitTimeoutMs } from "../harness/harness.ts";

const registry = findRegistryBinary(registryCache);
const hasPrograms = registry && findExecutable("skopeo") && findExecutable("slirp4netns");
const [workstationAddress, registryAddress] = ["198.51.100.11", "198.51.100.12"];
const ownKubeconfig = `# mine
apiVersion: v1
kind: Config
clusters:
- name: work
  cluster:
    server: https://work.test
contexts:
- name: work
  context:
    cluster: work
current-context: work
users: []
`;

/** Like systemd-resolved, this name server listens only on loopback. */
const nameServer = `
  const packet = require("${root}/node_modules/dns-packet");
  const socket = require("node:dgram").createSocket("udp4").bind(53, "127.0.0.53");
  socket.on("message", (bytes, { port, address }) => {
    const { id, questions } = packet.decode(bytes);
    const [{ name, type }] = questions;
    const exists = name === "registry.test";
    const answers = exists && type === "A" ? [{ name, type, data: "${registryAddress}" }] : [];
    const flags = packet.RECURSION_AVAILABLE | (exists ? 0 : 3);
    socket.send(packet.encode({ type: "response", id, flags, questions, answers }), port, address);
  });`;

const workload = `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: data }
spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 16Mi } } }
---
apiVersion: v1
kind: Pod
metadata: { name: web, labels: { app: web } }
spec:
  volumes: [{ name: data, persistentVolumeClaim: { claimName: data } }]
  containers:
    - name: web
      image: registry.test:5000/web:1
      ports: [{ containerPort: 8080, hostPort: 8081 }]
      volumeMounts: [{ name: data, mountPath: /data }]
---
apiVersion: v1
kind: Service
metadata: { name: web }
spec: { type: NodePort, selector: { app: web }, ports: [{ port: 8080, nodePort: 30080 }] }`;

describe(
  "two labs on a workstation",
  { skip: skipUnlessRoot || (!hasPrograms && needs.debianPackages) },
  () => {
    let outer: Lab;
    let original: string;
    const shell = (script: string, input = "") =>
      outer.mustRun("n1", ["sh", "-ec", script], {
        input,
        env: { HOME: "/var/lib/home", PATH: `${root}:${process.env["PATH"]}` },
        timeoutMs: waitTimeoutMs,
      });
    const kubectl = "kubectl --context trivet-lab-dev";
    const curl = "curl -fsS --noproxy '*' --connect-timeout 1";
    const list = async () =>
      (JSON.parse(await shell("trivet lab list --format json")) as { labs: object[] }).labs;
    const footprint = () =>
      shell(`ip rule; ls /sys/class/net; ip netns; nft list ruleset; ss -Hltn; cat ~/.kube/config
      grep -r . /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv4/conf/*/forwarding
      find /sys/fs/cgroup /var/lib -maxdepth 2 -name 'trivet-*'; pgrep -f 'slirp4netn[s]|publisher-proces[s]' || :`);
    const waitForPorts = async () => {
      for (const port of [8080, 8081])
        await waitFor(`port ${port}`, () => shell(`${curl} 127.0.0.1:${port}`));
    };

    before(async () => {
      await must(launcher, ["--compile"]);
      outer = await createLab({
        dir: mkdtempSync("/var/tmp/trivet-named-"),
        nodes: 2,
        subnet: "198.51.100.0/24",
      });
      const config = "{ version: 0.1, storage: { inmemory: {} }, http: { addr: ':5000' } }";
      writeFileSync(outer.pathOf("n2", "/var/lib/registry.yaml"), config);
      await outer.spawn("n2", "registry", [registry!, "serve", "/var/lib/registry.yaml"]);
      await outer.spawn("n1", "dns", [process.execPath, "--input-type=commonjs", "-e", nameServer]);
      writeFileSync(outer.pathOf("n1", "/var/lib/web.tar"), await buildDemoImage());
      await shell("mkdir -p ~/.kube; cat > ~/.kube/config", ownKubeconfig);
      await shell(`echo nameserver 127.0.0.53 > /etc/resolv.conf
      mkdir -p /etc/containerd/certs.d/registry.test:5000
      echo '[host."http://registry.test:5000"]' > /etc/containerd/certs.d/registry.test:5000/hosts.toml`);
      await waitFor("the registry", () => shell(`${curl} registry.test:5000/v2/`));
      await shell(
        "skopeo --insecure-policy copy --dest-tls-verify=false docker-archive:/var/lib/web.tar docker://registry.test:5000/web:1",
      );
      original = await footprint();
      await Promise.all([
        shell("trivet lab up --nodes 1"),
        shell("trivet lab up --name dev --nodes 1 --internet --publish 8080:30080"),
      ]);
      await waitFor("the workload", () => shell(`${kubectl} apply -f -`, workload));
      await shell(
        `TRIVET_LAB=dev trivet lab publish 8081; ${kubectl} wait --for=condition=Ready pod/web --timeout=150s ||
        { ${kubectl} get events >&2; tail /var/lib/trivet-labs/dev/logs/* >&2; exit 1; }`,
      );
    });
    after(() => outer.down());

    test("each lab has its own subnet, files, cgroups and context, and the current context stays", async () => {
      assert.partialDeepStrictEqual(await list(), [
        { name: "default", state: "running", subnet: "10.66.0.0/24", context: "trivet-lab", internet: false },
        { name: "dev", state: "running", subnet: "10.66.1.0/24", context: "trivet-lab-dev", internet: true },
      ]);
      assert.equal(await shell("kubectl --context trivet-lab get pods -o name"), "");
      assert.equal(await shell("kubectl config current-context"), "work\n");
      const ofOtherLabs =
        "find /var/lib /run /sys/fs/cgroup -maxdepth 2 -regextype egrep -regex '.*/trivet-(labs|[0-9a-f]{6})'";
      assert.match(await shell(ofOtherLabs), /trivet-labs/);
      assert.equal(await shell(`trivet lab exec n1 -- ${ofOtherLabs}`), "");
    });

    test("only the lab with --internet reaches the network, and neither reaches the other", async () => {
      const fetched = await shell(
        `${kubectl} exec web -- timeout 20 wget -qO- http://registry.test:5000/v2/_catalog`,
      );
      assert.match(fetched, /"web"/);
      await waitForPorts();
      const unreachable = {
        default: [`${registryAddress}:5000`, "10.66.1.11:16443", "10.66.1.1:8080"],
        dev: ["10.66.0.11:16443", "10.66.1.2:8080"],
      };
      const attempts = Object.entries(unreachable).flatMap(([name, targets]) =>
        targets.map((target) =>
          assert.rejects(
            shell(`trivet lab exec --name ${name} n1 -- ${curl} ${target}`),
            /curl: \((7|28)\)/,
            target,
          ),
        ),
      );
      await Promise.all(attempts);
    });

    test("ports are published only on loopback, and a busy port changes nothing", async () => {
      await assert.rejects(shell(`${curl} ${workstationAddress}:8080`), /curl: \(7\)/);
      await shell("trivet lab publish 9000");
      await assert.rejects(
        shell("trivet lab publish --name dev 9000"),
        /127.0.0.1:9000: another program or lab/,
      );
      await shell("trivet lab unpublish 9000");
      assert.doesNotMatch(await shell("ss -Hltn; trivet lab list"), /:9000/);
      await waitForPorts();
    });

    test("after a reboot, one command restores a lab with its images, volumes and ports", async () => {
      await shell(`${kubectl} exec web -- sh -c 'echo kept > /data/file; sync /data/file'`);
      await outer.stop("n2");
      await outer.kill("n1", { power: true });
      await outer.start("n1");
      assert.partialDeepStrictEqual(await list(), [{ state: "stopped" }, { state: "stopped" }]);
      await shell("trivet lab start --name dev");
      assert.partialDeepStrictEqual(await list(), [{ state: "stopped" }, { state: "running" }]);
      await waitForPorts();
      assert.equal(await waitFor("the pod", () => shell(`${kubectl} exec web -- cat /data/file`)), "kept\n");
      await shell("echo nameserver 127.0.0.53 > /etc/resolv.conf");
      await waitFor("DNS", () => shell("trivet lab exec --name dev n1 -- getent hosts registry.test"));
    });

    test("lab down removes what its lab added to the workstation, and nothing else", async () => {
      await shell("trivet lab down");
      assert.equal(await shell("kubectl config get-contexts -o name"), "trivet-lab-dev\nwork\n");
      await shell(`${curl} 127.0.0.1:8080`);
      await shell("trivet lab down --name dev");
      assert.equal(await footprint(), original);
    });
  },
);
