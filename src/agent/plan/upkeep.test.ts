import assert from "node:assert/strict";
import { test } from "node:test";
import type { PodSpec } from "../types.ts";
import { refusalOf } from "./admission.ts";
import { evictionOf } from "./eviction.ts";
import { canBePulledAgain, unusedImages } from "./image-collection.ts";
import { container, podOf } from "./pod-fixture.test-suite.ts";
import { shortagesOf } from "./pressure.ts";
import type { Pressure } from "./pressure.ts";
import { upkeepSettings } from "./upkeep-settings.ts";

const supplies = {
  "memory.available": { available: 200 * 2 ** 20, capacity: 2 ** 32 },
  "nodefs.available": { available: 99, capacity: 1000 },
  "nodefs.inodesFree": { available: 0, capacity: 0 },
  "pid.available": { available: 1000, capacity: 32_768 },
};

function shortages(given?: string) {
  return shortagesOf(supplies, upkeepSettings(given ? { "trivet.dev/eviction-hard": given } : {}).thresholds);
}

const asking = (memory: string) => ({
  containers: [container("main", { resources: { requests: { memory } } })],
});

test("thresholds are amounts or percentages, and those that are not named keep their defaults", () => {
  assert.deepEqual(
    [undefined, "memory.available<5%, pid.available<2k", "nodefs.available<0%", "nodefs.available<100%"].map(
      (given) => shortages(given).map(({ pressure }) => pressure),
    ),
    [["DiskPressure"], ["MemoryPressure", "DiskPressure", "PIDPressure"], [], []],
  );
});

test("a setting that is not understood is told, and its default holds", () => {
  for (const [flag, text] of [
    ["eviction-hard", "memory.available>1Gi"],
    ["eviction-hard", "imagefs.available<5%"],
    ["eviction-hard", "memory.available<1Gi,nodefs.available<101%"],
    ["eviction-hard", "memory.available<1GB"],
    ["image-gc-high-threshold", ""],
    ["image-maximum-gc-age", "7d"],
    ["image-maximum-gc-age", "-1h"],
  ] as const) {
    const settings = upkeepSettings({ [`trivet.dev/${flag}`]: text });
    assert.match(settings.faults.join(), new RegExp(`^Annotation trivet.dev/${flag} is ignored: .`), text);
    assert.deepEqual({ ...settings, faults: [] }, upkeepSettings());
  }
});

test("pods go by whether they exceed their request, then by priority, then by their excess; critical ones never", () => {
  const consumer = (name: string, used: number, spec: Partial<PodSpec>) => ({
    pod: podOf(spec, { name }),
    used,
  });
  let consumers = [
    consumer("critical", 9000, { priority: 2e9 }),
    consumer("within", 4000, { ...asking("5000"), priority: -1 }),
    consumer("important", 3000, { priority: 10 }),
    consumer("slightly over", 2000, asking("1900")),
    consumer("far over", 1000, {}),
  ];
  const [shortage] = shortages("memory.available<1Gi");
  const order = [];
  for (
    let next;
    (next = evictionOf(shortage!, consumers)?.pod);
    consumers = consumers.filter(({ pod }) => pod !== next)
  )
    order.push(next.metadata.name);
  assert.deepEqual(order, ["far over", "slightly over", "important", "within"]);
});

test("short of memory a node still takes pods that request some or tolerate it; short of disk only critical ones", () => {
  const pods = [{}, { tolerations: [{ operator: "Exists" }] }, asking("1"), { priority: 2e9 }].map((spec) =>
    podOf(spec),
  );
  const node = { metadata: {}, status: { allocatable: { pods: "9", memory: "1Gi" } } };
  const taken = (pressure: Pressure) =>
    pods.map(
      (pod) => refusalOf(pod, { node, hasAppArmor: false, claims: [], pressures: [pressure] }) === undefined,
    );
  assert.deepEqual(taken("MemoryPressure"), [false, true, true, true]);
  assert.deepEqual(taken("DiskPressure"), [false, false, false, true]);
});

test("an image is needed by a container, or by a pod that is not over, for a container or a volume", () => {
  const images = ["run", "named", "mounted", "done"].map((id) => ({
    id,
    repoTags: [`docker.io/library/${id}:latest`],
    repoDigests: [],
  }));
  const pods = [
    podOf({
      volumes: [{ name: "data", image: { reference: "mounted" } }],
      containers: [
        container("main", { image: "named", volumeMounts: [{ name: "data", mountPath: "/data" }] }),
      ],
    }),
    { ...podOf({ containers: [container("main", { image: "done" })] }), status: { phase: "Succeeded" } },
  ];
  assert.deepEqual(unusedImages(images, pods, ["run"]), [images[3]]);
});

test("only an image that was pulled under each of its names can be pulled again", () => {
  const sources = new Map(["a.test:5000/app:1", "a.test:5000/mine:1"].map((name) => [name, ["a.test/app"]]));
  assert.deepEqual(
    [["a.test:5000/app:1"], ["a.test:5000/app:1", "a.test:5000/mine:1"], ["b.test/app:1"], []].map(
      (repoTags) => canBePulledAgain({ id: "id", repoTags, repoDigests: [] }, sources),
    ),
    [true, false, false, false],
  );
});
