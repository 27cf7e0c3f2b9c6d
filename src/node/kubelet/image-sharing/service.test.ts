import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { appName, imageOf } from "./images.test-support.ts";
import { LocalImages } from "./local-images.ts";
import { SharingService } from "./service.ts";
import type { SharingServiceOptions } from "./service.ts";

test("an offer stays pending unless the response is a ConfigMap with a valid catalogue", async (t) => {
  const metadata = { namespace: "kube-system", name: "trivet-images", resourceVersion: "7" };
  for (const body of [{}, { metadata, data: { "catalogue.json": '{"images":7}' } }])
    assert.deepEqual(await offer(t, 200, body), { stages: ["offered"], applied: [], rejections: [] });
  const later = { metadata, data: { "catalogue.json": '{"addedLater":7}' }, addedLater: true };
  assert.deepEqual(await offer(t, 200, later), { stages: ["stored"], applied: [later], rejections: [] });
});

test("the reason for a rejected offer is always text", async (t) => {
  assert.deepEqual((await offer(t, 422, { message: "too many" })).rejections, ["too many"]);
  assert.deepEqual((await offer(t, 422, { message: {} })).rejections, ["HTTP status 422"]);
});

/** Offers one import to an API server that sends this response. */
async function offer(t: TestContext, status: number, body: object) {
  const dir = temporaryDirectory(t);
  const images = new LocalImages(dir);
  images.createDirectories();
  images.set({ image: imageOf(["layer"]), blobs: [], stage: "offered" });
  const applied: unknown[] = [];
  const options: Partial<SharingServiceOptions> = {
    nodeName: "self",
    dir,
    containerdDir: dir,
    socket: join(dir, "socket"),
    api: async () => ({ status, headers: {}, body: Buffer.from(JSON.stringify(body)) }),
    catalogue: () => undefined,
    isDisabled: () => false,
    onCatalogue: (stored) => void applied.push(stored),
    clock: { nowMs: () => 0, monotonicMs: () => 0, setTimer: () => ({ cancel() {} }) },
    logger: silentLogger,
  };
  const service = new SharingService(options as SharingServiceOptions);
  await service.offer();
  await service.close();
  const stages = service.recordsOf(appName).map(({ stage }) => stage);
  return { stages, applied, rejections: [...service.rejections.values()] };
}
