/** Tests pulls from a registry that stalls, breaks or corrupts a layer, through real containerds. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { mkdir, mkdtemp, rm, statfs, writeFile } from "node:fs/promises";
import type { ServerResponse } from "node:http";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { systemClock } from "#lib/async/system-clock.ts";
import type { Clock } from "#lib/base/ports.ts";
import { removeTree } from "#lib/host/remove-tree.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { startContainerd } from "#node/kubelet/containerd/supervisor.ts";
import { sha256, tar } from "#node/kubelet/images/docker-archive.ts";
import { ImageStore } from "#node/kubelet/images/image-store.ts";
import { hostArchitecture, pauseImageName } from "#node/kubelet/images/images.ts";
import { discardInterruptedPulls, PullLease } from "#node/kubelet/pulls/pull-lease.ts";
import { ResumablePulls } from "#node/kubelet/pulls/resumable-pulls.ts";
import { newerRuntimeDirectories } from "../../../scripts/test-programs/newer-runtimes.ts";
import { missingContainers, quiet } from "../../harness/containers.ts";
import { must, skipUnlessSlow } from "../../harness/harness.ts";
import { startRegistry } from "./registry.ts";

const mebibyte = 2 ** 20;
const containerd2 = join(newerRuntimeDirectories[0]!, "containerd");

describe("interrupted pulls", { skip: missingContainers }, () => defineTests({}));
describe(
  "interrupted pulls on containerd 2",
  { skip: skipUnlessSlow || (!existsSync(containerd2) && needs.condaForge) },
  () => defineTests({ containerdPath: containerd2 }),
);

function defineTests(binary: { containerdPath?: string }): void {
  const stack = new AsyncDisposableStack();
  let dir: string;
  let store: ImageStore;

  before(async () => {
    dir = stack.adopt(await mkdtemp("/tmp/trivet-pulls-"), removeTree);
    await must("mount", ["-t", "tmpfs", "-o", "size=192m", "tmpfs", dir]);
    stack.defer(async () => {
      await must("umount", ["--lazy", dir]);
    });
    const settings = { dir, sandboxImage: pauseImageName, cniConfDir: join(dir, "cni"), ...binary };
    const containerd = stack.adopt(await startContainerd({ ...settings, logger: quiet }), (each) =>
      each.stop(),
    );
    store = stack.use(new ImageStore(containerd.socket));
  });
  after(() => stack.disposeAsync());

  test("a stalled layer is resumed, and the pull fails only if that brings nothing", async () => {
    const pull = await startHalfPull(stack, dir, store);
    const failure = assert.rejects(pull.result, /the download made no progress for 3m0s/);
    await pull.skipTimeUntil(/no progress for 1m30s, resuming/);
    assert.ok(pull.reports.includes("2.0 MiB of 4.0 MiB (49%)"), pull.reports.join());
    assert.equal((await pull.nextDownload()).offset, 2 * mebibyte);
    await discardInterruptedPulls(store.socket);
    await pull.skipTimeUntil(/failed/);
    await failure;
    assert.equal(await pull.complete(), 2 * mebibyte);
    assert.deepEqual(await store.temporaryLeases(), []);
  });

  test("a cancelled pull disconnects, and the next one continues its layer", async () => {
    const pull = await startHalfPull(stack, dir, store);
    await pull.cancel();
    await until(() => pull.download.response.closed, "the end of the download");
    assert.equal(await pull.complete(), 2 * mebibyte);
  });

  test("a layer is continued after a connection reset", async () => {
    const pull = await startHalfPull(stack, dir, store);
    pull.download.response.socket!.resetAndDestroy();
    await assert.rejects(pull.result, /reset/);
    assert.equal(await pull.complete(), 2 * mebibyte);
  });

  test("a layer is completed from a registry that ignores Range requests", async () => {
    const pull = await startHalfPull(stack, dir, store, "ignores ranges");
    await pull.cancel();
    assert.equal(await pull.complete(), 0);
  });

  test("a layer is continued at the target of a redirect", async () => {
    const pull = await startHalfPull(stack, dir, store, "redirects");
    await pull.cancel();
    assert.equal(await pull.complete(), 2 * mebibyte);
  });

  test("a corrupt layer is not kept", async () => {
    const pull = await startHalfPull(stack, dir, store);
    await pull.cancel();
    await assert.rejects(
      pull.complete((rest) => Buffer.alloc(rest.length)),
      /unexpected commit digest/,
    );
    assert.equal(await pull.complete(), 0);
  });

  test("freeing space discards the data of interrupted pulls, but not of running ones", async () => {
    const pull = await startHalfPull(stack, dir, store);
    await discardInterruptedPulls(store.socket);
    await pull.cancel();
    assert.equal((await store.ingests()).length, 1);
    await discardInterruptedPulls(store.socket);
    assert.deepEqual(await store.ingests(), []);
  });

  test("freeing space removes the lease of an attempt that could not clean up", async () => {
    {
      using lease = new PullLease(store.socket, "app:1");
      await lease.create();
    }
    await discardInterruptedPulls(store.socket);
    assert.deepEqual(await store.temporaryLeases(), []);
  });

  test("the data of a pull that fills the disk is not kept", async (t) => {
    const pull = await startHalfPull(stack, dir, store);
    const { bavail, bsize } = await statfs(dir);
    t.after(() => rm(join(dir, "filler")));
    await writeFile(join(dir, "filler"), Buffer.alloc(bavail * bsize - mebibyte));
    pull.download.response.end(pull.download.rest.subarray(2 * mebibyte));
    await assert.rejects(pull.result, /no space left on device/);
    assert.deepEqual(await store.ingests(), []);
  });
}

type Quirk = "ignores ranges" | "redirects";

/** Starts to pull a new image, and resolves when half of its layer has arrived. Time passes only on request. */
async function startHalfPull(stack: AsyncDisposableStack, dir: string, store: ImageStore, quirk?: Quirk) {
  const { image, nextDownload } = await serveImage(stack, dir, quirk);
  let [nowMs, stepMs] = [0, 0];
  const clock: Clock = {
    ...systemClock,
    monotonicMs: () => (nowMs += stepMs),
    setTimer: (delayMs, callback) => systemClock.setTimer(delayMs / 10, callback),
  };
  const pulls = new ResumablePulls(store.runtime, clock, quiet);
  const reports: string[] = [];
  function onProgress(text: string): void {
    reports.push(text);
    stepMs = 0;
  }
  function start() {
    const abort = stack.adopt(new AbortController(), (each) => each.abort());
    const login = { username: "me", password: "secret" };
    const result = pulls.pullImage(image, login, undefined, { signal: abort.signal, onProgress });
    result.catch(() => onProgress("failed"));
    return { abort, result };
  }
  const { abort, result } = start();
  const download = await nextDownload();
  download.response.write(download.rest.subarray(0, 2 * mebibyte));
  await until(
    async () => (await store.ingests()).some(({ offset }) => offset === 2 * mebibyte),
    "half of the layer",
  );
  return {
    result,
    reports,
    download,
    nextDownload,
    async skipTimeUntil(report: RegExp): Promise<void> {
      await until(() => (stepMs = report.test(reports.join()) ? 0 : 30_000) === 0, String(report));
    },
    async cancel(): Promise<void> {
      abort.abort();
      await assert.rejects(result, /code = Canceled/);
    },
    /** Pulls again, and returns the offset from which the layer was requested. */
    async complete(change = (rest: Buffer) => rest): Promise<number> {
      const next = start();
      const { offset, rest, response } = await nextDownload();
      response.end(change(rest));
      assert.equal(await next.result, (await store.runtime.imageStatus(image))?.id);
      return offset;
    },
  };
}

/** Serves an image with one layer of 4 MiB. The caller sends the layer's bytes. */
async function serveImage(stack: AsyncDisposableStack, dir: string, quirk?: Quirk) {
  const layer = await tar([{ type: "file", path: "data", data: randomBytes(4 * mebibyte) }]);
  const rootfs = { type: "layers", diff_ids: [`sha256:${sha256(layer)}`] };
  const archive = tar([
    {
      type: "file",
      path: "config",
      data: JSON.stringify({ architecture: hostArchitecture(), os: "linux", rootfs }),
    },
    { type: "file", path: "layer", data: layer },
  ]);
  const downloads: { offset: number; rest: Buffer; response: ServerResponse }[] = [];
  const host = await startRegistry(stack, "me:secret", undefined, undefined, archive, "", (response) => {
    const { url = "", headers } = response.req;
    if (quirk === "redirects" && !url.endsWith("?moved")) {
      response.writeHead(307, { location: `${url}?moved` }).end();
      return;
    }
    const offset = quirk === "ignores ranges" ? 0 : Number(/\d+/.exec(headers.range ?? "0"));
    const rest = layer.subarray(offset);
    const range = `bytes ${offset}-${layer.length - 1}/${layer.length}`;
    response.writeHead(offset > 0 ? 206 : 200, {
      "content-length": rest.length,
      ...(offset > 0 && { "content-range": range }),
    });
    downloads.push({ offset, rest, response });
  });
  await mkdir(join(dir, "certs.d", host), { recursive: true });
  await writeFile(join(dir, "certs.d", host, "hosts.toml"), `server = "http://${host}"\n[host]\n`);
  return {
    image: `${host}/app:1`,
    nextDownload: () => until(() => downloads.shift(), "a request for the layer"),
  };
}
