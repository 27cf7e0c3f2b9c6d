/**
 * Measures `lab pause`, `resume`, `snapshot` and `restore` on three nodes with ten pods. Two pods have a volume of 1 GiB
 * with 32 MiB of data, and every node has an image of 256 MiB with 10,000 files. A restore counts until the command has
 * exited and every pod is ready in a new container.
 *
 *     npm run bench -- snapshot [--quick] [--nodes N] [--rounds N]
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempDisposableSync } from "node:fs";
import { parseArgs } from "node:util";
import { demoImage } from "#ops/setup/demo.ts";
import { isReady } from "#kube/kinds/readiness.ts";
import type { Pod } from "#kube/kinds/resources.ts";
import { launcher, must, waitFor } from "../e2e/harness/harness.ts";
import { TestLab } from "../e2e/harness/lab.ts";
import { logProgress } from "./datastore/options.ts";
import { printTable } from "./table.ts";

const { values } = parseArgs({
  options: { quick: { type: "boolean" }, nodes: { type: "string" }, rounds: { type: "string" } },
  strict: false,
});
const rounds = Number(values.rounds ?? (values.quick ? 1 : 5));
const podCount = 10;

const timesMs = new Map<string, number[]>();
try {
  const lab = await TestLab.up(Number(values.nodes ?? 3));
  await importLargeImage(lab);
  await lab.kubectl.waitForServiceAccount();
  await lab.kubectl.apply(...Array.from({ length: podCount }, (_, number) => podManifest(number)));
  await waitForPods(lab, 0);
  await measure("first snapshot", () => lab.do("snapshot", "first"));
  for (let round = 0; round < rounds; round++) {
    await measure("pause", () => lab.do("pause"));
    await measure("resume", () => lab.do("resume"));
    await measure("later snapshot", () => lab.do("snapshot", `later-${round}`));
    await measure("restore (target: 10 s)", async () => {
      const command = spawn(launcher, ["lab", "restore", "first"], { stdio: ["ignore", "ignore", "pipe"] });
      const exit = once(command, "exit");
      // The command prints its first line when the disks are in place.
      await measure("restore, until the nodes start", () => once(command.stderr, "data"));
      command.stderr.pipe(process.stderr);
      assert.deepEqual(await exit, [0, null]);
      await waitForPods(lab, 1);
    });
  }
} finally {
  await TestLab.down();
}
const rows = Array.from(timesMs, ([name, each]) => {
  const sorted = each.toSorted((one, other) => one - other);
  return [name, ...[sorted[sorted.length >> 1]!, sorted.at(-1)!].map(seconds)];
});
printTable("Lab snapshots", ["command", "median", "slowest"], rows);

async function measure(name: string, work: () => Promise<unknown>): Promise<void> {
  const startMs = performance.now();
  await work();
  const tookMs = performance.now() - startMs;
  timesMs.set(name, [...(timesMs.get(name) ?? []), tookMs]);
  logProgress(`${name}: ${seconds(tookMs)}`);
}

function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`;
}

async function waitForPods(lab: TestLab, restartCount: number): Promise<void> {
  await waitFor(`${podCount} ready pods`, async () => {
    const { items } = await lab.kubectl.json<{ items: Pod[] }>(["get", "pods"]);
    const ready = items.filter(
      (pod) => isReady(pod) && pod.status.containerStatuses?.[0]?.restartCount === restartCount,
    );
    return ready.length === podCount;
  });
}

async function importLargeImage(lab: TestLab): Promise<void> {
  using directory = mkdtempDisposableSync("/var/tmp/trivet-bench-");
  const script = `cd "$1"; mkdir root
    head -c 256M /dev/urandom | split -b 26844 -a 4 - root/
    tar -cf layer.tar -C root .
    printf '{"os":"linux","architecture":"%s","rootfs":{"type":"layers","diff_ids":["sha256:%s"]}}' \\
      "$2" "$(sha256sum layer.tar | cut -c -64)" > config.json
    echo '[{"Config":"config.json","RepoTags":["example.com/large:1"],"Layers":["layer.tar"]}]' > manifest.json
    tar -cf image.tar manifest.json config.json layer.tar`;
  await must("sh", ["-ec", script, "sh", directory.path, process.arch === "x64" ? "amd64" : process.arch]);
  const { code, stderr } = await lab.exec("n1", "images", "import", `${directory.path}/image.tar`);
  assert.equal(code, 0, stderr);
}

function podManifest(number: number): object {
  const claim = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
  const hasClaim = number % 5 === 0;
  const volume = hasClaim ? { ephemeral: { volumeClaimTemplate: { spec: claim } } } : { emptyDir: {} };
  const fill = `[ -e /data/file ] || head -c ${hasClaim ? 32 << 20 : 1024} /dev/urandom > /data/file`;
  const container = {
    name: "main",
    image: demoImage,
    command: ["sh", "-c", `${fill}; exec sleep 86400`],
    securityContext: { runAsUser: 0 },
    volumeMounts: [{ name: "data", mountPath: "/data" }],
  };
  const spec = { containers: [container], volumes: [{ name: "data", ...volume }] };
  return { apiVersion: "v1", kind: "Pod", metadata: { name: `pod-${number}` }, spec };
}
