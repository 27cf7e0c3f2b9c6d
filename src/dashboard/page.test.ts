/** Tests the page's pure modules. `e2e/dashboard` tests the rest in a browser. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { durationMs, inPreviousOrder, createRowMatcher, sortedBy } from "./page/list/rows.ts";
import { fitWidths } from "./page/list/widths.ts";
import { maxLogLines, LogBuffer } from "./page/logs/log-buffer.ts";
import { merge } from "./page/object/merge.ts";
import { relationsOf } from "./page/object/relations.ts";
import { simulateFailure } from "./page/overview/member-diagram.ts";
import { cursorContextAt, Schemas } from "./page/parts/schema.ts";
import { fromYaml, lintManifest, toYaml } from "./page/parts/yaml.ts";
import { formatBytes, formatCores, toneOf } from "./page/format.ts";

test("merging an edit keeps concurrent changes and reports conflicting fields", () => {
  const spec = (replicas: number, image: string, ...more: object[]) => ({
    replicas,
    containers: [{ name: "a", image }, ...more],
  });
  const merged = merge<object>({ ...spec(1, "1"), gone: 1 }, spec(2, "2"), {
    ...spec(3, "1", { name: "b" }),
    gone: 1,
    status: "new",
  });
  assert.deepEqual(merged, {
    value: { ...spec(2, "2", { name: "b" }), status: "new" },
    conflicts: ["replicas"],
  });
  assert.deepEqual(merge({ args: ["a"] }, { args: ["b"] }, { args: ["c"] }).conflicts, ["args"]);
});

test("YAML is parsed like kubectl parses it, and strings survive a round trip", () => {
  const head = "apiVersion: v1\nkind: X\nmetadata: {}\n";
  const [read] = fromYaml(`${head}mode: 0644\nflag: yes\nday: 2026-01-02\ntime: 12:30\n---\n`);
  assert.deepEqual(Object.values(read!).slice(3), [420, true, "2026-01-02", "12:30"]);
  const [words] = fromYaml(`${head}words: [., e1, 12e4567, +., 0o17, 1_0]\n`);
  assert.deepEqual(words!["words"], [".", "e1", "12e4567", "+.", 15, 10]);
  assert.equal(fromYaml('{"apiVersion": "v1", "kind": "X", "metadata": {}, "a": "\\/"}')[0]!["a"], "/");
  const data = Object.fromEntries(
    ["on", "n", "0644", "1e3", "null", "", "a\n b\n", "<<", "2026-01-02T03:04:05Z"].map((each) => [
      each,
      each,
    ]),
  );
  const numbers = [1, 0.5, 2n ** 53n + 1n, 2n ** 63n - 1n, -(2n ** 63n)];
  const object = { apiVersion: "v1", kind: "X", metadata: {}, data, numbers };
  assert.deepEqual(fromYaml(toYaml(object)), [object]);
  assert.throws(() => fromYaml("just words"), /apiVersion, kind and metadata/);
  assert.throws(() => fromYaml(`${head}a: [`), /^Error: Line 4: /);
});

test("no text changes on its way through the editor", async () => {
  const pieces = [
    "\n",
    "\r",
    " ",
    "\t",
    "#",
    ": ",
    "- ",
    "---",
    "...",
    "'",
    '"',
    "\\",
    ".",
    "e",
    "1",
    "é😀",
    "{",
    "}",
  ];
  const text = fc.string({
    unit: fc.constantFrom(...pieces, "\u0085", "\u2028", "long ".repeat(9)),
    maxLength: 12,
  });
  await fc.assert(
    fc.property(text, text, text, (key, value, item) => {
      const object = {
        apiVersion: "v1",
        kind: "X",
        metadata: {},
        data: { [key]: value },
        items: [item],
        z: value,
      };
      assert.deepEqual(fromYaml(toYaml(object)), [object]);
    }),
    { numRuns: 2000 },
  );
});

test("a repeated key is an error, and mistakes are marked in the right document", async () => {
  const head = "apiVersion: v1\nkind: X\nmetadata: {}\n";
  assert.throws(() => fromYaml(head + head), /Line 4: Duplicate key "apiVersion"/);
  assert.deepEqual(fromYaml(`${head}a: &a {x: 1}\nb: {<<: *a, x: 2}\n`)[0]!["b"], { x: 2 });
  const string = { type: "string" };
  const properties = {
    apiVersion: string,
    kind: string,
    metadata: {},
    words: { type: "array", items: string },
  };
  const types = [{ group: "", version: "v1", kind: "X" }];
  const schemas = new Schemas({ X: { properties, "x-kubernetes-group-version-kind": types } });
  const found = await lintManifest(
    `${head}---\n${head}words: [e1, 12e4567, yes]\ntypo: 1\n`,
    async () => schemas,
  );
  assert.deepEqual(
    found.map(({ line, text }) => `${line} ${text}`),
    ["7 yes", "8 typo"],
  );
});

test("the field at the cursor is found in an incomplete manifest", () => {
  const text =
    "kind: A\n---\napiVersion: v1\nkind: Pod\nspec:\n  containers:\n  - name: a\n    ports:\n      - x: 1\n    ima";
  assert.deepEqual(cursorContextAt(text, text.length), {
    apiVersion: "v1",
    kind: "Pod",
    parents: ["spec", "containers"],
    key: undefined,
  });
});

test("logs are merged by timestamp, resume without duplicates, and are bounded in size", () => {
  const buffer = new LogBuffer();
  const at = (fraction: string, text: string) => `2026-01-01T00:00:00.${fraction}Z ${text}\n`;
  const first = buffer.reader("a");
  for (const chunk of at("1", "\u001b[31mone\u0007") + at("3", "three")) first(chunk);
  buffer.reader("b")(at("25", "two"));
  buffer.reader("a")(at("3", "three") + at("4", "four"));
  assert.deepEqual(
    buffer.lines().map(({ text }) => text),
    ["one", "two", "three", "four"],
  );
  buffer.reader("c")(at("5", "x").repeat(maxLogLines) + at("6", "y".repeat(1 << 20)));
  assert.deepEqual(
    [buffer.lines().length, buffer.lines().at(-1)?.text.length, buffer.hasDropped],
    [maxLogLines, 2001, true],
  );
});

test("rows are filtered by words and labels, and numbers in names sort as numbers", () => {
  const row = { metadata: { name: "web-10", labels: { app: "web" } }, cells: ["10.42.0.7"] };
  const matches = ["WEB 42.0", "app=web", "app=we", "app!=db", "web db"].map((filter) =>
    createRowMatcher(filter)(row),
  );
  assert.deepEqual(matches, [true, true, false, true, false]);
  assert.deepEqual(sortedBy(["web-10", "web-9"], String, String, false), ["web-9", "web-10"]);
  assert.deepEqual(sortedBy(["10Gi", "1G", "500Mi"], String, String, false), ["500Mi", "1G", "10Gi"]);
  assert.deepEqual(
    sortedBy(inPreviousOrder(["c", "x", "b"], ["a", "b", "c"]), () => 1, String, true),
    ["a", "b", "c"],
  );
});

test("the relation graph omits other users of the same PVC, and terminates on owner cycles", () => {
  const owned = (kind: string, name: string, owner: string, rest = {}) => {
    const [ownerKind = "", ownerName = ""] = owner.split("/");
    const ownerReferences = [{ apiVersion: "v1", kind: ownerKind, name: ownerName, uid: "" }];
    return { apiVersion: "v1", kind, metadata: { name, ownerReferences }, ...rest };
  };
  const spec = { volumes: [{ persistentVolumeClaim: { claimName: "data" } }] };
  const { columns } = relationsOf(owned("Pod", "a", "Job/j", { spec }), [
    owned("Pod", "b", "Job/k", { spec }),
  ]);
  assert.deepEqual(
    columns.map((column) => column.map(({ id }) => id)),
    [["Job/j"], ["Pod/a"], ["PersistentVolumeClaim/data"]],
  );
  assert.equal(relationsOf(owned("X", "a", "X/b"), [owned("X", "b", "X/a")]).edges.length, 2);
  const claimRef = { namespace: "shop", name: "data" };
  const volume = { apiVersion: "v1", kind: "PersistentVolume", metadata: { name: "v" }, spec: { claimRef } };
  assert.partialDeepStrictEqual(relationsOf(volume, []).columns, [[claimRef], [{ name: "v" }]]);
});

test("a simulated member failure needs a remaining quorum, and a witness is the last choice for leader", () => {
  const member = (name: string, role = "voter") => ({
    name,
    role,
    online: true,
    lagEntries: 0,
    witness: name === "w",
  });
  const after = simulateFailure("a", [member("a"), member("w"), member("b"), member("s", "standby")], "a");
  assert.deepEqual([after.leader, after.replacement, after.needsElection], ["b", "s", true]);
  assert.equal(simulateFailure("a", [member("a"), member("s", "standby")], "a").hasQuorum, false);
});

test("sizes, cores and ages use Kubernetes' units", () => {
  assert.deepEqual([0, 1536, 2 ** 30, 2 ** 50].map(formatBytes), ["0 B", "1.5 KiB", "1 GiB", "1024 TiB"]);
  assert.deepEqual([0, 0.25, 1.5].map(formatCores), ["0", "250m", "1.5"]);
  assert.deepEqual(["2m5s", "1d", "<unknown>"].map(durationMs), [125_000, 86_400_000, undefined]);
});

test("a failing init container is shown as a failure, not as progress", () => {
  const states = ["Init:CrashLoopBackOff", "Init:0/1", "NotReady", "Ready", "Completed", "ClusterIP"];
  assert.deepEqual(states.map(toneOf), ["bad", "busy", "bad", "good", "idle", undefined]);
});

test("a log's last line needs no newline, and a line without a timestamp keeps its position", () => {
  const buffer = new LogBuffer();
  const read = buffer.reader("a");
  read("2026-01-01T00:00:00Z first\nlast");
  assert.equal(buffer.lines().length, 1);
  read(undefined);
  assert.deepEqual(
    buffer.lines().map(({ text }) => text),
    ["first", "last"],
  );
});

test("removing a list item that another writer changed is a conflict", () => {
  const pod = (image: string) => ({ containers: [{ name: "a", image }] });
  assert.deepEqual(merge(pod("1"), { containers: [] }, pod("2")).conflicts, ["containers[a]"]);
});

test("merging keeps the position of an item that another writer inserted, and ignores the order of keys", () => {
  const [a, b, first] = [{ name: "a" }, { name: "b" }, { name: "first" }];
  const edited = { ...a, image: "2" };
  assert.deepEqual(merge([a], [edited, b], [first, a]), { value: [first, edited, b], conflicts: [] });
  assert.deepEqual(merge([a, b], [edited, b], [b, a]).value, [b, edited]);
  assert.deepEqual(merge([a, b], [b, a], [first, a, b]).value, [first, b, a]);
  assert.deepEqual(merge([{ x: 1, y: 2 }], [], [{ y: 2, x: 1 }]).conflicts, []);
});

test("the widest columns are shortened until a table fits, unless that would make them unreadable", () => {
  const widths = [30, 5, 15, 10];
  assert.deepEqual(fitWidths(widths, 60), widths);
  assert.deepEqual(fitWidths(widths, 50), [20, 5, 15, 10]);
  assert.deepEqual(fitWidths(widths, 39), [12, 5, 12, 10]);
  assert.deepEqual(fitWidths(widths, 30), widths);
});
