import assert from "node:assert/strict";
import { test } from "node:test";
import { initialPosition } from "#cluster/pki/phases.ts";
import type { RotationStatus } from "#cluster/rotation/messages.ts";
import type { Goal } from "#ops/keys/goal.ts";
import type { Inventory } from "#ops/keys/inventory.ts";
import { describeFollowUp, describePlan, describeResult } from "./rotation-report.ts";

const goal: Goal = { generation: 2, isImmediate: false, requestedMs: 0 };
const empty: Inventory = {
  applicationSecrets: [],
  tokenSecrets: [],
  upstreamKubelets: [],
  users: [],
  keyFiles: [],
  hasExternalEtcd: false,
  hasEtcdApi: false,
  hasRegistry: false,
  hasOpenOverlay: false,
  hasAcmeAccount: false,
  backups: { hasBucket: false, hasPassphrase: false, problems: [] },
  pods: { withOldToken: [], withOldAuthority: [] },
};

test("the follow-up lists only what the cluster has, and what the lost node knew", () => {
  const backups = { ...empty.backups, hasBucket: true };
  const cases: [Partial<Inventory>, RegExp][] = [
    [{ applicationSecrets: ["shop/db"] }, /application Secrets/],
    [{ users: ["alice"] }, /users keep their access/],
    [{ hasExternalEtcd: true }, /external etcd/],
    [{ hasEtcdApi: true }, /etcd API clients/],
    [{ backups }, /S3 keys/],
    [{ pods: { withOldToken: ["a/b"], withOldAuthority: [] } }, /requests fail.*\n {2}- a\/b/],
  ];
  for (const [change, pattern] of cases) {
    assert.doesNotMatch(describeFollowUp(goal, empty).join("\n"), pattern);
    assert.match(describeFollowUp(goal, { ...empty, ...change }).join("\n"), pattern);
  }
  const lostNode = { name: "w", argument: "w", role: "worker" } as const;
  assert.doesNotMatch(describeFollowUp({ ...goal, lostNode }, { ...empty, backups }).join(), /S3|vxlan/);
  assert.match(
    describeFollowUp({ ...goal, lostNode }, { ...empty, hasOpenOverlay: true }).join(),
    /vxlan-filter/,
  );
});

test("offline nodes are named before and after the rotation", () => {
  const position = { ...initialPosition, generation: 2 };
  const node = { role: "worker", isVoter: false } as const;
  const status: RotationStatus = {
    position,
    secrets: [],
    blockers: [],
    nodes: [
      { ...node, name: "up", isOnline: true, position: { ...position, phase: "rekey" } },
      { ...node, name: "down", isOnline: false, position: initialPosition },
    ],
  };
  assert.match(
    describePlan({ status, goal: { ...goal, generation: 3 }, isResumed: false, dropped: [] }).join(),
    /any that are lost: down\./,
  );
  assert.match(describeResult(goal, status).join("\n"), /catch up:\n {2}down \(offline\)$/);
});
