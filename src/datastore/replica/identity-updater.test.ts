/** Tests that peer addresses are saved outside the store, which a power cut can roll back. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { readReplicaIdentity, writeReplicaIdentity } from "./identity-file.ts";
import type { ReplicaIdentity } from "./identity-file.ts";
import { startIdentityUpdater, newestKnownMembers } from "./identity-updater.ts";
import { type ReplicaSettings, realHost } from "./real-host.ts";
import type { MemberRecord } from "./types.ts";

const memberAt = (name: string, address: string): MemberRecord => ({
  id: `000000000000000${name.at(-1)}`,
  name,
  address,
  apiAddress: "",
  failureDomain: "",
  witness: false,
});
const own = memberAt("node1", "one:1");

test("a store that a power cut rolled back does not overwrite newer peer addresses", async (t) => {
  const dataDir = temporaryDirectory(t);
  t.mock.timers.enable({ apis: ["setInterval"] });
  const identity: ReplicaIdentity = { format: 1, clusterId: "c", memberId: own.id, peers: [own] };
  writeReplicaIdentity(dataDir, identity);
  const savedAddress = () =>
    readReplicaIdentity(dataDir)?.peers.find(({ name }) => name === "node2")?.address;

  const logger = { debug() {}, info() {}, warn: assert.fail, error: assert.fail };
  const host = realHost({ dataDir } as ReplicaSettings, logger);
  let known = { members: [own, memberAt("node2", "moved:2")], asOf: 20 };
  const runUpdater = async () => {
    const stop = startIdentityUpdater(
      host,
      readReplicaIdentity(dataDir)!,
      () => known,
      () => false,
    );
    // The second poll finds the first write in progress.
    t.mock.timers.tick(2000);
    await stop();
  };
  await runUpdater();
  assert.equal(savedAddress(), "moved:2");

  known = { members: [own, memberAt("node2", "before:2")], asOf: 10 };
  await runUpdater();
  assert.equal(savedAddress(), "moved:2", "the older record is ignored");
  known = { members: [own, memberAt("node2", "again:2")], asOf: 21 };
  await runUpdater();
  assert.equal(savedAddress(), "again:2");
});

test("a start uses the saved member list if the store is older or unreadable", () => {
  const peers = [own, memberAt("node2", "noted:2")];
  const identity: ReplicaIdentity = { format: 1, clusterId: "c", memberId: own.id, peers, asOf: 20 };
  const members = [own, memberAt("node2", "state:2")];
  assert.equal(newestKnownMembers(identity, { members, asOf: 19 }), peers);
  assert.equal(newestKnownMembers(identity, { members, asOf: 20 }), members);
  assert.equal(newestKnownMembers(identity, undefined), peers);
  // A list without this member dates from joining, so any store is newer.
  assert.equal(newestKnownMembers({ ...identity, peers: peers.slice(1) }, { members, asOf: 1 }), members);
  assert.equal(newestKnownMembers({ ...identity, peers: peers.slice(1) }, undefined), undefined);
});
