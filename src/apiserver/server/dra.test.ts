/** Tests the rules for ResourceSlices, allocations and pods' claim statuses that the recordings of 1.36 lack. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { pods, resourceClaims, resourceSlices } from "#kube/kinds/resources.ts";
import type { CapacityRequestPolicy } from "#kube/kinds/types/resource-v1.d.ts";
import { TestApi } from "./test-api.test-support.ts";

const namespace = "default";
const onStatus = { subresource: "status" };

function slice(name: string, driver: string, pool: string, requestPolicy?: CapacityRequestPolicy) {
  const capacity = { memory: { value: "10", ...(requestPolicy && { requestPolicy }) } };
  const devices = [{ name: "d", allowMultipleAllocations: true, capacity }];
  const spec = { driver, nodeName: "n", pool: { name: pool, generation: 1, resourceSliceCount: 1 }, devices };
  return { metadata: { name }, spec };
}

test("ResourceSlices are selected by pool", async () => {
  const { client } = new TestApi();
  for (const each of [slice("s1", "gpu.io", "a"), slice("s2", "gpu.io", "b"), slice("s3", "nic.io", "a")])
    await client.create(resourceSlices, each);
  const selected = async (fieldSelector: string) =>
    (await client.list(resourceSlices, { fieldSelector })).items.map(({ metadata }) => metadata.name).join();
  assert.equal(await selected("spec.pool.name=a"), "s1,s3");
  assert.equal(await selected("spec.pool.name!=a"), "s2");
  assert.equal(await selected("spec.pool.name=a,spec.driver=nic.io"), "s3");
});

test("a range contains its default, and with a step only amounts from 0 to the largest int64", async () => {
  const api = new TestApi();
  const create = (policy: CapacityRequestPolicy) =>
    api.client.create(resourceSlices, slice("s", "gpu.io", "a", policy));
  const negative = { default: "0", validRange: { min: "-2", step: "1" } };
  for (const [policy, error] of [
    [
      { default: "1", validRange: { min: "2" } },
      /Range.default: Invalid value: "1": default is less than min: 2$/,
    ],
    [
      { default: "3", validRange: { min: "1", max: "2" } },
      /Range.default: Invalid value: "3": default is more than max: 2$/,
    ],
    [negative, /Range.min: Invalid value: "-2": must be greater than or equal to 0$/],
    [
      { default: "10E", validRange: { min: "0", step: "3" } },
      /Range.default: Invalid value: "10E": must not be larger than 9223372036854775807$/,
    ],
  ] as const)
    await assert.rejects(create(policy), error);
  await create({ default: "0", validRange: { min: "-2" } });
  api.put("resourceslices", slice("stored", "gpu.io", "a", negative));
  await api.client.patch(resourceSlices, undefined, "stored", "merge", { metadata: { labels: { a: "b" } } });
});

test("the tolerations of a new allocation are validated, and those of a stored one are not", async () => {
  const api = new TestApi();
  const spec = { devices: { requests: [{ name: "r", exactly: { deviceClassName: "gpu" } }] } };
  const tolerations = [{ operator: "Exists", value: "v" }];
  const results = [{ request: "r", driver: "gpu.io", pool: "a", device: "d", tolerations }];
  const status = { allocation: { devices: { results } } };
  const claim = await api.client.create(resourceClaims, { metadata: { name: "c", namespace }, spec });
  await assert.rejects(
    api.client.update(resourceClaims, { ...claim, status }, onStatus),
    /status.allocation.devices.results\[0\].tolerations\[0\].value: Invalid value: "v": must be empty for operator `Exists`$/,
  );
  api.put("resourceclaims", { ...claim, status });
  const reservedFor = [{ resource: "pods", name: "p", uid: "p" }];
  await api.client.patch(resourceClaims, namespace, "c", "merge", { status: { reservedFor } }, onStatus);
});

test("a pod's claim statuses are kept unless they are explicitly emptied", async () => {
  const api = new TestApi();
  const requestMappings = [{ containerName: "c", resourceName: "gpu.io/gpu", requestName: "r" }];
  const stored = {
    resourceClaimStatuses: [{ name: "d", resourceClaimName: "c" }],
    extendedResourceClaimStatus: { resourceClaimName: "e", requestMappings },
  };
  const spec = {
    nodeName: "n",
    resourceClaims: [{ name: "d", resourceClaimTemplateName: "t" }],
    containers: [{ name: "c", image: "i", resources: { requests: { "gpu.io/gpu": "1" } } }],
  };
  api.put("pods", {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name: "p", namespace },
    spec,
    status: stored,
  });
  const patch = async (status: object) =>
    (await api.client.patch(pods, namespace, "p", "merge", { status }, onStatus)).status;
  const pod = await api.client.get(pods, namespace, "p");
  assert.partialDeepStrictEqual(
    (await api.client.update(pods, { ...pod, status: {} }, onStatus)).status,
    stored,
  );
  assert.partialDeepStrictEqual(
    await patch({ resourceClaimStatuses: null, extendedResourceClaimStatus: null }),
    stored,
  );
  assert.equal((await patch({ resourceClaimStatuses: [] })).resourceClaimStatuses, undefined);
  await assert.rejects(
    patch({ extendedResourceClaimStatus: { resourceClaimName: null, requestMappings: null } }),
    /at least one request mapping is required/,
  );
});
