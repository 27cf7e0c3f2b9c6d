import { test } from "node:test";
import assert from "node:assert/strict";
import { listRecordings, readRecording } from "#lib/testing/golden.test-support.ts";
import type { Clock } from "#lib/base/ports.ts";
import { kubernetesMinorVersion } from "#lib/base/version.ts";
import { allKinds } from "#kube/kinds/all.ts";
import type { AnyKind } from "#kube/kinds/kind.ts";
import type { Schema } from "#kube/kinds/schema.ts";
import { OpenApiPublisher } from "./publisher.ts";
import type { PublishedKind } from "./publisher.ts";
import { newPaths, unchangedPart } from "./recorded-schemas.test-support.ts";

type Document = {
  paths: Record<string, Record<string, { operationId?: string; "x-kubernetes-action"?: string }>>;
  components: { schemas: Record<string, Schema> };
};

let expire: (() => void) | undefined;
const clock: Clock = {
  nowMs: () => 0,
  monotonicMs: () => 0,
  setTimer(_delayMs, callback) {
    expire = callback;
    return { cancel: () => {} };
  },
};
const publisher = new OpenApiPublisher({
  kinds: () => allKinds.map((kind) => ({ kind })),
  version: kubernetesMinorVersion,
  clock,
});

function documentOf(path: string): Document {
  const document = publisher.document(path);
  assert.ok(document !== undefined, path);
  return JSON.parse(document.body) as Document;
}

test("the index lists every document with its hash", () => {
  const index = JSON.parse(publisher.index().body) as {
    paths: Record<string, { serverRelativeURL: string }>;
  };
  const hash = publisher.document("apis/apps/v1")?.hash ?? "";
  assert.equal(index.paths["apis/apps/v1"]?.serverRelativeURL, `/openapi/v3/apis/apps/v1?hash=${hash}`);
  assert.match(hash, /^[0-9A-F]{128}$/);
  assert.equal(publisher.document("apis/none/v1"), undefined);
});

test("every $ref resolves and has no sibling keys", () => {
  const { components } = documentOf("api/v1");
  const check = (value: unknown): void => {
    if (typeof value !== "object" || value === null) return;
    if ("$ref" in value) {
      assert.equal(Object.keys(value).length, 1);
      assert.ok(
        String(value.$ref).slice("#/components/schemas/".length) in components.schemas,
        String(value.$ref),
      );
    }
    for (const each of Object.values(value)) check(each);
  };
  check(components.schemas);
});

test("a custom kind is published with its own schema", () => {
  const schema: Schema = { type: "object", properties: { spec: { type: "object" } } };
  const kind = {
    ...(allKinds.find((each) => each.kind === "ConfigMap") ?? assert.fail()),
    group: "example.com",
    kind: "Widget",
    plural: "widgets",
  };
  const custom = new OpenApiPublisher({ kinds: () => [{ kind, schema }], version: "1.32", clock });
  const document = JSON.parse(custom.document("apis/example.com/v1")?.body ?? "") as Document & {
    info: unknown;
  };
  assert.deepEqual(document.info, { title: "Kubernetes CRD Swagger", version: "v0.1.0" });
  assert.deepEqual(document.components.schemas["com.example.v1.Widget"]?.properties?.["spec"], {
    type: "object",
  });
  assert.ok("/apis/example.com/v1/namespaces/{namespace}/widgets/{name}" in document.paths);
});

test("a CRD change rebuilds only the document of its own group version", () => {
  const kinds = allKinds.map((kind): PublishedKind => ({ kind }));
  const crdPublisher = new OpenApiPublisher({ kinds: () => kinds, version: "1.32", clock });
  const widget = {
    ...allKinds[0],
    group: "example.com",
    version: "v1",
    kind: "Widget",
    plural: "widgets",
  } as AnyKind;
  const documents = () => ["api/v1", "apis/example.com/v1"].map((path) => crdPublisher.document(path));
  const change = (schema: Schema): void => {
    kinds.splice(allKinds.length, 1, { kind: widget, schema });
    crdPublisher.invalidate();
  };
  change({ type: "object" });
  const [core, first] = documents();
  const index = crdPublisher.index();
  change({ type: "object", properties: { size: { type: "integer" } } });
  const [sameCore, second] = documents();
  assert.equal(sameCore, core);
  assert.notEqual(second?.hash, first?.hash);
  assert.notEqual(crdPublisher.index().hash, index.hash);
  kinds.pop();
  crdPublisher.invalidate();
  assert.deepEqual(documents(), [core, undefined]);
});

test("OpenAPI v2 omits the properties of schemas that preserve unknown fields", () => {
  const text: Schema = { type: "string" };
  const open = {
    type: "object",
    "x-kubernetes-preserve-unknown-fields": true,
    properties: { a: text },
  } as const;
  const configMap = allKinds.find((each) => each.kind === "ConfigMap") ?? assert.fail();
  const kinds = (["Open", "Closed"] as const).map((name) => ({
    kind: { ...configMap, group: "example.com", kind: name, plural: name.toLowerCase() },
    schema:
      name === "Open" ? open : { type: "object", properties: { open, none: { ...open, nullable: true } } },
  }));
  const custom = new OpenApiPublisher({ kinds: () => kinds as never, version: "1.32", clock });
  const { definitions } = JSON.parse(custom.v2().body) as { definitions: Record<string, Schema> };
  const { "x-kubernetes-group-version-kind": _identity, ...root } = definitions["com.example.v1.Open"] ?? {};
  assert.deepEqual(root, { type: "object" });
  const { open: nested, none } = definitions["com.example.v1.Closed"]?.properties ?? {};
  assert.deepEqual(nested, { "x-kubernetes-preserve-unknown-fields": true });
  assert.deepEqual(none, { "x-kubernetes-preserve-unknown-fields": true });
});

test("OpenAPI v2 has the same definitions", () => {
  const v2 = JSON.parse(publisher.v2().body) as { definitions: Record<string, unknown>; paths: object };
  assert.ok("io.k8s.api.core.v1.Pod" in v2.definitions);
  assert.doesNotMatch(JSON.stringify(v2), /components\/schemas/);
});

test("paths, operation IDs and schemas match upstream's", () => {
  const folder = "facts/openapi-v3/";
  let same = 0;
  const differences: string[] = [];
  const count = (isSame: boolean, label: string) => {
    if (isSame) same++;
    else differences.push(label);
  };
  for (const file of listRecordings(folder)) {
    if (/index|openid|dot-well/.test(file)) continue;
    const path = file.slice(folder.length, -".json".length).replaceAll("_", "/");
    const recorded = JSON.parse(readRecording(file)) as Document;
    const generated = documentOf(path);
    for (const [name, schema] of Object.entries(recorded.components.schemas))
      count(sameSchema(name, generated.components.schemas[name], schema), `${path} schema ${name}`);
    for (const [name, item] of Object.entries(recorded.paths))
      for (const [method, operation] of Object.entries(item))
        count(
          sameJson(generated.paths[name]?.[method], operation),
          `${path} ${name} ${method} ${operation.operationId ?? ""}`,
        );
  }
  assert.deepEqual(differences, []);
  assert.ok(same >= 2080, `only ${same} entries match`);
});

test("OpenAPI v2 has upstream's paths and definitions", () => {
  type V2 = { paths: Record<string, unknown>; definitions: Record<string, Schema> };
  // The name of a shared parameter ends in a hash of its content, including the description, so strip the hash.
  const read = (text: string) => JSON.parse(text.replace(/(#\/parameters\/\w+)-[\w-]{8}/g, "$1")) as V2;
  const recorded = read(readRecording("facts/openapi-v2.json"));
  const generated = read(publisher.v2().body);
  const differing = [
    ...Object.keys({ ...recorded.paths, ...generated.paths }).filter(
      (name) => !newPaths.test(name) && !sameJson(generated.paths[name], recorded.paths[name]),
    ),
    ...Object.keys(recorded.definitions).filter(
      (name) => !sameSchema(name, generated.definitions[name], recorded.definitions[name]),
    ),
  ];
  // Upstream also registers these kinds for groups that it does not serve.
  assert.deepEqual(
    differing,
    ["DeleteOptions", "WatchEvent"].map((kind) => `io.k8s.apimachinery.pkg.apis.meta.v1.${kind}`),
  );
});

function sameSchema(name: string, generated: Schema | undefined, recorded: Schema | undefined): boolean {
  return sameJson(unchangedPart(name, generated), unchangedPart(name, recorded));
}

function sameJson(left: unknown, right: unknown): boolean {
  const normalize = (value: unknown): unknown => {
    if (Array.isArray(value)) return value.map(normalize);
    if (typeof value !== "object" || value === null) return value;
    // A $ref with a description is wrapped in `allOf`. Unwrap it, because Trivet describes one more field than
    // upstream.
    const { allOf, ...rest } = value as Schema;
    return Object.fromEntries(
      Object.entries(allOf?.[0]?.$ref === undefined ? value : { ...rest, ...allOf[0] })
        .filter(([key, each]) => !(key === "description" && typeof each === "string"))
        .sort(([a], [b]) => (a < b ? -1 : 1))
        .map(([key, each]) => [key, normalize(each)]),
    );
  };
  return JSON.stringify(normalize(left)) === JSON.stringify(normalize(right));
}

test("an idle document is evicted and rebuilt with the same hash", () => {
  const index = publisher.index();
  const before = publisher.document("apis/apps/v1");
  expire?.();
  const after = publisher.document("apis/apps/v1");
  assert.notEqual(after, before);
  assert.deepEqual(after, before);
  assert.deepEqual(publisher.index(), index);
});

test("a CRD does not replace the definition of a built-in kind", () => {
  const builtIn = allKinds.find(({ kind }) => kind === "RuntimeClass")!;
  const impostor = { kind: { ...builtIn, group: "node.api.k8s.io" }, schema: { type: "object" } };
  const kinds = () => [...allKinds.map((kind) => ({ kind })), impostor] as PublishedKind[];
  const { body } = new OpenApiPublisher({ kinds, version: kubernetesMinorVersion, clock }).v2();
  assert.ok(JSON.parse(body).definitions["io.k8s.api.node.v1.RuntimeClass"].properties.handler);
});
