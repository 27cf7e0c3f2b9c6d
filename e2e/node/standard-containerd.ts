/** Checks containerd's standard paths and drop-ins on a running node, and then lets another containerd take the paths. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { findDaemon } from "#node/kubelet/containerd/processes.ts";
import { containerdLayoutProblems } from "#ops/service/containerd-checks.ts";
import { standardContent, standardSocket } from "#ops/service/containerd-paths.ts";
import { demoImage } from "#ops/setup/demo.ts";
import { must, waitFor } from "../harness/harness.ts";
import type { Kubectl } from "../harness/harness.ts";

const blobs = join(standardContent, "blobs/sha256");
const dropInDir = "/etc/containerd/conf.d";
const cri = 'plugins."io.containerd.grpc.v1.cri"';

export async function checkStandardContainerd(
  t: TestContext,
  kubectl: Kubectl,
  dataDir: string,
): Promise<void> {
  const dir = join(dataDir, "containerd");
  const inPod = (...command: string[]) => kubectl.ok(["exec", "node-agent", "--", ...command]);
  const inodeOf = (path: string) => ["-Lc", "%d %i", path];
  const ownSocket = () => must("stat", inodeOf(join(dir, "c.sock")));
  const ownBlobs = () => readdirSync(blobs.replace("/var/lib/containerd", join(dir, "root")));
  const problems = async () => (await containerdLayoutProblems(dataDir)).map(({ cause }) => cause).join("\n");
  await kubectl.waitForServiceAccount();
  await kubectl.api.apply(agentPod());
  t.after(() => kubectl.ok(["delete", "pod/node-agent"]));
  await kubectl.api.waitForReadyPod("node-agent");

  await t.test("the host and pods find the socket, the blobs and the health port", async () => {
    assert.match(await must("ctr", ["namespaces", "list"]), /k8s\.io/);
    assert.equal(await inPod("stat", ...inodeOf("/socket")), await ownSocket());
    assert.deepEqual((await inPod("ls", "/content/blobs/sha256")).trim().split("\n"), ownBlobs());
    assert.throws(() => writeFileSync(join(blobs, "new"), ""), { code: "EROFS" });
    assert.match(readFileSync("/proc/mounts", "utf8"), /^shm \/run\/containerd\//m);
    assert.equal(await (await fetch("http://127.0.0.1:10248/healthz")).text(), "ok");
    assert.equal(await problems(), "");
  });

  await t.test("SIGHUP applies the valid drop-ins, and a pod finds the new socket", async (subtest) => {
    mkdirSync(dropInDir, { recursive: true });
    subtest.after(() => rmSync(dropInDir, { recursive: true }));
    writeFileSync(join(dropInDir, "1.toml"), `[${cri}.containerd]\ndefault_runtime_name = "absent"`);
    writeFileSync(join(dropInDir, "2.toml"), `[${cri}]\ndevice_ownership_from_security_context = true`);
    process.kill(findDaemon(dir)!, "SIGHUP");
    assert.match(
      await waitFor("the error", async () => (await problems()) || undefined),
      /^\S+1\.toml: .*absent.*$/,
    );
    assert.match(
      readFileSync(join(dir, "config.toml"), "utf8"),
      /device_ownership_from_security_context = true/,
    );
    assert.equal(
      await waitFor("exec", () => inPod("stat", ...inodeOf("/directory/containerd.sock"))),
      await ownSocket(),
    );
  });

  await t.test("another containerd takes the paths, and collects only its own blobs", async (subtest) => {
    const before = ownBlobs();
    const other = spawn("containerd", { stdio: "ignore" });
    const exited = once(other, "exit");
    subtest.after(async () => {
      other.kill();
      await exited;
    });
    await waitFor("the release of the blobs", () => !existsSync(blobs));
    const collect =
      "echo blob | ctr content ingest ref; ctr content rm $(ctr content ls -q); ctr leases create --id gc; ctr leases rm --sync gc";
    await must("sh", ["-ec", collect]);
    assert.deepEqual(readdirSync(blobs), []);
    assert.deepEqual(ownBlobs(), before);
    await waitFor("the reload of the drop-ins", async () =>
      /^.*another containerd is listening.*$/.test(await problems()),
    );
  });
}

function agentPod(): object {
  const volumes = [
    { name: "socket", hostPath: { path: standardSocket, type: "Socket" } },
    { name: "directory", hostPath: { path: "/run/containerd" } },
    { name: "content", hostPath: { path: standardContent, type: "Directory" } },
  ];
  const volumeMounts = volumes.map(({ name }) => ({ name, mountPath: `/${name}` }));
  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name: "node-agent", namespace: "default" },
    spec: {
      terminationGracePeriodSeconds: 1,
      volumes,
      containers: [{ name: "main", image: demoImage, volumeMounts }],
    },
  };
}
