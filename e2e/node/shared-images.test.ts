/** Tests sharing of imported images between one control-plane node and two workers, without a registry. */
import assert from "node:assert/strict";
import { hash, randomBytes } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { after, before, describe, test } from "node:test";
import { gzipSync } from "node:zlib";
import * as resources from "#kube/kinds/resources.ts";
import { imageRoots, unpackTar } from "#node/kubelet/images/ctr.ts";
import { dockerArchive } from "#node/kubelet/images/docker-archive.ts";
import { hostArchitecture } from "#node/kubelet/images/images.ts";
import { named, OciLayout, stamp } from "#node/kubelet/images/oci-layout.test-support.ts";
import { pauseProgram } from "#node/kubelet/images/pause-program.ts";
import { requestKubelet } from "#node/kubelet/image-sharing/blob-transfer.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { hasKubectl, skipUnlessRoot, waitFor } from "../harness/harness.ts";
import { ownDisks, TestLab } from "../harness/lab.ts";
import { outputOf, readerPod } from "./image-reader.ts";

const skip = skipUnlessRoot || (hasKubectl ? false : needs.debianPackages);
const app = "site.test/app:latest";

describe("an imported image", { skip }, () => {
  let lab: TestLab;
  let dir: string;
  before(async () => {
    dir = mkdtempSync(join(tmpdir(), "trivet-images-"));
    lab = await TestLab.up(1, 2, 0, [], ownDisks);
  });
  after(async () => {
    rmSync(dir, { recursive: true, force: true });
    await TestLab.down();
  });

  async function trivet(node: string, ...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await lab.exec(node, ...args);
    assert.equal(code, 0, stderr);
    return stdout + stderr;
  }

  /** Imports an image with new random content. */
  async function importOn(node: string, name: string, ...flags: string[]): Promise<string> {
    const architecture = hostArchitecture();
    const entries = [
      { path: "pause", type: "file", mode: 0o755, data: pauseProgram(architecture) },
      { path: "data", type: "file", data: randomBytes(1 << 20) },
    ] as const;
    const file = join(dir, "image.tar.gz");
    writeFileSync(
      file,
      gzipSync(await dockerArchive({ name, architecture, entries, config: { Entrypoint: ["/pause"] } })),
    );
    return trivet(node, "images", "import", ...flags, file);
  }

  async function digestOn(node: string, name: string): Promise<string | undefined> {
    return (await imageRoots(join(lab.node(node).dataDir, "containerd/c.sock"))).get(name)?.digest;
  }

  async function reaches(node: string, name: string, from: string): Promise<void> {
    const digest = await digestOn(from, name);
    assert.ok(digest);
    await waitFor(`${name} on ${node}`, async () => (await digestOn(node, name)) === digest);
  }

  test("reaches all nodes from a worker, and starts the pods that wait for it", async () => {
    const pods = ["Never", "IfNotPresent", "Always"].map((imagePullPolicy) => ({
      apiVersion: "v1",
      kind: "Pod",
      metadata: { name: imagePullPolicy.toLowerCase() },
      spec: { nodeName: "n1", containers: [{ name: "app", image: "site.test/app", imagePullPolicy }] },
    }));
    await lab.kubectl.waitForServiceAccount();
    await lab.api.apply(...pods);
    await lab.api.waitForList(
      resources.pods,
      {},
      "the pull failures",
      (all) =>
        all.filter(({ status }) => status.containerStatuses?.[0]?.state?.waiting?.reason?.includes("Image"))
          .length === 3,
    );
    assert.match(await importOn("n2", app), /is shared\n/);
    await reaches("n3", app, "n2");
    await lab.api.waitForAll(resources.pods, "Ready");
    await waitFor("the status", async () =>
      (await trivet("n3", "images", "status")).includes("on n1, n2, n3\n"),
    );
    await lab.api.waitForEvent(/pod\/ifnotpresent .*the one imported on n2/);
  });

  test("is replaced by a worker only with approval", async () => {
    const earlier = await digestOn("n1", app);
    const [, approval = ""] = /may not replace.*\n.*: trivet (.*)/.exec(await importOn("n2", app)) ?? [];
    assert.match((await lab.exec("n2", "images", "remove", app)).stderr, /remove it on a control-plane node/);
    assert.equal(await digestOn("n1", app), earlier);
    await trivet("n1", ...approval.split(" "));
    await reaches("n1", app, "n2");
    await reaches("n3", app, "n2");
  });

  test("is served only to nodes, and only if it is shared", async () => {
    const blob = async (node: string, user: string, image: string, offset = 0) => {
      const read = (file: string) => readFileSync(join(lab.node(node).dataDir, "pki", file), "utf8");
      const credentials = {
        ca: read("ca.crt"),
        cert: user && read(`${user}.crt`),
        key: user && read(`${user}.key`),
      };
      const path = `/images/blobs/${await digestOn("n1", image)}?offset=${offset}`;
      return buffer(
        await requestKubelet(
          { ...lab.node("n1"), port: 10250 },
          credentials,
          "GET",
          path,
          new AbortController().signal,
        ),
      );
    };
    const manifest = await blob("n3", "agent", app);
    assert.equal(`sha256:${hash("sha256", manifest)}`, await digestOn("n1", app));
    assert.deepEqual(await blob("n3", "agent", app, 9), manifest.subarray(9));
    await assert.rejects(blob("n1", "admin", app), { code: 403 });
    await assert.rejects(blob("n1", "", app), { code: 403 });
    await importOn("n1", "site.test/local:1", "--local");
    await assert.rejects(blob("n3", "agent", "site.test/local:1"), { code: 404 });
    await trivet("n1", "images", "share", "site.test/local:1");
    await reaches("n3", "site.test/local:1", "n1");
  });

  /** Writes an archive that omits the blobs of one platform, as Docker 29 does. Returns its path. */
  async function partialArchive(name: string, text: string): Promise<string> {
    const layout = new OciLayout();
    const index = layout.index(
      await new OciLayout().image("s390x"),
      await layout.image(hostArchitecture(), stamp(text)),
    );
    const file = join(dir, "partial.tar");
    writeFileSync(file, await layout.archive(named(name, index)));
    return file;
  }

  const createReader = (name: string, ...images: string[]) =>
    lab.api.apply(readerPod(name, images, { nodeName: "n3", restartPolicy: "Never", pullPolicy: "Never" }));

  test("is intact after a power cut, also if the cut comes before the flush", async () => {
    await trivet("n1", "images", "import", await partialArchive("shared:1", "shared,"));
    await reaches("n3", "docker.io/library/shared:1", "n1");
    await trivet("n3", "images", "import", "--local", await partialArchive("local:1", "local,"));
    const layout = new OciLayout();
    const unflushed = named(
      "site.test/unflushed:1",
      await layout.image(hostArchitecture(), stamp("unflushed")),
    );
    await unpackTar(join(lab.node("n3").dataDir, "containerd/c.sock"), [await layout.archive(unflushed)]);
    await lab.do("kill", "n3", "--power");
    await lab.do("start", "n3");
    await createReader("after-cut", "shared:1", "local:1", "site.test/unflushed:1");
    assert.equal(await outputOf(lab.kubectl, "after-cut"), "shared,local,unflushed");
  });

  test("replaces the old image before a pod starts on a node that was down", async () => {
    await trivet("n1", "images", "import", await partialArchive("again:1", "old"));
    await reaches("n3", "docker.io/library/again:1", "n1");
    await lab.do("kill", "n3");
    const importing = trivet("n1", "images", "import", await partialArchive("library/again:1", "new"));
    await waitFor("the new import", async () =>
      /again:1 .*\n.*\n  not on n3/.test(await trivet("n1", "images", "status")),
    );
    await createReader("after-import", "again:1");
    await Promise.all([lab.do("start", "n3"), importing]);
    assert.equal(await outputOf(lab.kubectl, "after-import"), "new");
  });

  test("is shared once the control plane is back, and reaches a restarted node while the importing node is down", async () => {
    await lab.do("kill", "n3");
    await trivet("n1", "images", "remove", "site.test/local:1");
    await lab.do("stop", "n1");
    assert.match(await importOn("n2", "site.test/late:1"), /not shared yet/);
    await lab.do("start", "n1");
    await reaches("n1", "site.test/late:1", "n2");
    await lab.do("kill", "n2", "--power");
    await lab.do("start", "n3");
    await reaches("n3", "site.test/late:1", "n1");
    assert.equal(await digestOn("n3", "site.test/local:1"), undefined);
  });

  test("stays on its node while sharing is disabled", async () => {
    await trivet("n1", "disable", "image-sharing");
    assert.match(await importOn("n1", "site.test/own:1"), /not shared: .*"trivet enable image-sharing"/);
    assert.ok(await digestOn("n3", app), "shared images are kept");
  });
});
