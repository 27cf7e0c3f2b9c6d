/** Tests that a node recovers images whose files are gone while containerd still records them, as after a power cut. */
import assert from "node:assert/strict";
import { globSync, rmSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { gzipSync } from "node:zlib";
import type { Snapshotter } from "#node/kubelet/containerd/snapshotter.ts";
import { ctr, unpackTar } from "#node/kubelet/images/ctr.ts";
import { dockerArchive, sha256, tar } from "#node/kubelet/images/docker-archive.ts";
import type { LayerEntry } from "#node/kubelet/images/docker-archive.ts";
import { ImageStore } from "#node/kubelet/images/image-store.ts";
import { hostArchitecture, importArchive, removeImage } from "#node/kubelet/images/images.ts";
import { named, OciLayout } from "#node/kubelet/images/oci-layout.test-support.ts";
import { VerifiedImages } from "#node/kubelet/images/verified-images.ts";
import { prepareImages } from "#ops/service/container-runtime.ts";
import { missingContainers, quiet } from "../../harness/containers.ts";
import { waitFor } from "../../harness/harness.ts";
import { startRegistry } from "./registry.ts";
import { shell, startScratchNode } from "./scratch-node.ts";
import type { ScratchNode } from "./scratch-node.ts";

/** Each layer has one file, whose content is its name. An image is named after its layers. */
const layer = (name: string): LayerEntry[] => [{ path: name, type: "file", data: name }];
const imageOf = (...layers: string[]) => `site.test/${layers.join("")}:1`;

async function archiveOf(...layers: string[]): Promise<Buffer> {
  const layout = new OciLayout();
  return layout.archive(
    named(imageOf(...layers), await layout.image(hostArchitecture(), ...layers.map(layer))),
  );
}

for (const snapshotter of ["overlayfs", "native"] as const)
  describe(`lost image content with the ${snapshotter} snapshotter`, { skip: missingContainers }, () =>
    defineTests(snapshotter),
  );

function defineTests(snapshotter: Snapshotter): void {
  const isNative = snapshotter === "native";
  const stack = new AsyncDisposableStack();
  let node: ScratchNode;
  let store: ImageStore;
  let podCount = 0;

  before(async () => {
    node = await startScratchNode(stack, "10.199.131.0/24", { isOnOverlay: isNative });
    store = stack.use(new ImageStore(node.containerd.socket));
  });
  after(() => stack.disposeAsync());

  async function importUnflushed(...layers: string[]): Promise<string> {
    await unpackTar(store.socket, [await archiveOf(...layers)], snapshotter);
    await waitFor("CRI to list the image", () => store.runtime.imageStatus(imageOf(...layers)));
    return imageOf(...layers);
  }

  /** Returns the content of the image's files in an image volume, or the reason why the pod is waiting. */
  async function contentOf(reference: string, pullSecret?: string): Promise<string> {
    const name = `pod-${podCount++}`;
    const { status } = await node.run(name, {
      imagePullSecrets: pullSecret ? [{ name: pullSecret }] : [],
      volumes: [{ name: "image", image: { reference, pullPolicy: pullSecret ? "IfNotPresent" : "Never" } }],
      containers: [shell({ volumeMounts: [{ name: "image", mountPath: "/image" }] })],
    });
    return status?.containerStatuses?.[0]?.state?.waiting?.reason ?? node.sh(name, "cat /image/*");
  }

  /** Native layers also contain their parents' files, so this returns the oldest copy. */
  const fileOf = (name: string) =>
    globSync(
      join(node.directory, `containerd/root/*.${snapshotter}/snapshots/*`, isNative ? "" : "fs", name),
    ).sort(new Intl.Collator("en", { numeric: true }).compare)[0]!;
  const loseLayer = (name: string) =>
    rmSync(join(fileOf(name), isNative ? ".." : "../.."), { recursive: true });
  const blobOf = async (name: string) =>
    (await store.blobs()).path(`sha256:${sha256(gzipSync(await tar(layer(name))))}`);
  const baseChainId = async (name: string) => `sha256:${sha256(await tar(layer(name)))}`;
  const hasBaseLayer = async (name: string) => (await store.layers()).has(await baseChainId(name));
  const startUp = () => prepareImages(node.containerd, quiet);

  test("a lost top layer is unpacked again, and its parent is repaired", async () => {
    const image = await importUnflushed("a", "b");
    truncateSync(fileOf("a"));
    loseLayer("b");
    await startUp();
    assert.equal(await contentOf(image), "ab");
  });

  test("a new layer does not inherit the corruption of an unflushed parent", async () => {
    await importUnflushed("o");
    truncateSync(fileOf("o"));
    await importArchive(store.socket, await archiveOf("o", "p"));
    assert.equal(await contentOf(imageOf("o", "p")), "op");
  });

  test("a lost base layer is unpacked again and flushed, despite an interrupted flush", async () => {
    const images = [await importUnflushed("c", "d"), await importUnflushed("c", "e")];
    // The view stays until its lease expires.
    const viewed = Promise.withResolvers<void>();
    void store.withDirectories(await baseChainId("c"), () => new Promise(() => viewed.resolve()));
    await viewed.promise;
    loseLayer("c");
    await startUp();
    assert.deepEqual(await Promise.all(images.map((image) => contentOf(image))), ["cd", "ce"]);
    assert.equal((await store.layers()).get(await baseChainId("c"))?.isFlushed, true);
  });

  test("an image with a lost blob is absent until it is imported again", async () => {
    const image = await importUnflushed("f");
    rmSync(fileOf("f"));
    rmSync(await blobOf("f"));
    await startUp();
    assert.equal(await contentOf(image), "ErrImageNeverPull");
    await importArchive(store.socket, await archiveOf("f"));
    assert.equal(await contentOf(image), "f");
  });

  test("an image with a lost layer and a corrupt blob is absent", async () => {
    const image = await importUnflushed("g");
    loseLayer("g");
    truncateSync(await blobOf("g"));
    await startUp();
    assert.equal(await contentOf(image), "ErrImageNeverPull");
  });

  test("a pulled image with a lost blob is pulled again", async () => {
    const archive = dockerArchive({
      name: "h",
      architecture: hostArchitecture(),
      entries: layer("h"),
      config: {},
    });
    const registry = await startRegistry(stack, "me:secret", undefined, "127.0.0.1", archive);
    const flags = [`--docker-server=${registry}`, "--docker-username=me", "--docker-password=secret"];
    await node.kubectl.ok(["create", "secret", "docker-registry", "login", ...flags]);
    await store.runtime.pullImage(`${registry}/h:1`, { username: "me", password: "secret" }, undefined);
    rmSync(fileOf("h"));
    rmSync((await store.blobs()).path(await baseChainId("h")));
    await startUp();
    assert.equal(await contentOf(`${registry}/h:1`, "login"), "h");
  });

  test("an image keeps a layer that another image has restored", async () => {
    const [base, derived] = [await importUnflushed("m"), await importUnflushed("m", "n")];
    loseLayer("m");
    await startUp();
    const verified = new VerifiedImages(store.runtime, quiet);
    for (const image of [derived, base]) assert.ok(await verified.imageStatus(image));
    await removeImage(store.socket, derived);
    await ctr(store.socket, ["leases", "create", "--id", "collect"]);
    await ctr(store.socket, ["leases", "delete", "--sync", "collect"]);
    assert.equal(fileOf("n"), undefined);
    assert.ok(await hasBaseLayer("m"));
  });

  test("layers that are flushed, in use or unaffected are kept", async () => {
    await importUnflushed("i");
    await importArchive(store.socket, await archiveOf("j"));
    await store.runtime.viewImage("volume", await importUnflushed("k"));
    await importUnflushed("l");
    for (const name of ["i", "j", "k"]) rmSync(await blobOf(name));
    await startUp();
    assert.deepEqual(await Promise.all(["i", "j", "k", "l"].map(hasBaseLayer)), [false, true, true, true]);
  });
}
