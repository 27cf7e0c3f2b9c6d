/** Tests the annotations in which an autoscaling/v1 HorizontalPodAutoscaler holds the fields of v2. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { jsonClient, testServer } from "./server.test-support.ts";
import type { JsonResponse } from "./server.test-support.ts";

const api = testServer();
const send = jsonClient(api);
const v1 = "/apis/autoscaling/v1/namespaces/default/horizontalpodautoscalers";
const v2 = v1.replace("v1", "v2");
const spec = { maxReplicas: 2, scaleTargetRef: { apiVersion: "apps/v1", kind: "Deployment", name: "d" } };
before(() => api.ready());
after(() => api.close());

function create(annotation: string, value: unknown): Promise<JsonResponse> {
  const annotations = { [`autoscaling.alpha.kubernetes.io/${annotation}`]: JSON.stringify(value) };
  return send("POST", v1, { metadata: { generateName: "a", annotations }, spec });
}

test("annotations are validated by the rules of v2", async () => {
  const metrics = [{ type: "Pods", pods: { metricName: "a/b", targetAverageValue: "1" } }];
  assert.match((await create("metrics", metrics)).body.message, /pods.metric.name: .* may not contain '\/'$/);
  assert.match(
    (await create("behavior", { ScaleUp: { StabilizationWindowSeconds: -1 } })).body.message,
    /spec.behavior.scaleUp.stabilizationWindowSeconds: Invalid/,
  );
});

test("an annotation that cannot be decoded is ignored, and the defaults of v2 apply", async () => {
  const { body } = await create("metrics", [{ type: "Pods", pods: { metricName: 5 } }]);
  assert.equal(body.spec.targetCPUUtilizationPercentage, 80);
  assert.equal(body.metadata.annotations, undefined);
});

test("a write through v1 keeps the Object metrics of v2", async () => {
  const describedObject = { apiVersion: "v1", kind: "Service", name: "s" };
  const metrics = [
    { type: "Value", value: "3" },
    { type: "AverageValue", averageValue: "2" },
  ].map((target) => ({
    type: "Object",
    object: { describedObject, target, metric: { name: "m" } },
  }));
  await send("POST", v2, { metadata: { name: "objects" }, spec: { ...spec, metrics } });
  assert.equal((await send("PATCH", `${v1}/objects`, { spec: { maxReplicas: 3 } })).status, 200);
  assert.deepEqual((await send("GET", `${v2}/objects`)).body.spec.metrics, metrics);
});

test("a minimum of zero needs an Object or External metric, in both versions", async () => {
  const post = async (minReplicas: number, annotations = {}, path = v1) =>
    (
      await send("POST", path, {
        metadata: { generateName: "a", annotations },
        spec: { ...spec, minReplicas },
      })
    ).body;
  for (const path of [v1, v2]) {
    assert.match((await post(0, {}, path)).message, /invalid: spec.metrics: Forbidden: must specify [^,]*$/);
    assert.match((await post(-1, {}, path)).message, /-1: must be greater than or equal to 0$/);
  }
  const metrics = JSON.stringify([{ type: "External", external: { metricName: "q", targetValue: "1" } }]);
  const { metadata } = await post(0, { "autoscaling.alpha.kubernetes.io/metrics": metrics });
  assert.equal((await send("GET", `${v2}/${metadata.name}`)).body.spec.minReplicas, 0);
});

test("the generation counts changes of the spec, including those in annotations", async () => {
  const written = async (method: string, path: string, body: object): Promise<number> =>
    (await send(method, path, body)).body.metadata.generation;
  const behavior = { "autoscaling.alpha.kubernetes.io/behavior": '{"ScaleUp":{"SelectPolicy":"Min"}}' };
  const generations = [
    await written("POST", v2, { metadata: { name: "g", generation: 7 }, spec }),
    await written("PATCH", `${v1}/g`, { metadata: { labels: { a: "b" }, annotations: { a: "b" } } }),
    await written("PATCH", `${v2}/g`, { spec: { maxReplicas: 3 } }),
    await written("PATCH", `${v1}/g`, { metadata: { annotations: behavior } }),
    await written("PUT", `${v1}/g`, (await send("GET", `${v1}/g`)).body),
  ];
  assert.deepEqual(generations, [1, 1, 2, 3, 3]);
});

test("the observed generation of a condition is validated and kept in both versions", async () => {
  const { name } = (await create("metrics", [])).body.metadata;
  const conditions = (observedGeneration: number) => [
    { type: "AbleToScale", status: "True", observedGeneration },
  ];
  const annotation = "autoscaling.alpha.kubernetes.io/conditions";
  for (const [path, patch] of [
    [v2, { status: { conditions: conditions(-1), currentReplicas: -1 } }],
    [
      v1,
      {
        metadata: { annotations: { [annotation]: JSON.stringify(conditions(-1)) } },
        status: { currentReplicas: -1 },
      },
    ],
  ] as const)
    assert.match(
      (await send("PATCH", `${path}/${name}/status`, patch)).body.message,
      /\[status.conditions\[0\].observedGeneration: Invalid value: -1: .*, status.currentReplicas: /,
    );
  await send("PATCH", `${v2}/${name}/status`, {
    status: { conditions: conditions(5), observedGeneration: 0 },
  });
  const { metadata, status } = (await send("GET", `${v1}/${name}`)).body;
  assert.partialDeepStrictEqual(JSON.parse(metadata.annotations[annotation]), conditions(5));
  assert.equal(status.observedGeneration, 0);
});

test("a status field that an annotation restores keeps its manager", async () => {
  const { name } = (await create("metrics", [])).body.metadata;
  const status = { currentReplicas: 1, desiredReplicas: 1, currentCPUUtilizationPercentage: 40 };
  const written = await send("PATCH", `${v1}/${name}/status?fieldManager=first`, { status });
  const { body } = await send("PUT", `${v1}/${name}/status?fieldManager=second`, {
    ...written.body,
    status: undefined,
  });
  assert.equal(body.status.currentCPUUtilizationPercentage, 40);
  const first = body.metadata.managedFields.find(({ manager }: { manager: string }) => manager === "first");
  assert.deepEqual(first?.fieldsV1["f:status"], { "f:currentCPUUtilizationPercentage": {} });
});
