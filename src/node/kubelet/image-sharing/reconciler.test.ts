import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, test } from "node:test";
import { StatusError } from "#lib/base/errors.ts";
import {
  beingCopied,
  catalogueFromConfigMap,
  nameTaken,
  reportAnnotation,
} from "#kube/contracts/shared-images.ts";
import type { ImageReport, SharedImage } from "#kube/contracts/shared-images.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { filesIn } from "./blob-store.ts";
import type { Sources } from "./fetcher.ts";
import { LocalImages } from "./local-images.ts";
import { appName, blobOf, imageOf, testBlobs } from "./images.test-support.ts";
import { ImageReconciler } from "./reconciler.ts";

type Sender = (bytes: Buffer, signal: AbortSignal) => Iterable<Buffer> | AsyncIterable<Buffer>;
const reliable: Sender = (bytes) => [bytes];

/** A node with a real disk, a map in place of containerd, scripted peers and a stopped clock. */
class TestNode {
  readonly dir = mkdtempSync(join(tmpdir(), "trivet-reconciler-"));
  readonly names = new Map<string, { digest: string }>();
  catalogue = catalogueFromConfigMap(undefined);
  peers: Record<string, Sender> = { n2: reliable };
  readonly blobsRead: number[] = [];
  requests: string[] = [];
  report: ImageReport = {};
  freeBytes = Infinity;
  reconciler = this.start();

  start(): ImageReconciler {
    return new ImageReconciler({
      nodeName: "self",
      architecture: "amd64",
      localImages: new LocalImages(this.dir),
      catalogue: () => this.catalogue,
      installer: {
        roots: async () => new Map(this.names),
        install: async ({ image, blobs }, trusted) => {
          this.blobsRead.push(blobs.filter((digest) => !trusted.has(digest)).length);
          this.names.set(image.name, image.root);
        },
        removeName: async (name) => void this.names.delete(name),
        discard: async () => true,
      },
      sources: {
        nodes: () => this.#nodes(),
        download: (...all) => this.#download(...all),
        freeBytes: async () => this.freeBytes,
      },
      publish: async (report) => void (this.report = report),
      onInstalled() {},
      clock: { nowMs: () => 0, monotonicMs: () => 0, setTimer: () => ({ cancel() {} }) },
      logger: silentLogger,
    });
  }

  /** Sets the catalogue's images, runs a sync, and returns the node's report. */
  async syncWith(...images: SharedImage[]): Promise<(true | string)[]> {
    this.catalogue = { ...this.catalogue, images };
    await this.reconciler.requestSync();
    return Object.values(this.report);
  }

  get files(): string[] {
    return filesIn(join(this.dir, "blobs"));
  }

  async #nodes(): ReturnType<Sources["nodes"]> {
    const report = JSON.stringify(Object.fromEntries(this.catalogue.images.map(({ id }) => [id, true])));
    return Object.keys(this.peers).map((name) => ({
      metadata: { name, uid: name, annotations: { [reportAnnotation]: report } },
      status: {
        addresses: [{ type: "InternalIP", address: name }],
        daemonEndpoints: { kubeletEndpoint: { Port: 1 } },
      },
    }));
  }

  async *#download(
    ...[peer, { digest }, offset, signal]: Parameters<Sources["download"]>
  ): AsyncGenerator<Buffer> {
    const bytes = testBlobs.get(digest)!.subarray(offset);
    if (!bytes.includes("}")) this.requests.push(`${peer.name} ${bytes.toString()}`);
    yield* this.peers[peer.name]!(bytes, signal);
  }
}

describe("ImageReconciler", () => {
  let node: TestNode;
  beforeEach(() => void (node = new TestNode()));
  afterEach(async () => {
    await node.reconciler.close();
    rmSync(node.dir, { recursive: true });
  });

  test("fetches only the changed layers of a tag, and keeps the old image until they arrive", async () => {
    const [first, second] = [imageOf(["base", "one"]), imageOf(["base", "two"])];
    await node.syncWith(first);
    node.peers = {};
    assert.deepEqual(await node.syncWith(second), ["no node has the image"]);
    assert.equal(await node.reconciler.outdatedReason(appName), "no node has the image");
    node.peers = { n3: reliable };
    await node.syncWith(second);
    assert.deepEqual(node.requests, ["n2 base", "n2 one", "n3 two"]);
    assert.deepEqual(node.names.get(appName), second.root);
    assert.equal(node.files.length, 5);
    assert.equal(await node.reconciler.outdatedReason(appName), undefined);
  });

  test("pods keep the latest image if a restored catalogue lists one that is gone", async () => {
    const [earlier, later] = [imageOf(["one"], { atMs: 1 }), imageOf(["two"], { atMs: 2 })];
    for (const image of [earlier, later]) await node.syncWith(image);
    node.peers = {};
    assert.deepEqual(await node.syncWith(earlier), ["no node has the image"]);
    assert.deepEqual(node.names.get(appName), later.root);
    assert.equal(await node.reconciler.outdatedReason(appName), undefined);
  });

  test("installs only the changed blobs, but all of them if the same image is imported again", async () => {
    for (const top of ["one", "two", "two"]) await node.syncWith(imageOf(["base", top]));
    assert.deepEqual(node.blobsRead, [5, 4, 5]);
  });

  test("an image that a reset has kept becomes a local import in a cluster that does not list it", async () => {
    const image = imageOf(["layer"]);
    await node.syncWith(image);
    node.names.clear();
    await node.syncWith();
    assert.deepEqual([node.names.get(appName), node.files], [image.root, []]);
  });

  const faults: Record<string, Sender> = {
    changed: (bytes) => [Buffer.alloc(bytes.length)],
    short: (bytes) => [bytes.subarray(0, -1)],
    *endless(bytes) {
      for (;;) yield bytes;
    },
  };
  for (const [fault, sender] of Object.entries(faults))
    test(`discards a blob that is ${fault}, and tries another node`, async () => {
      const image = imageOf(["layer"]);
      node.peers = { n1: sender };
      assert.match(
        String(await node.syncWith(image)),
        /failed to copy from n1: received data does not match/,
      );
      assert.deepEqual([node.files, node.names.size], [[], 0]);
      node.peers["n2"] = reliable;
      assert.deepEqual(await node.syncWith(image), [true]);
    });

  test("resumes an interrupted transfer from another node", async () => {
    async function* interrupted(bytes: Buffer): AsyncGenerator<Buffer> {
      yield bytes.includes("}") ? bytes : bytes.subarray(0, 4);
      if (!bytes.includes("}")) throw new Error("aborted");
    }
    node.peers = { n1: interrupted, n2: reliable };
    assert.deepEqual(await node.syncWith(imageOf(["0123456789"])), [true]);
    assert.deepEqual(node.requests, ["n1 0123456789", "n2 456789"]);
  });

  test("preempts a hanging transfer for an image that a pod is waiting for", async () => {
    node.peers["n2"] = async function* (bytes, signal) {
      if (bytes.toString() === "slow" && !signal.aborted) await once(signal, "abort");
      signal.throwIfAborted();
      yield bytes;
    };
    void node.syncWith(imageOf(["slow"], { name: "site.test/slow:1" }), imageOf(["quick"]));
    await until(() => node.requests.includes("n2 slow"), "the first transfer");
    await node.reconciler.ensureCopied(appName, false);
    assert.deepEqual([...node.names.keys()], [appName]);
  });

  test("waits while peers are busy or the disk is full", async () => {
    const image = imageOf(["x".repeat(1000)]);
    node.peers["n2"] = () => {
      throw new StatusError("TooManyRequests", "busy");
    };
    assert.deepEqual(await node.syncWith(image), [beingCopied]);
    node.peers["n2"] = reliable;
    node.freeBytes = 2000;
    assert.deepEqual(await node.syncWith(image), ["not enough free disk space"]);
    assert.deepEqual(node.requests, []);
    node.freeBytes = 10_000;
    assert.deepEqual(await node.syncWith(image), [true]);
  });

  test("is not blocked by an image with an invalid manifest", async () => {
    const part = blobOf("manifest.v1+json", {});
    const bad = [
      [{ ...part, digest: "sha256:../x" }],
      [{ ...part, size: 2 ** 30 }],
      Array.from({ length: 200 }, () => part),
    ];
    const images = bad.map((manifests, index) =>
      imageOf([], { name: `site.test/bad:${index}`, root: blobOf("index.v1+json", { manifests }) }),
    );
    assert.match(
      String(await node.syncWith(...images, imageOf([]))),
      /without a SHA-256 digest.*too large.*too many parts,true$/,
    );
  });

  test("lets a worker's image take a name that is in use only once it is approved", async () => {
    const image = imageOf(["1"], { approved: false });
    node.names.set(appName, { digest: "pulled" });
    assert.deepEqual(await node.syncWith(image), [nameTaken]);
    assert.equal(await node.reconciler.outdatedReason(appName), undefined, "a worker cannot block pods");
    await node.syncWith({ ...image, approved: true });
    assert.deepEqual(node.names.get(appName), image.root);
  });

  test("does not override a later pull, even after a restart or a removal", async () => {
    const image = imageOf(["1"]);
    await node.syncWith(image);
    node.names.set(appName, { digest: "pulled" });
    await node.reconciler.close();
    node.reconciler = node.start();
    assert.deepEqual(await node.syncWith(image), [nameTaken]);
    node.catalogue.removals.push({ name: appName, atMs: 0 });
    await node.syncWith();
    assert.deepEqual([node.files, node.names.get(appName)], [[], { digest: "pulled" }]);
  });

  test("deletes removed images, but not images that are only missing from the catalogue", async () => {
    await node.syncWith(imageOf(["1"]), imageOf(["2"], { name: "site.test/other:1" }));
    node.catalogue.removals.push({ name: appName, atMs: 0 });
    await node.syncWith();
    assert.deepEqual([node.files, [...node.names.keys()]], [[], ["site.test/other:1"]]);
  });

  test("stores images of other architectures, but installs only the node's architecture", async () => {
    const [native, foreign] = [imageOf(["1"]), imageOf(["2"], { architectures: ["arm64"] })];
    assert.deepEqual(await node.syncWith(foreign), [true]);
    assert.equal(node.names.size, 0);
    await node.syncWith(native, foreign);
    node.names.set(appName, foreign.root);
    await node.syncWith(native, foreign);
    assert.deepEqual(node.names.get(appName), native.root);
  });
});
