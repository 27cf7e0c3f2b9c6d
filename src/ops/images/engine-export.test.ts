import assert from "node:assert/strict";
import { tmpdir } from "node:os";
import { buffer } from "node:stream/consumers";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { run } from "#lib/host/subprocess.ts";
import type { Descriptor } from "#kube/contracts/shared-images.ts";
import { scanArchive } from "#node/kubelet/images/archive-file.ts";
import { sha256 } from "#node/kubelet/images/docker-archive.ts";
import { planImport } from "#node/kubelet/images/import-plan.ts";
import { archiveOfPush } from "./engine-export.ts";
import { PushReceiver } from "./push-receiver.ts";

const manifestType = "application/vnd.oci.image.manifest.v1+json";
const digestOf = (text: string): string => `sha256:${sha256(Buffer.from(text))}`;
const describe = (text: string, mediaType = "application/vnd.oci.image.layer.v1.tar"): Descriptor => ({
  mediaType,
  digest: digestOf(text),
  size: text.length,
});
const config = JSON.stringify({ os: "linux", architecture: "amd64" });

async function repositoryUrlOf(receiver: PushReceiver): Promise<string> {
  return (await receiver.listen()).replace(/^(.*)\/(.*):load$/, "http://$1/v2/$2");
}

async function upload(url: string, text: string, digest = digestOf(text)): Promise<number> {
  const next = ({ headers }: Response) => new URL(headers.get("location")!, url).href;
  const started = await fetch(`${url}/blobs/uploads/`, { method: "POST" });
  const half = await fetch(next(started), { method: "PATCH", body: text.slice(0, 2) });
  return (await fetch(`${next(half)}?digest=${digest}`, { method: "PUT", body: text.slice(2) })).status;
}

async function push(url: string, layers: readonly string[], configText = config): Promise<void> {
  for (const text of [...layers, configText])
    if (!(await fetch(`${url}/blobs/${digestOf(text)}`, { method: "HEAD" })).ok)
      assert.equal(await upload(url, text), 201);
  const manifest = {
    config: describe(configText, "application/vnd.oci.image.config.v1+json"),
    layers: layers.map((text) => describe(text)),
  };
  const options = {
    method: "PUT",
    headers: { "content-type": manifestType },
    body: JSON.stringify(manifest),
  };
  assert.equal((await fetch(`${url}/manifests/load`, options)).status, 201);
}

test("an archive has exactly the layers that the node lacks, and is complete with the node's", () => {
  const layer = fc.record({
    text: fc.stringMatching(/^[a-z]{0,20}$/),
    onNode: fc.constantFrom("absent", "same", "compressed"),
  });
  const property = fc.property(fc.uniqueArray(layer, { selector: ({ text }) => text }), async (layers) => {
    const stored = ({ text, onNode }: (typeof layers)[number]) =>
      describe(onNode === "compressed" ? `GZIP ${text}` : text);
    const present = layers.filter(({ onNode }) => onNode !== "absent");
    const known = new Map(
      present.flatMap((each) =>
        [digestOf(each.text), stored(each).digest].map((key) => [key, stored(each)] as const),
      ),
    );
    await using receiver = new PushReceiver(
      new Map([...known].map(([key, { size }]) => [key, size])),
      tmpdir(),
    );
    const url = await repositoryUrlOf(receiver);
    await upload(url, "UNRELATED");
    await push(
      url,
      layers.map(({ text }) => text),
    );

    const { archive } = await archiveOfPush(receiver, known, (digest) => digest === digestOf(config));
    const contents = await scanArchive(await buffer(archive));
    const isOnNode = (digest: string) => present.some((each) => stored(each).digest === digest);
    const { files } = planImport(contents, { name: "app", architecture: "amd64", isOnNode });
    const root = (JSON.parse(files.get("index.json")!) as { manifests: [Descriptor] }).manifests[0].digest;
    assert.partialDeepStrictEqual(JSON.parse(contents.documents.get(root)!), {
      layers: layers.map(stored),
    });
    const absent = layers.flatMap(({ text, onNode }) => (onNode === "absent" ? digestOf(text) : []));
    assert.deepEqual(
      new Set([...contents.files].flatMap(([path, digest]) => (path.startsWith("blobs/") ? digest : []))),
      new Set([root, digestOf(config), ...absent]),
    );
  });
  return fc.assert(property, { numRuns: 20 });
});

test("an image that the engine did not name is not taken, and a blob must match its digest", async () => {
  await using receiver = new PushReceiver(new Map(), tmpdir());
  const url = await repositoryUrlOf(receiver);
  await push(url, ["layer"]);
  assert.equal(await upload(url, "other", digestOf("layer")), 400);
  assert.equal((await fetch(`${url}x/blobs/uploads/`, { method: "POST" })).status, 404);
  await push(url, ["layer"], JSON.stringify({ os: "linux", config: { Cmd: ["other"] } }));
  await assert.rejects(
    archiveOfPush(receiver, new Map(), (digest) => digest === digestOf(config)),
    /another ID/,
  );
});

test(
  "only root and the engine's user can push",
  { skip: process.getuid?.() !== 0 && needs.root },
  async () => {
    await using receiver = new PushReceiver(new Map(), tmpdir(), 54_321);
    const { port, pathname } = new URL(await repositoryUrlOf(receiver));
    const script = `exec 3<>/dev/tcp/127.0.0.1/${port}
    printf 'POST ${pathname}/blobs/uploads/ HTTP/1.0\\r\\n\\r\\n' >&3; read -r _ status _ <&3; echo $status`;
    const statusFor = (uid: number): Promise<string> =>
      run("setpriv", [`--reuid=${uid}`, "bash", "--norc", "-c", script]);
    assert.deepEqual(await Promise.all([0, 54_321, 54_322].map(statusFor)), ["202\n", "202\n", "403\n"]);
  },
);
