/**
 * Cuts a node's power at random moments while it pulls or imports images. Each image must then have its full content, if
 * necessary after the interrupted import is repeated. TRIVET_POWER_CUTS sets the number of cuts in each test.
 */
import assert from "node:assert/strict";
import { randomInt } from "node:crypto";
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { flushTrees } from "#lib/host/flush-trees.ts";
import { dockerArchive } from "#node/kubelet/images/docker-archive.ts";
import type { LayerEntry } from "#node/kubelet/images/docker-archive.ts";
import { ImageStore } from "#node/kubelet/images/image-store.ts";
import { hostArchitecture } from "#node/kubelet/images/images.ts";
import { named, OciLayout } from "#node/kubelet/images/oci-layout.test-support.ts";
import { openLab } from "#lab/lab.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { skipUnlessRoot, waitTimeoutMs } from "../harness/harness.ts";
import { ownDisks, TestLab } from "../harness/lab.ts";
import { outputOf, readerPod } from "./image-reader.ts";
import { startRegistry } from "./pod-files/registry.ts";

const cuts = Number(process.env["TRIVET_POWER_CUTS"] ?? 30);
const imagesPerCut = 10;
const worker = "n2";
const layer = (path: string, data: string): LayerEntry[] => [{ path, type: "file", data }];
const namesOf = (pod: string) => Array.from({ length: imagesPerCut }, (_, index) => `${pod}-${index}`);

describe("images are intact after power cuts", { skip: skipUnlessRoot }, () => {
  let lab: TestLab;
  let containerdDir: string;
  before(async () => {
    lab = await TestLab.up(1, 1, 0, [], ownDisks);
    containerdDir = join(lab.node(worker).dataDir, "containerd");
    await lab.kubectl.waitForServiceAccount();
  });
  after(() => TestLab.down());

  /** Starts `work`, cuts the power once it has unpacked up to `layerCount` layers, and boots the node again. */
  async function cutPowerDuring<T>(layerCount: number, work: () => Promise<T>): Promise<T> {
    using store = new ImageStore(join(containerdDir, "c.sock"));
    const [hosts, earlier] = [await openLab(), await store.layers()];
    const target = 1 + randomInt(layerCount);
    const working = work();
    await until(
      async () => new Set((await store.layers()).keys()).difference(earlier).size >= target,
      `${target} new layers`,
      { timeoutMs: waitTimeoutMs, intervalMs: 20 },
    );
    // The CLI would take longer to start than the remaining layers take to unpack.
    await hosts.kill(worker, { power: true });
    await lab.do("start", worker);
    const ready = await lab.exec(worker, "status", "--wait-ready");
    assert.equal(ready.code, 0, ready.stderr);
    return await working;
  }

  const createReader = (name: string, images: string[]) =>
    lab.kubectl.apply(
      readerPod(name, images, { nodeName: worker, restartPolicy: "OnFailure", pullPolicy: "IfNotPresent" }),
    );

  async function readAndDelete(pod: string): Promise<string> {
    const output = await outputOf(lab.kubectl, pod);
    await lab.kubectl.ok(["delete", "pod", pod]);
    return output;
  }

  /** Returns the image's reference. */
  async function serveImage(stack: AsyncDisposableStack, name: string): Promise<string> {
    const archive = dockerArchive({
      name,
      architecture: hostArchitecture(),
      entries: layer("a", name),
      config: {},
    });
    const address = await startRegistry(
      stack,
      "me:secret",
      undefined,
      (await openLab()).machineAddress,
      archive,
    );
    const directory = join(containerdDir, "certs.d", `${name}.test`);
    mkdirSync(directory, { recursive: true });
    writeFileSync(
      join(directory, "hosts.toml"),
      `server = "http://${address}"\n[header]\nauthorization = "Basic ${btoa("me:secret")}"\n[host]\n`,
    );
    await flushTrees([directory]);
    return `${name}.test/image:1`;
  }

  test("during pulls", async () => {
    for (let cut = 0; cut < cuts; cut++) {
      await using stack = new AsyncDisposableStack();
      const pod = `pull-${cut}`;
      const images = await Promise.all(namesOf(pod).map((name) => serveImage(stack, name)));
      await cutPowerDuring(imagesPerCut, () => createReader(pod, images));
      // The first pod must finish too, but the cut may have taken its log.
      await readAndDelete(pod);
      await createReader(pod, images);
      assert.equal(await readAndDelete(pod), namesOf(pod).join(""));
    }
  });

  test("during imports", async () => {
    using directory = mkdtempDisposableSync(join(tmpdir(), "trivet-images-"));
    const file = join(directory.path, "images.tar");
    const importFile = () => lab.exec(worker, "images", "import", "--local", file);
    for (let cut = 0; cut < cuts; cut++) {
      const pod = `import-${cut}`;
      const layout = new OciLayout();
      const manifests = await Array.fromAsync(namesOf(pod), async (name) =>
        named(`${name}:1`, await layout.image(hostArchitecture(), layer("a", name), layer("b", name))),
      );
      writeFileSync(file, await layout.archive(...manifests));
      await cutPowerDuring(2 * imagesPerCut, importFile);
      // containerd names all images before it unpacks the first, so they must also work without a second import.
      if (cut % 2 === 1) {
        const { code, stderr } = await importFile();
        assert.equal(code, 0, stderr);
      }
      await createReader(
        pod,
        namesOf(pod).map((name) => `${name}:1`),
      );
      assert.equal(
        await readAndDelete(pod),
        namesOf(pod)
          .map((name) => name + name)
          .join(""),
      );
    }
  });
});
