import assert from "node:assert/strict";
import { test } from "node:test";
import { equalJson } from "#lib/base/json.ts";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { historyWith, mergeHistories, noHistory } from "./versions.ts";

/** One object, and three nodes. */
function cluster() {
  const state = { live: noHistory };
  const nodes = Array.from({ length: 3 }, () => ({
    copy: undefined as string | undefined,
    known: noHistory,
  }));
  /** Returns whether the node has written the object. */
  function handle(index: number, digest = nodes[index]!.copy): boolean {
    if (digest === undefined) return false;
    const known = mergeHistories(state.live, nodes[index]!.known);
    const history = historyWith(digest, known, nodes[index]!.copy);
    nodes[index] = { copy: digest, known: history ?? known };
    if (history === undefined || equalJson(history, state.live)) return false;
    state.live = history;
    return true;
  }
  return { state, nodes, handle };
}

const node = fc.nat(2);

test("nodes with different copies never fight: once each has seen its copy, no restart writes", async () => {
  const edit = fc.record({ index: node, version: fc.nat(60).map(String) });
  await fc.assert(
    fc.property(fc.array(edit, { maxLength: 150, size: "max" }), (edits) => {
      const { state, nodes, handle } = cluster();
      for (const { index, version } of edits) {
        const isInEffect = nodes[index]!.copy === state.live.digests.at(-1);
        handle(index, version);
        if (isInEffect)
          assert.equal(state.live.digests.at(-1), version, "an edit of the version in effect is applied");
        for (const each of nodes.keys()) assert.ok(!handle(each));
      }
    }),
  );
});

test("no deletion, restore or order of restarts lets an older copy win", async () => {
  const step = fc.oneof(
    fc.record({ edit: node, version: fc.nat(5).map(String) }),
    fc.record({ restart: node }),
    fc.record({ restore: fc.nat() }),
  );
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60, size: "max" }), (steps) => {
      const { state, nodes, handle } = cluster();
      // Restoring the first backup deletes the object.
      const backups = [noHistory];
      let latest = "0";
      for (const each of nodes.keys()) handle(each, latest);
      function settle(): void {
        for (const each of nodes.keys()) handle(each);
        assert.equal(state.live.digests.at(-1), latest);
      }
      for (const each of steps) {
        if ("restart" in each) handle(each.restart);
        else if ("restore" in each) state.live = backups[each.restore % 2 && each.restore % backups.length]!;
        else if (nodes[each.edit]!.copy === latest) {
          settle();
          handle(each.edit, (latest = each.version));
        }
        backups.push(state.live);
      }
      settle();
    }),
  );
});
