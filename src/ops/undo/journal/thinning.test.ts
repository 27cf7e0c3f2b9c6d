/** Tests that thinning never makes undo use a wrong version, and that it spares quiet objects and deletions. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import type { TestContext } from "node:test";
import { test } from "node:test";
import type { KubeObject } from "#kube/kinds/object.ts";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { Catalog } from "../plan/catalog.ts";
import { idOf } from "../plan/identity.ts";
import { revisionAt } from "../plan/moment.ts";
import { planRollback } from "../plan/rollback.ts";
import { parseSelection } from "../plan/selection.ts";
import type { Plan } from "../plan/step.ts";
import { NotInHistoryError } from "../plan/step.ts";
import { completeChanges, Timeline } from "../plan/timeline.ts";
import { planUndelete } from "../plan/undelete.ts";
import { reportDeletions } from "../report.ts";
import { readJournal } from "./read.ts";
import { encodeRecord } from "./record.ts";
import { listSegments, readSegments, Segments } from "./segments.ts";

const weekMs = 7 * 86_400_000;
const maxBytes = 40_000;

function object(kind: string, path: string, sizeBytes = 0, metadata: object = {}): KubeObject {
  const [name, namespace] = path.split("/").toReversed();
  return {
    kind,
    apiVersion: "v1",
    metadata: { name: name!, ...(namespace && { namespace }), uid: path, ...metadata },
    data: { filler: "x".repeat(sizeBytes) },
  };
}

/** Writes a journal with one revision per second, and remembers the true state at each. */
async function setUp(t: TestContext) {
  const directory = temporaryDirectory(t);
  const segments = new Segments(directory, maxBytes);
  const states = [new Map<string, KubeObject>()];
  const pending: Buffer[] = [];
  const point = () => ({ revision: states.length - 1, timeMs: (states.length - 1) * 1000 });
  const flush = () => segments.append(pending.splice(0), point(), point().timeMs, weekMs);
  function record(subject: KubeObject, isDeleted: boolean): void {
    const state = new Map(states.at(-1));
    const before = state.get(idOf(subject));
    if (isDeleted) state.delete(idOf(subject));
    else state.set(idOf(subject), { ...subject, immutable: states.length });
    states.push(state);
    const type = isDeleted ? "deleted" : before ? "changed" : "created";
    const json = Buffer.from(JSON.stringify(before ?? { ...subject, data: undefined }));
    pending.push(encodeRecord({ type, ...point(), json }));
  }
  await flush();
  return {
    directory,
    segments,
    states,
    flush,
    put: (subject: KubeObject) => record(subject, false),
    remove: (subject: KubeObject) => record(subject, true),
    async read() {
      await flush();
      const journal = (await readJournal(directory))!;
      return { journal, timeline: new Timeline(journal.changes, [...states.at(-1)!.values()]) };
    },
  };
}

const select = (args: string) => parseSelection(args.split(" "), { namespace: "shop" }, new Catalog([]));
const namesOf = ({ steps }: Plan, action: string) =>
  steps.filter((step) => step.action === action).map((step) => step.object.metadata.name);

test("after any writes, a revision or a time selects its own state or is refused", async (t) => {
  const write = fc.record({
    path: fc.constantFrom("shop/a", "shop/a", "shop/a", "shop/b", "shop/c", "other/a"),
    sizeBytes: fc.constantFrom(0, 300, 9000),
    action: fc.constantFrom("put", "put", "put", "remove"),
    flushes: fc.boolean(),
  });
  const seen = { selected: 0, refused: 0 };
  const property = fc.asyncProperty(fc.array(write, { minLength: 80, maxLength: 100 }), async (writes) => {
    const node = await setUp(t);
    const ids = new Set<string>();
    for (const { path, sizeBytes, action, flushes } of writes) {
      const subject = object("ConfigMap", path, sizeBytes);
      ids.add(idOf(subject));
      node[node.states.at(-1)!.has(idOf(subject)) ? action : "put"](subject);
      if (flushes) await node.flush();
    }
    const { journal, timeline } = await node.read();
    assert.deepEqual([journal.start.revision, journal.gaps], [0, []]);
    assert.ok(journal.sizeBytes <= 2 * maxBytes);
    for (const [revision, state] of node.states.entries())
      for (const at of [revision, revisionAt({ timeMs: revision * 1000 + 500 }, journal)!])
        for (const id of ids) {
          const isRefused = timeline.thinnedAt(id, at) !== undefined;
          if (isRefused) assert.throws(() => timeline.at(id, at), NotInHistoryError);
          else assert.deepEqual(timeline.at(id, at), state.get(id));
          seen[isRefused ? "refused" : "selected"]++;
        }
  });
  await fc.assert(property, { numRuns: Number(process.env["FUZZ_RUNS"] ?? 4) });
  assert.ok(seen.refused > 0 && seen.selected > seen.refused, JSON.stringify(seen));
});

test("a rollback refuses a thinned version that it names, and reports one that it selects", async (t) => {
  const node = await setUp(t);
  for (const each of [
    object("Namespace", "shop"),
    object("ConfigMap", "shop/quiet"),
    object("ConfigMap", "shop/busy", 4000),
  ])
    node.put(each);
  node.put(object("ConfigMap", "shop/quiet", 1));
  for (let count = 0; count < 30; count++) node.put(object("ConfigMap", "shop/busy", 4000));
  const { timeline } = await node.read();
  const rollback = (args: string, at?: number) =>
    planRollback(timeline, { selection: select(args), at, upTo: Infinity, prune: true });
  assert.throws(() => rollback("configmap busy", 3), /configmap\/busy was dropped to save space/);
  assert.deepEqual(namesOf(rollback("configmap busy"), "update"), ["busy"]);
  assert.ok(
    completeChanges(timeline.changes)
      .slice(4)
      .every((change) => change.before()),
  );
  for (const args of ["namespace shop", "configmap"])
    assert.deepEqual(
      rollback(args, 3).steps.map(({ action, object, isUnavailable }) => [
        object.metadata.name,
        action,
        isUnavailable,
      ]),
      [
        ["quiet", "update", undefined],
        ["busy", "leave", true],
      ],
    );
});

test("a deletion that exceeds the limit keeps its namespace and its small objects, and names the rest", async (t) => {
  const node = await setUp(t);
  const owner = object("ConfigMap", "shop/owner");
  const ownerReferences = [{ apiVersion: "v1", kind: "ConfigMap", name: "owner", uid: "shop/owner" }];
  const large = Array.from({ length: 20 }, (_, at) =>
    object("Secret", `shop/large-${at}`, 4000, { ownerReferences }),
  );
  const all = [
    object("ConfigMap", "other/precious", 2000),
    object("Namespace", "shop", 5000),
    owner,
    ...large,
  ];
  for (const each of all) node.put(each);
  for (const each of all) {
    node.remove(each);
    await node.flush();
  }
  const { timeline } = await node.read();
  assert.notEqual(timeline.lastDeletion(idOf(all[0]!))?.before(), undefined);
  for (const args of ["namespace shop", "configmap owner", "all"]) {
    const plan = planUndelete(timeline, { selection: select(args) });
    const [restored, skipped] = [namesOf(plan, "create"), namesOf(plan, "leave")];
    assert.ok(
      ["shop", "owner", "large-19"].every((name) => restored.includes(name)),
      restored.join(),
    );
    assert.ok(skipped.includes("large-0"));
    assert.equal(restored.length + skipped.length, 22);
  }
  assert.throws(() => planUndelete(timeline, { selection: select("secret large-0") }), NotInHistoryError);
  const [{ dependents } = assert.fail()] = reportDeletions(timeline, select("namespace"));
  assert.equal(dependents, 21);
  assert.match(node.segments.reach()?.thinnedDeletions?.object ?? "", /^secret\/large-\d+ in shop$/);
});

test("a merge that is in progress or was interrupted repeats and hides no change", async (t) => {
  const node = await setUp(t);
  for (let count = 0; count < 4; count++) {
    node.put(object("ConfigMap", "shop/a", 1000));
    await node.flush();
  }
  const revisions = async () => (await readJournal(node.directory))!.changes.map(({ revision }) => revision);
  const [first, second, last] = (await listSegments(node.directory)).map(({ path }) => path);
  const reader = readSegments(node.directory);
  await reader.next();
  const [earlier, later] = [first!, second!].map((path) => readFileSync(path));
  writeFileSync(first!, Buffer.concat([earlier!, later!]));
  assert.deepEqual(await revisions(), [1, 2, 3, 4]);

  await new Segments(node.directory, maxBytes).open();
  assert.deepEqual(
    (await listSegments(node.directory)).map(({ path }) => path),
    [first, last],
  );
  assert.ok(Buffer.concat(await Array.fromAsync(reader)).includes(later!));
});
