/**
 * Tests a Trivet package from installation to removal in a clean root (a container-like host with a freshly installed
 * OS). The steps are the same for every package format.
 */
import assert from "node:assert/strict";
import type { TestContext } from "node:test";
import { demoImage } from "#ops/setup/demo.ts";
import { waitFor } from "../../harness/harness.ts";
import { nextVersion } from "./test-package.ts";
import type { CleanRoot } from "./clean-root.ts";

export interface Lifecycle {
  /** Commands that install the package. */
  install: string;
  /** The path, in the root, of the package of `nextVersion`. */
  next: string;
  /** Commands that remove the package with its node. */
  remove: string;
  /** Changes that are the package manager's own bookkeeping. */
  ignoredChanges?: RegExp;
}

type Shell = Pick<CleanRoot, "must">;

export async function testLifecycle(t: TestContext, root: CleanRoot, lifecycle: Lifecycle): Promise<void> {
  const before = root.files();
  await t.test("installs, and serves the demo", async () => {
    await root.must(lifecycle.install);
    assert.match(await root.must("trivet up && trivet demo"), /The demo is available at/);
    assert.match(await root.must("/usr/local/bin/kubectl get nodes"), / Ready /);
  });
  await t.test("serves a host port", () => serveHostPort(root, root.address));
  await t.test("comes back after a power cut", async () => {
    await root.reboot();
    assert.match(await root.must("trivet start && trivet demo"), /The demo is available at/);
    await awaitHostPort(root, root.address);
  });
  await t.test("is upgraded without restarting containers", () => upgrade(root, lifecycle.next));
  await t.test("is removed without a trace", async () => {
    await root.must(lifecycle.remove);
    assert.deepEqual(
      root.changesSince(before).filter((change) => !lifecycle.ignoredChanges?.test(change)),
      [],
    );
    await assertNothingRuns(root);
  });
}

/** Starts a pod with a host port. This exercises iptables with its extensions, and `mount` for the token volume. */
export async function serveHostPort(root: Shell, address: string): Promise<void> {
  const ports = [{ containerPort: 8080, hostPort: 8088 }];
  const containers = [{ name: "web", image: demoImage, ports }];
  const spec = { containers, securityContext: { seccompProfile: { type: "RuntimeDefault" } } };
  const pod = { apiVersion: "v1", kind: "Pod", metadata: { name: "on-host-port" }, spec };
  await root.must(`trivet kubectl create -f - <<<'${JSON.stringify(pod)}'`);
  await awaitHostPort(root, address);
}

async function awaitHostPort(root: Shell, address: string): Promise<void> {
  const httpGet = `timeout 5 bash -c 'exec 3<>/dev/tcp/${address}/8088 && printf "GET / HTTP/1.0\\r\\n\\r\\n" >&3 && cat <&3'`;
  await waitFor("an answer at the host port", async () =>
    (await root.must(httpGet)).includes("on-host-port"),
  );
}

/** Upgrades a node that runs the demo, and checks that its containers keep running. */
export async function upgrade(root: Shell, file: string, version = nextVersion): Promise<void> {
  // Use exec, which also verifies that the old shims can still find runc.
  const startTimes = `for pod in $(trivet kubectl get pods -l app=trivet-demo -o name); do
    trivet kubectl exec $pod -- cut -d ' ' -f 22 /proc/1/stat
  done`;
  const before = await root.must(startTimes);
  assert.match(before, /^\d+\n\d+\n\d+$/);
  await root.must(`trivet upgrade ${file}`);
  // Check both the node's release and the installed one.
  for (const command of ["/var/lib/trivet/release/trivet", "TRIVET_DATA_DIR=/none trivet"])
    assert.ok((await root.must(`${command} version`)).includes(version), command);
  assert.equal(await root.must(startTimes), before);
  assert.match(
    await root.must("trivet kubectl delete pods -l app=trivet-demo && trivet demo"),
    /The demo is available at/,
  );
}

export async function assertNothingRuns(root: Shell): Promise<void> {
  const seen = await root.must(
    "ls /sys/class/net; cut -d ' ' -f 2 /proc/mounts; readlink /proc/*/exe || true",
  );
  assert.deepEqual(seen.match(/.*(trivet|veth|containerd|busybox|pause).*/g), null);
}
