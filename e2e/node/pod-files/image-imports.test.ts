/** Tests image imports on a real containerd: names, partial archives and corrupt layers. */
import assert from "node:assert/strict";
import { globSync, readFileSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { gzipSync } from "node:zlib";
import { imageRoots, unpackTar } from "#node/kubelet/images/ctr.ts";
import { sha256, tar } from "#node/kubelet/images/docker-archive.ts";
import type { LayerEntry } from "#node/kubelet/images/docker-archive.ts";
import {
  ensurePauseImage,
  exportImages,
  hostArchitecture,
  importArchive,
  listImages,
  pauseImageName,
  removeImage,
} from "#node/kubelet/images/images.ts";
import { named, OciLayout, stamp } from "#node/kubelet/images/oci-layout.test-support.ts";
import { sharedLibraries } from "#node/kubelet/images/shared-libraries.ts";
import { findExecutable } from "#lib/host/paths.ts";
import { qualifyShortNames } from "#node/kubelet/images/short-names-migration.ts";
import { nodePaths } from "#cluster/state/paths.ts";
import { ImageStore } from "#node/kubelet/images/image-store.ts";
import { missingContainers, quiet } from "../../harness/containers.ts";
import { waitFor } from "../../harness/harness.ts";
import { startScratchNode } from "./scratch-node.ts";
import type { ScratchNode } from "./scratch-node.ts";

describe("image imports", { skip: missingContainers }, () => {
  const stack = new AsyncDisposableStack();
  let node: ScratchNode;
  let socket: string;
  let store: ImageStore;
  let busybox: string;
  let base: LayerEntry[];
  let podCount = 0;

  before(async () => {
    node = await startScratchNode(stack, "10.199.117.0/24");
    socket = node.containerd.socket;
    store = stack.use(new ImageStore(socket));
    busybox = findExecutable("busybox")!;
    base = [busybox, ...(await sharedLibraries(busybox))].map((path) => ({
      path: path.slice(1),
      type: "file",
      mode: 0o755,
      data: readFileSync(path),
    }));
  });
  after(() => stack.disposeAsync());

  async function build(name: string, text: string, ...moreLayers: LayerEntry[][]): Promise<Buffer> {
    const layout = new OciLayout();
    return layout.archive(
      named(name, await layout.image(hostArchitecture(), base, stamp(text), ...moreLayers)),
    );
  }

  /** Imports as release 0.2.0 did: names are not qualified, and layers are not flushed. */
  async function importAsBefore(name: string, text: string): Promise<void> {
    const { length } = await listImages(socket);
    await unpackTar(socket, [await build(name, text)]);
    await waitFor("CRI to list the image", async () => (await listImages(socket)).length > length);
  }

  /** Returns the content of /stamp in a pod of the image, or the reason why the pod is waiting. */
  async function stampOf(image: string): Promise<string> {
    const name = `pod-${podCount++}`;
    const command = [busybox, "sleep", "600"];
    const { status } = await node.run(name, {
      containers: [{ name, image, imagePullPolicy: "Never", command }],
    });
    return (
      status?.containerStatuses?.[0]?.state?.waiting?.reason ??
      node.kubectl.ok(["exec", name, "--", busybox, "cat", "/stamp"])
    );
  }

  const unpacked = (file: string) =>
    globSync(join(node.directory, "containerd/root/*.overlayfs/snapshots/*/fs", file));
  const emptyStamp = (text: string) =>
    truncateSync(unpacked("stamp").find((path) => readFileSync(path, "utf8") === text)!);

  test("a short name replaces the image of its qualified name, and names are removed one by one", async () => {
    await importArchive(socket, await build("docker.io/library/app:1", "old"));
    assert.deepEqual(await importArchive(socket, await build("app:1", "new")), ["docker.io/library/app:1"]);
    await importArchive(socket, await build("latest", "new"), { name: "site.test/app:1" });
    assert.equal(await stampOf("app:1"), "new");
    await removeImage(socket, "app:1");
    assert.equal(await stampOf("app:1"), "ErrImageNeverPull");
    assert.equal(await stampOf("site.test/app:1"), "new");
  });

  test("a name is not treated as an image ID prefix", async () => {
    const [image] = await listImages(socket);
    await assert.rejects(removeImage(socket, image!.id.slice(7, 11)), /is not on this node/);
  });

  test("an index is imported with the platforms that the archive has, also after an export", async () => {
    const layout = new OciLayout();
    const absent = await new OciLayout().image("s390x", stamp("absent"));
    const own = await layout.image(hostArchitecture(), base, stamp("own"));
    const foreign = await layout.image("riscv64", stamp("foreign"));
    const archive = await layout.archive(
      named("site.test/both:1", layout.index(absent, own, foreign)),
      named("site.test/foreign:1", layout.index(absent, foreign)),
    );
    assert.equal((await importArchive(socket, archive)).length, 2);
    const file = join(node.directory, "exported.tar");
    await exportImages(socket, file, ["site.test/both:1"]);
    await removeImage(socket, "site.test/both:1");
    await importArchive(socket, file);
    assert.equal(await stampOf("site.test/both:1"), "own");
  });

  test("importing again repairs a layer that a container uses", async () => {
    const many = Array.from({ length: 70 }, (_, index): LayerEntry => ({
      path: `${index}`,
      type: "file",
      data: "x",
    }));
    const archive = await build("used:1", "used", many, [{ path: ".wh.0", type: "file" }]);
    await importArchive(socket, archive);
    emptyStamp("used");
    assert.equal(await stampOf("used:1"), "");
    await importArchive(socket, archive);
    assert.equal(await stampOf("used:1"), "used");
  });

  test("a layer that was never flushed is repaired before its first use", async () => {
    await importAsBefore("site.test/unflushed:1", "unflushed");
    emptyStamp("unflushed");
    assert.equal(await stampOf("site.test/unflushed:1"), "unflushed");
  });

  test("an image that cannot be repaired is absent until it is imported again", async () => {
    const name = "site.test/lost:1";
    await importAsBefore(name, "lost");
    emptyStamp("lost");
    truncateSync((await store.blobs()).path(`sha256:${sha256(gzipSync(await tar(stamp("lost"))))}`));
    assert.equal(await stampOf(name), "ErrImageNeverPull");
    assert.equal((await imageRoots(socket)).has(name), false);
    await importArchive(socket, await build(name, "lost"));
    assert.equal(await stampOf(name), "lost");
  });

  test("importing again replaces a corrupt blob", async () => {
    const [name = ""] = await importArchive(socket, await build("blob:1", "blob"));
    truncateSync((await store.blobs()).path((await imageRoots(socket)).get(name)!.digest));
    await importArchive(socket, await build(name, "blob"));
    assert.equal(await stampOf(name), "blob");
  });

  test("short names of an earlier release are qualified, and the later import wins", async () => {
    await importAsBefore("docker.io/library/one:1", "one, old");
    await importAsBefore("one:1", "one, new");
    await importAsBefore("two:1", "two, old");
    await importAsBefore("docker.io/library/two:1", "two, new");
    await qualifyShortNames(nodePaths(node.directory), quiet);
    await node.containerd.withRestarts(() => ensurePauseImage(socket, quiet));
    assert.deepEqual([await stampOf("one:1"), await stampOf("two:1")], ["one, new", "two, new"]);
    const names = (await listImages(socket)).flatMap((each) => each.names);
    assert.equal(new Set(names).size, names.length);
  });

  test("a corrupt pause image of an earlier release is repaired at startup", async () => {
    const [path = ""] = unpacked("pause");
    const intact = readFileSync(path);
    // Running sandboxes keep the binary from being truncated.
    rmSync(path);
    writeFileSync(path, "", { mode: 0o755 });
    for (const chainId of await store.runtime.imageDiffIds(pauseImageName))
      await store.setFlushed(chainId, false);
    await ensurePauseImage(socket, quiet);
    assert.deepEqual(readFileSync(path), intact);
  });
});
