/**
 * Tests a fresh single node as a new user would: `trivet up`, then real kubectl without special flags. The node uses a
 * separate data directory and is removed at the end.
 */
import { after, before, describe, test } from "node:test";
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { needs } from "#lib/testing/needs.test-support.ts";
import { findDaemon, findShims, isAlive } from "#node/kubelet/containerd/processes.ts";
import { demoImage } from "#ops/setup/demo.ts";
import {
  hasKubectl,
  hasPythonClient,
  Kubectl,
  kubectlPath,
  launcher,
  must,
  python,
  root,
  run,
  skipUnlessCurrentKubectl,
  skipUnlessRoot,
  waitFor,
} from "../harness/harness.ts";
import { checkHardening } from "./hardening.ts";
import { checkOtherUser } from "./other-user.ts";
import { checkStandardContainerd } from "./standard-containerd.ts";
import { checkMonitoring } from "../harness/monitoring.ts";
import { checkSingleSignOn } from "../api/oidc/single-sign-on.ts";
import { checkJavaScriptStreams } from "../clients/javascript-streams.ts";

const skip = skipUnlessRoot || (hasKubectl ? false : needs.debianPackages);
const needsCurrentKubectl = { skip: skipUnlessCurrentKubectl };
const dataDir = "/var/lib/trivet-e2e";
const home = mkdtempSync("/tmp/trivet-e2e-home-");
const environment = { TRIVET_DATA_DIR: dataDir, HOME: home, SUDO_USER: "root" };

async function trivet(...args: string[]): Promise<{ code: number; stdout: string; stderr: string }> {
  return run(launcher, args, { env: environment, timeoutMs: 300_000 });
}

function pod(name: string, spec: Record<string, unknown>, container: Record<string, unknown> = {}): unknown {
  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name, namespace: "default", labels: { test: name } },
    spec: {
      terminationGracePeriodSeconds: 1,
      ...spec,
      containers: [{ name: "main", image: demoImage, command: ["sh", "-c", "sleep 3600"], ...container }],
    },
  };
}

describe("one node", { skip }, () => {
  const kubectl = new Kubectl(join(dataDir, "kubeconfig"));

  before(async () => {
    await trivet("reset", "--yes");
    const up = await trivet("up");
    assert.equal(up.code, 0, up.stderr);
    assert.match(up.stderr, /keys and identity .* created/);
    assert.match(up.stderr, /Ready/);
    assert.match(up.stdout, /Next steps:/);
  });
  after(async () => {
    const reset = await trivet("reset", "--yes");
    rmSync(home, { recursive: true, force: true });
    assert.equal(reset.code, 0, reset.stderr);
    assert.ok(!existsSync(dataDir));
  });

  test("a second up reports that there is nothing to do", async () => {
    const again = await trivet("up");
    assert.equal(again.code, 0, again.stderr);
    assert.match(again.stderr, /already up and Ready: nothing to do/);
  });

  test("the node is hardened by default", needsCurrentKubectl, (t) => checkHardening(t, dataDir));

  test("kubectl finds the cluster without flags", needsCurrentKubectl, async () => {
    const output = await must(kubectlPath(), ["get", "nodes", "-o", "wide"], { env: { HOME: home } });
    assert.match(output, /Ready .*v1\.37\.\d+\+trivet.*containerd:\/\//);
    assert.match(await kubectl.ok(["version"]), /Server Version: v1\.37\.\d+\+trivet/);
    assert.match(await kubectl.ok(["cluster-info"]), /control plane.* is running at https:/);
    assert.match(await kubectl.ok(["api-resources"]), /deployments +deploy +apps\/v1 +true +Deployment/);
    assert.match(await kubectl.ok(["explain", "pod.spec.containers"]), /FIELD: containers <\[\]Container>/);
    assert.equal((await kubectl.ok(["auth", "can-i", "delete", "nodes"])).trim(), "yes");
    const cannot = await kubectl.run([
      "auth",
      "can-i",
      "get",
      "pods",
      "--as=system:serviceaccount:default:default",
    ]);
    assert.equal(cannot.stdout.trim(), "no");
  });

  test("a Deployment's lifecycle", needsCurrentKubectl, async () => {
    await kubectl.ok(["create", "deployment", "life", `--image=${demoImage}`, "--replicas=2", "--port=8080"]);
    await kubectl.ok(["rollout", "status", "deployment/life", "--timeout=180s"]);
    assert.match(await kubectl.ok(["get", "pods", "-A"]), /default +life-[a-z0-9]+-[a-z0-9]+ +1\/1 +Running/);
    await kubectl.ok(["scale", "deployment/life", "--replicas=3"]);
    await kubectl.ok([
      "wait",
      "--for=jsonpath={.status.readyReplicas}=3",
      "deployment/life",
      "--timeout=180s",
    ]);
    await kubectl.ok(["rollout", "restart", "deployment/life"]);
    await kubectl.ok(["rollout", "status", "deployment/life", "--timeout=180s"]);
    await kubectl.ok(["set", "env", "deployment/life", "COLOUR=blue"]);
    await kubectl.ok(["rollout", "status", "deployment/life", "--timeout=180s"]);
    assert.match(await kubectl.ok(["rollout", "history", "deployment/life"]), /REVISION[^]*1 [^]*2 [^]*3 /);
    await kubectl.ok(["rollout", "undo", "deployment/life"]);
    await kubectl.ok(["rollout", "status", "deployment/life", "--timeout=180s"]);
    assert.doesNotMatch(await kubectl.ok(["get", "deployment", "life", "-o", "yaml"]), /COLOUR/);
    await kubectl.ok(["set", "image", "deployment/life", "demo=trivet.local/absent:1"]);
    await waitFor("the missing image is reported", async () =>
      /ErrImagePull|ImagePullBackOff/.test(await kubectl.ok(["get", "pods", "-l", "app=life"])),
    );
    await kubectl.ok(["rollout", "undo", "deployment/life"]);
    await kubectl.ok(["rollout", "status", "deployment/life", "--timeout=180s"]);
    await kubectl.ok(["label", "deployment/life", "tier=front"]);
    await kubectl.ok(["annotate", "deployment/life", "note=hello"]);
    await must(kubectlPath(), ["edit", "deployment/life"], {
      env: {
        KUBECONFIG: kubectl.kubeconfig,
        EDITOR: "sed -i s/hello/goodbye/",
        KUBE_EDITOR: "sed -i s/hello/goodbye/",
      },
    });
    assert.match(await kubectl.ok(["describe", "deployment", "life"]), /goodbye[^]*ScalingReplicaSet/);
    await kubectl.ok(["delete", "deployment", "life"]);
    await kubectl.ok(["wait", "--for=delete", "pod", "-l", "app=life", "--timeout=180s"]);
    assert.match(await kubectl.ok(["get", "events"]), /Created[^]*Started|Started[^]*Created/);
    const described = await kubectl.ok(["describe", "nodes"]);
    for (const reason of ["Starting ", "NodeReady ", "RegisteredNode "])
      assert.ok(described.includes(reason), `${reason}is among the node's events: ${described}`);
    assert.match(await kubectl.ok(["get", "events", "-n", "kube-system"]), /LeaderElection.* became leader/);
  });

  test("apply creates and changes; diff shows; output formats", async () => {
    const configMap = {
      apiVersion: "v1",
      kind: "ConfigMap",
      metadata: { name: "applied", namespace: "default" },
      data: { a: "1" },
    };
    assert.match(await kubectl.apply(configMap), /created/);
    const changed = { ...configMap, data: { a: "2", b: "3" } };
    const diff = await kubectl.run(["diff", "-f", "-"], JSON.stringify(changed));
    assert.equal(diff.code, 1);
    assert.match(diff.stdout, /^-\s+a: "1"$/m);
    assert.match(await kubectl.apply(changed), /configured/);
    assert.match(await kubectl.apply(changed), /unchanged/);
    assert.match(
      await kubectl.ok(["apply", "--server-side", "--force-conflicts", "-f", "-"], JSON.stringify(changed)),
      /serverside-applied/,
    );
    assert.equal(await kubectl.ok(["get", "cm", "applied", "-o", "jsonpath={.data.b}"]), "3");
    assert.match(
      await kubectl.ok(["get", "cm", "applied", "-o", "custom-columns=N:.metadata.name,A:.data.a"]),
      /applied +2/,
    );
    assert.match(await kubectl.ok(["get", "cm", "applied", "-o", "yaml"]), /^data:\n {2}a: "2"$/m);
    await kubectl.ok(["delete", "cm", "applied"]);
  });

  test("invalid input is rejected with upstream's errors", needsCurrentKubectl, async () => {
    const yaml = await kubectl.run(["apply", "-f", "-"], "a: [b\n");
    assert.notEqual(yaml.code, 0);
    const invalid = await kubectl.run(["create", "-f", "-"], JSON.stringify(pod("Bad_Name", {})));
    assert.match(invalid.stderr, /The Pod "Bad_Name" is invalid: metadata\.name: Invalid value: "Bad_Name"/);
    const unknown = JSON.stringify({ apiVersion: "v1", kind: "ConfigMap", metadata: { name: "u" }, dta: {} });
    assert.match(
      (await kubectl.run(["create", "-f", "-"], unknown)).stderr,
      /strict decoding error: unknown field "dta"/,
    );
    const warned = await kubectl.run(["create", "--validate=warn", "-f", "-"], unknown);
    assert.equal(warned.code, 0);
    assert.match(warned.stderr, /Warning: unknown field "dta"/);
    await kubectl.ok(["delete", "cm", "u"]);
  });

  test("configuration, volumes, resources and environment reach the container", async () => {
    await kubectl.ok([
      "create",
      "configmap",
      "settings",
      "--from-literal=COLOUR=red",
      "--from-literal=file.txt=text",
    ]);
    await kubectl.ok(["create", "secret", "generic", "keys", "--from-literal=PASSWORD=s3cret"]);
    await kubectl.apply(
      pod(
        "volumes",
        {
          volumes: [
            { name: "settings", configMap: { name: "settings" } },
            { name: "keys", secret: { secretName: "keys" } },
            { name: "scratch", emptyDir: {} },
            { name: "host", hostPath: { path: home } },
          ],
        },
        {
          env: [
            { name: "COLOUR", valueFrom: { configMapKeyRef: { name: "settings", key: "COLOUR" } } },
            { name: "POD", valueFrom: { fieldRef: { fieldPath: "metadata.name" } } },
            { name: "GREETING", value: "I am $(POD)" },
          ],
          envFrom: [{ secretRef: { name: "keys" } }],
          resources: { requests: { cpu: "50m", memory: "16Mi" }, limits: { cpu: "200m", memory: "64Mi" } },
          volumeMounts: [
            { name: "settings", mountPath: "/settings" },
            { name: "keys", mountPath: "/keys", readOnly: true },
            { name: "scratch", mountPath: "/scratch" },
            { name: "host", mountPath: "/host" },
          ],
        },
      ),
    );
    await kubectl.ok(["wait", "--for=condition=Ready", "pod/volumes", "--timeout=180s"]);
    const script =
      'echo "$COLOUR|$GREETING|$PASSWORD|$(cat /settings/file.txt)|$(cat /keys/PASSWORD)"; touch /scratch/a /host/from-pod; id -u';
    assert.match(
      await kubectl.ok(["exec", "volumes", "--", "sh", "-c", script]),
      /^red\|I am volumes\|s3cret\|text\|s3cret\n0\n$/,
    );
    assert.ok(existsSync(join(home, "from-pod")));
    const limit = await kubectl.ok([
      "exec",
      "volumes",
      "--",
      "sh",
      "-c",
      "cat /sys/fs/cgroup/memory/memory.limit_in_bytes 2>/dev/null || cat /sys/fs/cgroup/memory.max",
    ]);
    assert.equal(limit.trim(), String(64 * 1024 * 1024));
    await kubectl
      .ok([
        "create",
        "configmap",
        "settings",
        "--from-literal=file.txt=changed",
        "--dry-run=client",
        "-o",
        "yaml",
      ])
      .then((yaml) => kubectl.ok(["apply", "-f", "-"], yaml));
    await waitFor(
      "the volume follows the ConfigMap",
      async () => (await kubectl.ok(["exec", "volumes", "--", "cat", "/settings/file.txt"])) === "changed",
    );
    const directory = `/var/lib/kubelet/pods/${await kubectl.ok(["get", "pod/volumes", "-o", "jsonpath={.metadata.uid}"])}`;
    const shown = (path: string) => `${directory}/volumes/kubernetes.io~${path}`;
    const files = ["configmap/settings/file.txt", "secret/keys/PASSWORD", "empty-dir/scratch/a"];
    assert.deepEqual(
      files.map((path) => readFileSync(shown(path), "utf8")),
      ["changed", "s3cret", ""],
    );
    assert.match(await must("stat", ["--file-system", "--format=%T", shown("secret/keys")]), /^tmpfs/);
    await kubectl.ok(["delete", "pod/volumes", "configmap/settings", "secret/keys"]);
    assert.ok(!existsSync(directory));
  });

  test("exec ends with the command's exit code while stdin is still flowing", async () => {
    await kubectl.apply(pod("unread", {}));
    await kubectl.ok(["wait", "--for=condition=Ready", "pod/unread", "--timeout=180s"]);
    const script = `exec "$0" exec -i unread -- sh -c 'head -c 5; sleep 1; exit 3' </dev/zero`;
    for (const useWebSockets of ["true", "false"]) {
      const env = { KUBECONFIG: kubectl.kubeconfig, KUBECTL_REMOTE_COMMAND_WEBSOCKETS: useWebSockets };
      const { code, stdout, stderr } = await run("sh", ["-c", script, kubectlPath()], { env });
      assert.deepEqual([code, stdout], [3, "\0".repeat(5)], stderr);
    }
    await kubectl.ok(["delete", "pod/unread"]);
  });

  test("logs, exec, cp, attach and port-forward", async () => {
    await kubectl.apply(
      pod(
        "talker",
        {},
        { command: ["sh", "-c", "for i in 1 2 3; do echo line $i; done; /bin/httpd -f -p 8080 -h /www"] },
      ),
    );
    await kubectl.ok(["wait", "--for=condition=Ready", "pod/talker", "--timeout=180s"]);
    assert.equal(await kubectl.ok(["logs", "talker"]), "line 1\nline 2\nline 3\n");
    assert.equal(await kubectl.ok(["logs", "talker", "--tail=1"]), "line 3\n");
    assert.equal(await kubectl.ok(["exec", "-i", "talker", "--", "cat"], "through stdin"), "through stdin");
    const failed = await kubectl.run(["exec", "talker", "--", "sh", "-c", "echo oops >&2; exit 7"]);
    assert.equal(failed.code, 7);
    assert.match(failed.stderr, /oops/);
    const file = join(home, "copied.txt");
    writeFileSync(file, "x".repeat(100_000));
    await kubectl.ok(["cp", file, "talker:/tmp/copied.txt"]);
    assert.equal(
      (await kubectl.ok(["exec", "talker", "--", "wc", "-c", "/tmp/copied.txt"])).split(" ")[0],
      "100000",
    );
    await kubectl.ok(["cp", "talker:/tmp/copied.txt", join(home, "back.txt")]);
    assert.equal(statSync(join(home, "back.txt")).size, 100_000);
    const forward = spawn(kubectlPath(), ["port-forward", "pod/talker", "18099:8080"], {
      env: { ...process.env, KUBECONFIG: kubectl.kubeconfig },
    });
    try {
      await new Promise<void>((resolve) => forward.stdout.once("data", () => resolve()));
      const response = await new Promise<string>((resolve, reject) => {
        const socket = connect(18099, "127.0.0.1", () => socket.end("GET / HTTP/1.0\r\n\r\n"));
        let text = "";
        socket.on("data", (chunk: Buffer) => (text += chunk.toString()));
        socket.on("close", () => resolve(text));
        socket.on("error", reject);
      });
      assert.match(response, /^HTTP\/1\.[01] /);
    } finally {
      forward.kill();
    }
    const interactive = await kubectl.ok(
      [
        "run",
        "once",
        "--rm",
        "-i",
        "--restart=Never",
        `--image=${demoImage}`,
        "--command",
        "--",
        "sh",
        "-c",
        "cat; echo done",
      ],
      "typed\n",
    );
    assert.match(interactive, /typed\ndone/);
    const follow = spawn(kubectlPath(), ["logs", "-f", "talker"], {
      env: { ...process.env, KUBECONFIG: kubectl.kubeconfig },
    });
    const ended = new Promise((resolve) => follow.once("close", resolve));
    await kubectl.ok(["delete", "pod", "talker"]);
    await ended;
  });

  test(
    "logs by selector, pod and node debug containers, and streams from other clients",
    needsCurrentKubectl,
    async () => {
      const serve = "mkdir /tmp/www; echo served > /tmp/www/index.html; exec httpd -f -p 8080 -h /tmp/www";
      const command = ["sh", "-c", `for i in 1 2 3; do echo line $i; done; ${serve}`];
      await kubectl.apply(pod("open", {}, { command }));
      await kubectl.ok(["wait", "--for=condition=Ready", "pod/open", "--timeout=180s"]);
      const selected = [
        "logs",
        "-l",
        "test=open",
        "--all-containers",
        "--prefix",
        "--timestamps",
        "--since=1h",
      ];
      assert.match(await kubectl.ok(selected), /^\[pod\/open\/main\] \d{4}-\S+Z line 1\n/);
      assert.equal(await kubectl.ok(["logs", "open", "--limit-bytes=6"]), "line 1");
      const previous = await kubectl.run(["logs", "open", "--previous"]);
      assert.match(previous.stderr, /previous terminated container "main" in pod "open" not found/);
      assert.match(
        await kubectl.ok(["get", "--raw", "/api/v1/namespaces/default/pods/open:8080/proxy/"]),
        /^served/,
      );

      const debug = ["debug", "--profile=general", `--image=${demoImage}`];
      const debugArgs = ["--target=main", "-c", "look", "--", "sh", "-c", "ps | grep -c [h]ttpd; sleep 60"];
      await kubectl.ok([...debug, "open", ...debugArgs]);
      await waitFor("the debug container sees the processes of the other", async () =>
        /^[1-9]/.test((await kubectl.run(["logs", "open", "-c", "look"])).stdout),
      );
      const node = (await kubectl.ok(["get", "nodes", "-o", "name"])).trim();
      const { stdout, stderr } = await kubectl.run([...debug, node, "--", "cat", "/host/etc/debian_version"]);
      const onNode = /pod (\S+) with/.exec(stdout + stderr)?.[1] ?? "";
      await waitFor("the debug container reads the node's files", async () =>
        /^\d+/.test((await kubectl.run(["logs", onNode])).stdout),
      );

      await checkJavaScriptStreams(kubectl.kubeconfig, "open");
      if (hasPythonClient()) {
        const program = [`${root}/e2e/clients/python/into_pod.py`, "open", "8080"];
        assert.match(await must(python, program, { env: { KUBECONFIG: kubectl.kubeconfig } }), /all right/);
      }
      await kubectl.ok(["delete", "pod", "--all", "--now"]);
    },
  );

  test("probes, restarts with back-off, graceful termination", async () => {
    await kubectl.apply(
      pod(
        "alive",
        {},
        {
          command: ["sh", "-c", "touch /tmp/ok; sleep 3600"],
          livenessProbe: { exec: { command: ["cat", "/tmp/ok"] }, periodSeconds: 1, failureThreshold: 1 },
          readinessProbe: { exec: { command: ["cat", "/tmp/ready"] }, periodSeconds: 1 },
          startupProbe: { exec: { command: ["true"] }, periodSeconds: 1 },
        },
      ),
      pod("crash", {}, { command: ["sh", "-c", "echo crashed; exit 3"] }),
    );
    await waitFor("running, not ready", async () =>
      /alive +0\/1 +Running/.test(await kubectl.ok(["get", "pods"])),
    );
    await kubectl.ok(["exec", "alive", "--", "touch", "/tmp/ready"]);
    await kubectl.ok(["wait", "--for=condition=Ready", "pod/alive", "--timeout=180s"]);
    await kubectl.ok(["exec", "alive", "--", "rm", "/tmp/ok"]);
    await waitFor(
      "restarted by the liveness probe",
      async () =>
        Number(
          await kubectl.ok([
            "get",
            "pod",
            "alive",
            "-o",
            "jsonpath={.status.containerStatuses[0].restartCount}",
          ]),
        ) >= 1,
    );
    assert.match(await kubectl.ok(["describe", "pod", "alive"]), /Unhealthy/);
    await kubectl.ok(["delete", "pod", "alive", "--wait=false"]);
    await waitFor("back-off", async () => /CrashLoopBackOff/.test(await kubectl.ok(["get", "pod", "crash"])));
    assert.equal(await kubectl.ok(["logs", "crash", "--previous"]), "crashed\n");
    await kubectl
      .apply(
        pod(
          "graceful",
          { terminationGracePeriodSeconds: 30 },
          {
            command: ["sh", "-c", "trap 'touch /out/stopped; exit 0' TERM; sleep 3600 & wait"],
            volumeMounts: [{ name: "out", mountPath: "/out" }],
          },
        ) as Record<string, unknown>,
      )
      .catch((error: Error) => assert.match(error.message, /Not found: "out"/));
    await kubectl.apply(
      pod(
        "graceful",
        { terminationGracePeriodSeconds: 30, volumes: [{ name: "out", hostPath: { path: home } }] },
        {
          command: ["sh", "-c", "trap 'touch /out/stopped; exit 0' TERM; sleep 3600 & wait"],
          volumeMounts: [{ name: "out", mountPath: "/out" }],
        },
      ),
    );
    await kubectl.ok(["wait", "--for=condition=Ready", "pod/graceful", "--timeout=180s"]);
    await kubectl.ok(["delete", "pod", "graceful", "--timeout=180s"]);
    assert.ok(existsSync(join(home, "stopped")), "the container received SIGTERM");
    await kubectl.ok(["delete", "pod", "crash", "--wait=false"]);
  });

  test("Services: ClusterIP, NodePort, DNS, and the API from a pod", async () => {
    await kubectl.ok(["create", "deployment", "web", `--image=${demoImage}`, "--replicas=2", "--port=8080"]);
    await kubectl.ok(["expose", "deployment", "web", "--port=80", "--target-port=8080", "--type=NodePort"]);
    await kubectl.ok(["rollout", "status", "deployment/web", "--timeout=180s"]);
    const service = await kubectl.json<{ spec: { clusterIP: string; ports: { nodePort: number }[] } }>([
      "get",
      "service",
      "web",
    ]);
    const address = await kubectl.ok([
      "get",
      "nodes",
      "-o",
      'jsonpath={.items[0].status.addresses[?(@.type=="InternalIP")].address}',
    ]);
    for (const target of [service.spec.clusterIP, `${address}:${service.spec.ports[0]?.nodePort ?? 0}`])
      await waitFor(`a response from ${target}`, async () =>
        /web-/.test(await (await fetch(`http://${target}/`)).text()),
      );
    await kubectl.apply(pod("client", {}));
    await kubectl.ok(["wait", "--for=condition=Ready", "pod/client", "--timeout=180s"]);
    const inPod = async (...command: string[]): Promise<string> =>
      kubectl.ok(["exec", "client", "--", ...command]);
    assert.match(
      await inPod("nslookup", "web.default.svc.cluster.local"),
      new RegExp(service.spec.clusterIP.replaceAll(".", "\\.")),
    );
    for (const host of ["web", "web.default", "web.default.svc.cluster.local"])
      assert.match(await inPod("timeout", "5", "wget", "-qO-", `http://${host}/`), /web-/);
    const token = await inPod("cat", "/var/run/secrets/kubernetes.io/serviceaccount/token");
    const payload = JSON.parse(Buffer.from(token.split(".")[1] ?? "", "base64url").toString()) as {
      sub: string;
    };
    assert.equal(payload.sub, "system:serviceaccount:default:default");
    const host = await inPod("sh", "-c", "echo https://$KUBERNETES_SERVICE_HOST:$KUBERNETES_SERVICE_PORT");
    assert.match(host, /^https:\/\/10\.43\.0\.1:443\n$/);
    const rejected = await kubectl.run([
      "get",
      "pods",
      "--token",
      token,
      "--kubeconfig",
      "/dev/null",
      "--server",
      `https://${address}:16443`,
      "--insecure-skip-tls-verify",
    ]);
    assert.match(
      rejected.stderr,
      /Forbidden.*system:serviceaccount:default:default.*cannot list resource "pods"/,
    );
    await kubectl.ok(["delete", "deployment/web", "service/web", "pod/client"]);
  });

  test("the usual dashboards and alerts find their metrics", needsCurrentKubectl, () =>
    checkMonitoring(kubectl, home),
  );

  test("deletion: finalizers, cascades, namespaces", needsCurrentKubectl, async () => {
    await kubectl.apply({
      apiVersion: "v1",
      kind: "ConfigMap",
      metadata: { name: "held", namespace: "default", finalizers: ["example.com/hold"] },
    });
    await kubectl.ok(["delete", "cm", "held", "--wait=false"]);
    assert.match(await kubectl.ok(["get", "cm", "held", "-o", "yaml"]), /deletionTimestamp/);
    await kubectl.ok([
      "patch",
      "cm",
      "held",
      "--type=json",
      "-p",
      '[{"op":"remove","path":"/metadata/finalizers"}]',
    ]);
    await kubectl.ok(["wait", "--for=delete", "cm/held", "--timeout=180s"]);
    await kubectl.ok(["create", "namespace", "passing"]);
    await waitFor(
      "the default service account",
      async () => (await kubectl.run(["get", "sa", "default", "-n", "passing"])).code === 0,
    );
    await kubectl.ok(["create", "deployment", "d", "-n", "passing", `--image=${demoImage}`]);
    await kubectl.ok(["rollout", "status", "deployment/d", "-n", "passing", "--timeout=180s"]);
    await kubectl.ok(["delete", "deployment", "d", "-n", "passing", "--cascade=orphan"]);
    assert.match(await kubectl.ok(["get", "rs", "-n", "passing"]), /d-/);
    await kubectl.ok(["delete", "namespace", "passing", "--timeout=180s"]);
    assert.match((await kubectl.run(["get", "namespace", "passing"])).stderr, /NotFound/);
  });

  test("the demo is deployed, responds and is removed", async () => {
    const demo = await trivet("demo");
    assert.equal(demo.code, 0, demo.stderr);
    assert.match(demo.stdout, /The demo is available at http:.*\nRemove it with: .*trivet demo --remove/);
    const removed = await trivet("demo", "--remove");
    assert.equal(removed.code, 0, removed.stderr);
  });

  test("images are imported, listed, exported and removed", async () => {
    const archive = join(home, "demo.tar");
    const exported = await trivet("images", "export", archive, demoImage);
    assert.equal(exported.code, 0, exported.stderr);
    assert.match((await trivet("images", "import", archive)).stdout, /imported trivet\.local\/demo:0.1/);
    assert.match((await trivet("images", "list")).stdout, /trivet\.local\/demo:0.1/);
    assert.match(
      (await trivet("images", "import", "/nowhere.tar")).stderr,
      /^trivet: [^\n]*\/nowhere\.tar[^\n]*\n$/,
    );
  });

  test("containers keep running across stop and start, even if containerd restarts with new settings", async () => {
    await kubectl.apply(pod("survivor", {}));
    await kubectl.ok(["wait", "--for=condition=Ready", "pod/survivor", "--timeout=180s"]);
    const id = await kubectl.ok([
      "get",
      "pod",
      "survivor",
      "-o",
      "jsonpath={.status.containerStatuses[0].containerID}",
    ]);
    assert.equal((await trivet("stop")).code, 0);
    const stopped = await trivet("status");
    assert.notEqual(stopped.code, 0);
    assert.match(stopped.stdout, /not ready.*the node is not running/);
    const outdated = findDaemon(join(dataDir, "containerd"));
    rmSync(join(dataDir, "containerd/started-with"));
    const started = await trivet("start");
    assert.equal(started.code, 0, started.stderr);
    assert.notEqual(findDaemon(join(dataDir, "containerd")), outdated);
    await kubectl.ok(["wait", "--for=condition=Ready", "pod/survivor", "--timeout=180s"]);
    assert.equal(
      await kubectl.ok([
        "get",
        "pod",
        "survivor",
        "-o",
        "jsonpath={.status.containerStatuses[0].containerID}",
      ]),
      id,
    );
    assert.equal(await kubectl.ok(["exec", "survivor", "--", "echo", "alive"]), "alive\n");
    await kubectl.ok(["delete", "pod", "survivor"]);
  });

  test("pause freezes the pods, and resume continues them", async () => {
    const script = "while :; do echo >> /host/ticks; sleep 0.05; done";
    const volumes = [{ name: "host", hostPath: { path: home } }];
    const container = { command: ["sh", "-c", script], volumeMounts: [{ name: "host", mountPath: "/host" }] };
    await kubectl.apply(pod("ticking", { volumes, restartPolicy: "Never" }, container));
    const ticks = () => statSync(join(home, "ticks"), { throwIfNoEntry: false })?.size ?? 0;
    await waitFor("a tick", () => ticks() > 0);
    const paused = await trivet("pause");
    assert.equal(paused.code, 0, paused.stderr);
    const frozenAt = ticks();
    assert.match((await kubectl.run(["get", "pods"])).stderr, /the cluster is paused/);
    assert.match((await trivet("status")).stdout, /the cluster is paused/);
    assert.match((await trivet("upgrade", "--force")).stderr, /the cluster is paused/);
    assert.equal(ticks(), frozenAt);
    const resumed = await trivet("resume");
    assert.equal(resumed.code, 0, resumed.stderr);
    await waitFor("another tick", () => ticks() > frozenAt);
    await kubectl.ok(["exec", "ticking", "--", "true"]);
    await kubectl.ok(["delete", "pod", "ticking", "--wait=false"]);
  });

  test("another user can write nothing that the node has created, and read only public files", () =>
    checkOtherUser(dataDir));

  test("containerd has its standard paths", (t) => checkStandardContainerd(t, kubectl, dataDir));

  test("users log in at an identity provider", needsCurrentKubectl, (t) =>
    checkSingleSignOn(t, kubectl, home, trivet),
  );

  test("up reports a corrupt data directory in one line", async () => {
    const broken = join(home, "broken");
    await must("mkdir", ["-p", broken]);
    writeFileSync(join(broken, "node.json"), "{");
    const rejected = await run(launcher, ["up"], { env: { ...environment, TRIVET_DATA_DIR: broken } });
    assert.match(
      rejected.stderr,
      /trivet: failed to load .*node\.json: it is not JSON; restore it, or run "trivet reset --keep-volumes"/,
    );
    assert.notEqual(rejected.code, 0);
  });

  test("resetting another data directory keeps this node's network and kubeconfig", async () => {
    const other = join(home, "second");
    for (const name of ["cni/net.d", "agent/pods"]) mkdirSync(join(other, name), { recursive: true });
    const reset = await trivet("reset", "--yes", "--data-dir", other);
    assert.equal(reset.code, 0, reset.stderr);
    assert.match(await must("nft", ["list", "tables"]), /trivet/);
    assert.match(await must(kubectlPath(), ["get", "nodes"], { env: { HOME: home } }), / Ready /);
  });

  test("stop-pods sends SIGTERM, and kills containers that ignore it", async () => {
    const script = "trap 'touch /host/asked' TERM; touch /host/runs; while :; do sleep 1 & wait; done";
    const volumes = [{ name: "host", hostPath: { path: home } }];
    const volumeMounts = [{ name: "host", mountPath: "/host" }];
    await kubectl.apply(
      pod(
        "deaf",
        { volumes, terminationGracePeriodSeconds: 3 },
        { command: ["sh", "-c", script], volumeMounts },
      ),
    );
    await waitFor("the pod", () => existsSync(join(home, "runs")));
    assert.match((await trivet("stop-pods")).stderr, /the node is running/);
    await trivet("stop");
    const stopped = await trivet("stop-pods");
    assert.equal(stopped.code, 0, stopped.stderr);
    assert.ok(existsSync(join(home, "asked")));
    assert.deepEqual(findShims(join(dataDir, "containerd/c.sock")), []);
    for (const uid of readdirSync(join(dataDir, "agent/pods")))
      assert.ok(!existsSync(`/var/lib/kubelet/pods/${uid}`));
    rmSync(join(home, "runs"));
    await trivet("start");
    await waitFor("the pod again", () => existsSync(join(home, "runs")));
  });

  test("reset completes even if a pod's network cannot be torn down", async () => {
    await kubectl.apply(pod("stuck", {}));
    await kubectl.ok(["wait", "--for=condition=Ready", "pod/stuck", "--timeout=180s"]);
    await trivet("stop");
    const shims = findShims(join(dataDir, "containerd/c.sock"));
    assert.ok(shims.length > 0);
    for (const name of readdirSync(join(dataDir, "cni/net.d"))) {
      const path = join(dataDir, "cni/net.d", name);
      writeFileSync(path, readFileSync(path, "utf8").replace('"portmap"', '"absent"'));
    }
    const reset = await trivet("reset", "--yes");
    assert.equal(reset.code, 0, reset.stderr);
    assert.match(reset.stderr, /pod default\/stuck will be killed/);
    assert.deepEqual(shims.filter(isAlive), []);
    assert.ok(!existsSync(dataDir));
    assert.ok(!existsSync(join(home, ".kube/config")));
  });
});
