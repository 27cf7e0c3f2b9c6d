import assert from "node:assert/strict";
import { test } from "node:test";
import { parseManifests } from "./documents.ts";

const yaml = (name: string) =>
  `apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: ${name}\ndata:\n  k: |\n    ---\n`;
const items = ["a", "b"].map((name) => ({
  apiVersion: "v1",
  kind: "ConfigMap",
  metadata: { name },
  data: { k: "---\n" },
}));
const plain = `# none\n---\n${yaml("a")}--- # next\n${yaml("b")}---`;
const read = (text: string | Buffer) => parseManifests(Buffer.from(text), "file");

for (const [form, text] of Object.entries({
  "documents, some empty": plain,
  "Windows' UTF-16": Buffer.from(`\ufeff${plain.replaceAll("\n", "\r\n")}`, "utf16le"),
  "documents with end markers": `${yaml("a")}...\n${yaml("b")}...\n`,
  "a stream of JSON": items.map((each) => JSON.stringify(each, undefined, "\t")).join("\n"),
  "JSON objects on one line": items.map((each) => JSON.stringify(each)).join(""),
  "a block scalar without a final newline": `${yaml("a")}---\n${yaml("b").trimEnd()}`,
  "a comment next to the separator": `${yaml("a")}---#next\n${yaml("b")}`,
  "concatenated files with byte order marks": `\ufeff${yaml("a")}\ufeff---\n\ufeff${yaml("b")}`,
  "a file with a comment in Latin-1": Buffer.from(`# Müller\n${plain}`, "latin1"),
  "a list of one kind": JSON.stringify({
    apiVersion: "v1",
    kind: "ConfigMapList",
    items: items.map(({ metadata, data }) => ({ metadata, data })),
  }),
  "objects that spell out the empty group": plain.replaceAll("v1", "/v1"),
  "a List": JSON.stringify({ kind: "List", items }),
}))
  test(`all objects are read from ${form}`, () => assert.deepEqual(read(text), items));

test("JSON may have the escapes that YAML lacks", () => {
  const text = String.raw`{ "apiVersion": "v1", "kind": "A", "metadata": { "name": "a" }, "k": "\/\ud83d\ude00\"}" }`;
  assert.equal(read(text)[0]?.["k"], '/\u{1f600}"}');
});

test("a value in Latin-1 is an error instead of losing its characters", () => {
  assert.throws(() => read(Buffer.from(yaml("a") + "    ü", "latin1")), /line 8: the text is not UTF-8/);
});

test("a missing separator is an error instead of silently dropping an object", () => {
  assert.throws(
    () => read(yaml("a") + yaml("b")),
    /file, line 1: missing "---" separator between two objects/,
  );
});

test("server-populated fields are dropped, and stringData is converted to data", () => {
  const [secret, service] =
    read(`{apiVersion: v1, kind: Secret, metadata: {name: a, uid: b}, stringData: {k: v}}
{apiVersion: apiregistration.k8s.io/v1, kind: APIService, metadata: {name: a}, spec: {caBundle: ""}, status: {}}`);
  assert.deepEqual(secret, {
    apiVersion: "v1",
    kind: "Secret",
    metadata: { name: "a" },
    data: { k: "dg==" },
  });
  assert.deepEqual([service?.["spec"], service?.["status"]], [{}, undefined]);
});
