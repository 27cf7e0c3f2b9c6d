import assert from "node:assert/strict";
import { beforeEach, describe, test } from "node:test";
import { GrpcError } from "#lib/grpc/errors.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { defaultSettings } from "#node/config/settings.ts";
import { until } from "#lib/testing/until.test-support.ts";
import type { RuntimeImage } from "./cri/messages.ts";
import { ImageError, ImagePuller } from "./image-puller.ts";
import { container, podOf } from "./plan/pod-fixture.test-support.ts";
import type { PullControl } from "./pulls/transfers.ts";
import { PullRecords } from "./pulls/pull-records.ts";

/** A fake registry and local image store. */
class FakeImages {
  present = new Set<string>();
  registry = new Set<string>();
  pulls = 0;
  controls: PullControl[] = [];
  /** Pulls block until this promise resolves. */
  gate: Promise<void> = Promise.resolve();

  imageStatus(image: string): Promise<RuntimeImage | undefined> {
    const found = { id: "sha256:1", repoTags: [image], repoDigests: [], size: "42", uid: null, username: "" };
    return Promise.resolve(this.present.has(image) ? found : undefined);
  }

  async pullImage(image: string, _auth: unknown, _sandbox: unknown, control: PullControl): Promise<string> {
    this.controls.push(control);
    this.pulls++;
    await this.gate;
    if (!this.registry.has(image)) throw new GrpcError("NotFound", "not found");
    this.present.add(image);
    return "sha256:1";
  }
}

describe("ImagePuller", () => {
  let images: FakeImages;
  let puller: ImagePuller;
  let nowMs: number;
  let events: string[];

  beforeEach(() => {
    images = new FakeImages();
    nowMs = 0;
    events = [];
    puller = new ImagePuller(images, { nowMs: () => nowMs, monotonicMs: () => nowMs });
  });

  function ensure(
    image: string,
    imagePullPolicy = "IfNotPresent",
    uid = "u-1",
    signal = new AbortController().signal,
  ) {
    return puller.ensure({
      pod: podOf({}, { uid }),
      container: container("main", { image, imagePullPolicy }),
      sandbox: undefined,
      secret: () => undefined,
      event: (_type, reason, message) => events.push(`${reason}: ${message}`),
      signal,
    });
  }

  const reason = (expected: string) => (error: unknown) =>
    error instanceof ImageError && error.reason === expected;

  test("a missing pull secret is reported only after a failed pull", async () => {
    const pod = podOf({ imagePullSecrets: [{ name: "gone" }] });
    const event = (_type: string, why: string) => void events.push(why);
    const request = {
      pod,
      sandbox: undefined,
      secret: () => undefined,
      event,
      signal: new AbortController().signal,
    };
    const pull = (image: string) => puller.ensure({ ...request, container: container("main", { image }) });
    images.registry.add("site.test/a:1");
    await pull("site.test/a:1");
    await assert.rejects(pull("site.test/b:1"), reason("ErrImagePull"));
    await assert.rejects(pull("site.test/b:1"), reason("ImagePullBackOff"));
    assert.deepEqual(events, [
      "Pulling",
      "Pulled",
      "Pulling",
      "Failed",
      "FailedToRetrieveImagePullSecret",
      "BackOff",
    ]);
  });

  test("an image that the runtime cannot inspect is the container's waiting reason", async () => {
    images.imageStatus = () => Promise.reject(new GrpcError("Unknown", "damaged record"));
    await assert.rejects(ensure("site.test/a:1"), reason("ImageInspectError"));
    assert.match(events.join(), /^InspectFailed: Failed to inspect image ".*": .*damaged record$/);
  });

  test("under the Always policy, an image that cannot be inspected is pulled", async (t) => {
    images.registry.add("site.test/a:1");
    const { mock } = t.mock.method(images, "imageStatus");
    mock.mockImplementationOnce(() => Promise.reject(new GrpcError("Unknown", "damaged record")));
    assert.equal((await ensure("site.test/a:1", "Always")).id, "sha256:1");
  });

  test("waits for an imported image under every policy, but Always tries the registry first", async () => {
    puller = new ImagePuller(
      images,
      { nowMs: () => 0, monotonicMs: () => 0 },
      {
        ensureCopied: async (name) => images.present.add(name).has(name),
        outdatedReason: async () => undefined,
        fallbackImport: async (_name, always) => (always ? { node: "n1" } : undefined),
      },
    );
    await ensure("site.test/a:1", "Never");
    await ensure("site.test/b:1", "IfNotPresent");
    assert.equal(images.pulls, 0);
    await ensure("site.test/c:1", "Always");
    assert.equal(images.pulls, 1);
    assert.match(events.at(-1) ?? "", /cannot be pulled: using the one imported on n1/);
  });

  test("never uses an image that a later import has replaced", async () => {
    puller = new ImagePuller(
      images,
      { nowMs: () => 0, monotonicMs: () => 0 },
      {
        ensureCopied: async () => true,
        outdatedReason: async () => "no node has it",
        fallbackImport: async () => ({ node: "n1" }),
      },
    );
    images.present.add("app:1");
    for (const policy of ["Never", "IfNotPresent"])
      await assert.rejects(ensure("app:1", policy), /latest import .* no node has it/);
    assert.equal(images.pulls, 0);
    await assert.rejects(ensure("app:1", "Always"), /not found/);
  });

  test("immediately uses an image that is imported while its pull hangs", async () => {
    images.gate = new Promise(() => undefined);
    const ensured = ensure("app:1");
    await until(() => images.pulls === 1, "the pull");
    images.present.add("app:1");
    puller.notifyImageArrived("docker.io/library/app:1");
    assert.equal((await ensured).id, "sha256:1");
  });

  test("denies other pods an image whose pull hangs, unless the local image is an import", async (t) => {
    const directory = temporaryDirectory(t);
    const settings = () => defaultSettings;
    let imported: { node: string } | undefined = undefined;
    const records = new PullRecords({
      directory,
      settings: () => ({}),
      isEnabledByDefault: async () => true,
      imageIds: async () => [],
    });
    puller = new ImagePuller(
      images,
      { nowMs: () => 0, monotonicMs: () => 0 },
      {
        ensureCopied: async () => false,
        outdatedReason: async () => undefined,
        fallbackImport: async (_name, always) => (always ? imported : undefined),
      },
      undefined,
      { settings, records },
    );
    images.gate = new Promise(() => undefined);
    let isUsed = false;
    void ensure("app:1").then(() => (isUsed = true));
    await until(() => images.pulls === 1, "the pull");
    images.present.add("app:1");
    await assert.rejects(ensure("app:1", "Never", "u-2"), reason("ErrImageNeverPull"));
    imported = { node: "n1" };
    puller.notifyImageArrived("docker.io/library/app:1");
    await until(() => isUsed, "the import to be used");
  });

  test("does not pull an image that is present", async () => {
    images.present.add("app:1");
    await ensure("app:1");
    assert.deepEqual(events, [
      'Pulled: Container image "app:1" already present on machine and can be accessed by the pod',
    ]);
    assert.equal(images.pulls, 0);
  });

  test("pulls once for concurrent requests", async () => {
    images.registry.add("app:1");
    await Promise.all([ensure("app:1"), ensure("app:1", "IfNotPresent", "u-2")]);
    assert.equal(images.pulls, 1);
  });

  test("does not pull under the Never policy", async () => {
    await assert.rejects(ensure("app:1", "Never"), reason("ErrImageNeverPull"));
  });

  test("contacts the registry under the Always policy even if the image is present", async () => {
    images.present.add("app:1");
    await assert.rejects(ensure("app:1", "Always"), reason("ErrImagePull"));
  });

  test("retries a failed pull with exponential back-off", async () => {
    await assert.rejects(ensure("app:1"), reason("ErrImagePull"));
    await assert.rejects(ensure("app:1"), reason("ImagePullBackOff"));
    nowMs = 10_000;
    await assert.rejects(ensure("app:1"), reason("ErrImagePull"));
    nowMs = 29_000;
    await assert.rejects(ensure("app:1"), reason("ImagePullBackOff"));
    assert.ok(
      events.includes('Failed: Failed to pull image "app:1": rpc error: code = NotFound desc = not found'),
    );
    assert.ok(events.includes('BackOff: Back-off pulling image "app:1"'));
    assert.equal(images.pulls, 2);
  });

  test("continues a pull for other pods when one pod terminates", async () => {
    images.registry.add("app:1");
    let open = () => undefined as void;
    images.gate = new Promise((resolve) => {
      open = resolve;
    });
    const abort = new AbortController();
    const first = ensure("app:1", "IfNotPresent", "u-1", abort.signal);
    const second = ensure("app:1", "IfNotPresent", "u-2");
    const rejection = assert.rejects(first, /timed out or was cancelled/);
    abort.abort();
    await rejection;
    open();
    await second;
    assert.equal(images.pulls, 1);
  });

  test("reports progress to the waiting pods, and cancels a pull when the last one terminates", async () => {
    images.registry.add("app:1");
    images.gate = new Promise(() => {});
    const pods = ["u-1", "u-2"].map((uid) => {
      const abort = new AbortController();
      return { abort, ended: assert.rejects(ensure("app:1", "Always", uid, abort.signal), /cancelled/) };
    });
    const control = await until(() => images.controls[0], "the pull");
    for (const [index, { abort, ended }] of pods.entries()) {
      assert.equal(control.signal.aborted, false);
      events = [];
      control.onProgress("half");
      assert.deepEqual(
        events,
        pods.slice(index).map(() => 'Pulling: Pulling image "app:1": half'),
      );
      abort.abort();
      await ended;
    }
    assert.equal(control.signal.aborted, true);
    images.gate = Promise.resolve();
    await ensure("app:1", "Always", "u-3");
    assert.equal(images.pulls, 2);
  });

  test("rejects an invalid image name", async () => {
    await assert.rejects(ensure("Not An Image"), reason("InvalidImageName"));
  });
});
