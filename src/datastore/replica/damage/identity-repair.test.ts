/** Tests which valid identities count as wrong. `src/sim/disk-damage` tests the healing that follows. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { ReplicaIdentity } from "../identity-file.ts";
import type { MemberRecord } from "../types.ts";
import { correctIdentity } from "./identity-repair.ts";

const members = ["n1", "n2"].map((name) => ({ id: `${name}-id`, name }) as MemberRecord);
const store = { clusterId: "now", members, asOf: 9, removed: ["n1-old"], formerIds: ["former"] };
const own: ReplicaIdentity = { format: 1, clusterId: "now", memberId: "n1-id", peers: members, asOf: 9 };

test("an identity of another member, a replaced member or a former cluster is corrected", () => {
  const cases: [Partial<ReplicaIdentity>, RegExp][] = [
    [{ memberId: "n2-id" }, /belongs to n2, but this node is n1/],
    [{ memberId: "n2-id", peers: [] }, /belongs to n2/],
    [{ memberId: "n2-new", replaces: members[1]! }, /belongs to n2/],
    [{ memberId: "n1-old" }, /older than the other files/],
    [{ clusterId: "former" }, /older than the other files/],
  ];
  for (const [change, problem] of cases) {
    const correction = correctIdentity({ ...own, ...change }, store, "n1");
    assert.deepEqual(correction?.identity, own);
    assert.match(correction.problem, problem);
  }
  assert.deepEqual(
    correctIdentity({ ...own, memberId: "n2-id" }, undefined, "n1")?.identity,
    own,
    "on a spare",
  );
});

test("an identity that may be newer than the store is kept", () => {
  for (const change of [{}, { memberId: "n1-new", replaces: members[0]! }, { clusterId: "next" }])
    for (const inStore of [store, undefined])
      assert.equal(correctIdentity({ ...own, ...change }, inStore, "n1"), undefined);
  assert.equal(correctIdentity(own, store, "unlisted"), undefined);
});
