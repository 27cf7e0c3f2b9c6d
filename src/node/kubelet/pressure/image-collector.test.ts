import assert from "node:assert/strict";
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { ImageCollector } from "./image-collector.ts";

/** Lists two names that were pulled from their repository. */
const fakeCtr = `#!/bin/sh
case "$5" in
  content) printf 'sha256:1\\t1B\\t1 day\\tcontainerd.io/distribution.source.a.test=app\\n' ;;
  images) printf 'a.test/app@%s manifest sha256:1\\n' stuck free ;;
esac
`;

test("an image that cannot be removed does not keep the others from being collected", async () => {
  using scratch = mkdtempDisposableSync(join(tmpdir(), "image-collector-"));
  mkdirSync(join(scratch.path, "bin"));
  writeFileSync(join(scratch.path, "bin/ctr"), fakeCtr, { mode: 0o755 });
  const removed: string[] = [];
  const runtime = {
    listImages: async () =>
      ["stuck", "free"].map((id) => ({ id, repoTags: [], repoDigests: [`a.test/app@${id}`] })),
    listContainers: async () => [],
    imageFilesystem: async () => ({ mountpoint: scratch.path }),
    removeImage: async (id: string) =>
      id === "stuck" ? Promise.reject(new Error("busy")) : removed.push(id),
  };
  let nowMs = 0;
  const collector = new ImageCollector({
    runtime: runtime as never,
    containerdSocket: join(scratch.path, "containerd.sock"),
    clock: { monotonicMs: () => nowMs },
    logger: silentLogger,
    pods: () => [],
    isEnabled: async () => true,
    isShared: async () => false,
  });
  const limits = { imageHighPercent: 100, imageLowPercent: 80, imageMinimumAgeMs: 0, imageMaximumAgeMs: 1 };
  await collector.collect(limits);
  nowMs = 2;
  await assert.rejects(collector.collect(limits), {
    message: "failed to remove image a.test/app@stuck: busy",
  });
  assert.deepEqual(removed, ["free"]);
});
