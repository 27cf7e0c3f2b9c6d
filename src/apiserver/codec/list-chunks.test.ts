import assert from "node:assert/strict";
import { test } from "node:test";
import type { Clock } from "#lib/base/ports.ts";
import { configMap } from "#kube/kinds/core/config-map.ts";
import { Entry, ObjectCodec } from "#apiserver/registry/cache/entry.ts";
import { residentOf } from "#apiserver/registry/cache/evictable-entry.ts";
import type { Resource } from "#apiserver/registry/registry.ts";
import type { ListPage } from "./handler-result.ts";
import { encodeResult } from "./encode.ts";
import { StreamedList } from "./list-body.ts";
import type { Representation } from "./negotiate.ts";

const codec = new ObjectCodec(configMap);
const resource = {
  kind: configMap,
  groupVersion: "v1",
  custom: false,
  conversion: undefined,
} as unknown as Resource;
const clock = { monotonicMs: () => performance.now() } as Clock;
const context = { query: new URLSearchParams(), nowMs: Date.UTC(2026, 0, 1), clock };

function pageOf(count: number, sizeBytes = 900): ListPage {
  const entries = Array.from({ length: count }, (_, index) => {
    const metadata = {
      name: `c-${index}`,
      namespace: "default",
      uid: `uid-${index}`,
      labels: { even: String(index % 2 === 0) },
    };
    const object = {
      kind: "ConfigMap",
      apiVersion: "v1",
      metadata,
      data: { text: "two\nlines: of text\n", filler: "x".repeat(sizeBytes) },
    };
    const value = codec.encode(object);
    const revision = index + 1;
    const stored = { value, modRevision: revision, createRevision: revision, version: 1, lease: "" };
    return Entry.fromKeyValue(codec, "/registry/configmaps/", {
      key: `/registry/configmaps/default/c-${index}`,
      ...stored,
    });
  });
  const load: ListPage["load"] = async (batch) => batch.map(residentOf);
  return { entries, load, resourceVersion: "12345", continue: undefined, remainingItemCount: undefined };
}

const plain: Representation = { format: "json", pretty: false, as: undefined };
const representations: Record<string, Representation> = {
  "pretty JSON": { ...plain, pretty: true },
  YAML: { ...plain, format: "yaml" },
  protobuf: { ...plain, format: "protobuf" },
  "a table": { ...plain, as: { kind: "Table", version: "v1" } },
  "a pretty table": { ...plain, pretty: true, as: { kind: "Table", version: "v1" } },
  "metadata only": { ...plain, as: { kind: "PartialObjectMetadataList", version: "v1" } },
  "metadata as protobuf": {
    ...plain,
    format: "protobuf",
    as: { kind: "PartialObjectMetadataList", version: "v1" },
  },
};

async function bytesOf(list: StreamedList): Promise<Buffer> {
  return Buffer.concat(await Array.fromAsync(list));
}

for (const [title, representation] of Object.entries(representations)) {
  test(`a streamed list has the same bytes as a buffered list: ${title}`, async () => {
    const list = pageOf(300);
    const { body } = encodeResult({ type: "list", resource, list }, representation, context);
    assert.ok(body instanceof StreamedList);
    // A result of type "object" is never streamed, so it provides the expected bytes.
    const items = list.entries.map((entry) => {
      const { kind: _kind, apiVersion: _apiVersion, ...rest } = residentOf(entry).decode();
      return rest;
    });
    const object = { kind: "ConfigMapList", apiVersion: "v1", metadata: { resourceVersion: "12345" }, items };
    const buffered = encodeResult({ type: "object", status: 200, resource, object }, representation, context);
    assert.equal(
      (await bytesOf(body)).toString("latin1"),
      Buffer.from(buffered.body as Uint8Array).toString("latin1"),
    );
  });
}

test("a protobuf list that is too large to keep has the same bytes, and reads its last items twice", async () => {
  const [large, small] = [pageOf(20, 900_000), pageOf(3)];
  const entries = [...large.entries, ...small.entries];
  let loaded = 0;
  const load: ListPage["load"] = (batch) => ((loaded += batch.length), large.load(batch));
  const protobuf: Representation = { ...plain, format: "protobuf" };
  const { body } = encodeResult(
    { type: "list", resource, list: { ...large, entries, load } },
    protobuf,
    context,
  );
  const items = entries.map((entry) => residentOf(entry).decode());
  const object = { kind: "ConfigMapList", apiVersion: "v1", metadata: { resourceVersion: "12345" }, items };
  const buffered = encodeResult({ type: "object", status: 200, resource, object }, protobuf, context);
  assert.ok((await bytesOf(body as StreamedList)).equals(buffered.body as Uint8Array));
  assert.equal(loaded, entries.length + 4);
});

test("encoding a long list yields to the event loop", async () => {
  let nowMs = 0;
  // Each item takes a millisecond.
  const slow = { monotonicMs: () => nowMs++ } as Clock;
  for (const format of ["yaml", "protobuf"] as const) {
    let turns = 0;
    const countTurn = (): void => void (turns++, (next = setImmediate(countTurn)));
    let next = setImmediate(countTurn);
    const result = { type: "list", resource, list: pageOf(300) } as const;
    const { body } = encodeResult(result, { ...plain, format }, { ...context, clock: slow });
    const read = await bytesOf(body as StreamedList);
    clearImmediate(next);
    assert.ok(read.length > 100_000);
    assert.ok(turns >= 40, `${turns} turns`);
  }
});
