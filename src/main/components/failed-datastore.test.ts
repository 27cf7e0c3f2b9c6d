/** Tests the remedy that a node with a corrupt datastore gives. */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { writeApiServers } from "#cluster/state/api-servers.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { createMembershipRecorder } from "#cluster/state/last-membership.ts";
import { writeBackup } from "#datastore/replica/backup/backup-file.ts";
import type { BackupHeader } from "#datastore/replica/backup/backup-file.ts";
import type { ReplicaStatus } from "#datastore/replica/types.ts";
import { errorMessage, FatalError } from "#lib/base/errors.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { writeDestinationCache } from "#ops/backup/destination-cache.ts";
import { backupFileName, dailyLabel, nameBackup } from "#ops/backup/names.ts";
import { composeStatus, replicaWarnings } from "#ops/status/compose-status.ts";
import { needsRestore } from "#ops/status/node-status.ts";
import { createCorruptionLogger, explainFailedOpen, handleFailedStart } from "./failed-datastore.ts";

const clusterId = "0123456789abcdef";
const dayMs = 86_400_000;
const header: BackupHeader = {
  trivet: "",
  clusterId,
  node: "n1",
  confirmed: true,
  members: [],
  timeMs: 1,
  revision: 1,
  compactRevision: 1,
  index: 1,
  term: 1,
};
const intact = await buffer(writeBackup(header, {}, Readable.from([Buffer.alloc(100_000)])));

test("a single node names its newest readable backup", async (t) => {
  const { dataDir, addBackup, explain } = setUp(t, ["n1"]);
  assert.match(
    await explain(),
    /^damage; .*backups has no readable backup: .*"trivet reset --yes --keep-volumes/,
  );
  const expectAdvice = async (path: string, flags = "") =>
    assert.deepEqual((await explain()).match(/"trivet .*?"/g), [
      `"trivet restore '${path}' --yes${flags} --data-dir '${dataDir}'"`,
    ]);
  await expectAdvice(addBackup(0, intact, "ffffffff"));
  await expectAdvice(addBackup(-5, intact));
  await expectAdvice(addBackup(5, intact));
  const newest = addBackup(4, intact);
  addBackup(3, intact.subarray(0, -1));
  addBackup(2, Buffer.from(intact).fill(1, 50_000, 50_001));
  await expectAdvice(newest);
  await expectAdvice(addBackup(1, Buffer.from("trivet-backup 2\n")), " --passphrase-file FILE");
  writeDestinationCache(dataDir, { cluster: "", destination: { type: "directory", path: "/mnt/backups" } });
  assert.match(await explain(), /in \/mnt\/backups with "trivet backups restore latest --yes/);
});

test("a node with other members is never told to restore", async (t) => {
  const { dataDir, addBackup, explain } = setUp(t, ["n1", "n2"]);
  addBackup(1, intact);
  assert.match(await explain(), /^damage; the other members have the data/);
  rmSync(join(dataDir, "members.json"));
  writeApiServers(dataDir, { nodes: { n1: "", n2: "" } });
  assert.match(await explain(), /^damage; the other members have the data/);
});

test("a running node reports its corruption, and logs the remedy once if it is the only member", async (t) => {
  const { node, addBackup, logged } = setUp(t, ["n1"]);
  const path = addBackup(1, intact);
  const [alone, ofThree] = [statusOf(["n1"], "row 7"), statusOf(["n1", "n2", "n3"], "row 7")];
  const onStatus = createCorruptionLogger(node);
  for (const status of [statusOf(["n1"]), ofThree, alone, alone]) onStatus(status);
  assert.match(await until(() => logged[0], "the log"), /^row 7; restore the backup/);
  assert.deepEqual(
    logged.map((line) => line.includes(path)),
    [true],
  );
  const [single, member] = [composeStatus("n1", alone), composeStatus("n1", ofThree)];
  assert.deepEqual([single.ready, needsRestore(single), replicaWarnings(alone)], [false, true, []]);
  assert.deepEqual([member.ready, needsRestore(member)], [true, false]);
  assert.match(
    replicaWarnings(ofThree).join(),
    /corrupt \(row 7\); the node fetches a new copy automatically/,
  );
});

test("a failed start keeps a corrupt member running until it has a new copy, unless it is alone", async (t) => {
  const { node, logged } = setUp(t, ["n1"]);
  const error = new Error("failed to list");
  const failWith = (statuses: ReplicaStatus[]) =>
    handleFailedStart(node, { status: async () => statuses.shift()! }, error);
  assert.equal(await failWith([statusOf(["n1", "n2"])]), error);
  assert.match(
    errorMessage(await failWith([statusOf(["n1"], "row 7")])),
    /^failed to start with corrupt data: row 7; /,
  );
  const healing = ["row 7", "row 7", "row 7", undefined].map((each) => statusOf(["n1", "n2"], each));
  assert.equal(await failWith(healing), error);
  assert.deepEqual(healing, [], "it has waited for the last status");
  assert.deepEqual(logged, ["failed to start with corrupt data: row 7"]);
});

function setUp(t: TestContext, names: string[]) {
  const dataDir = mkdtempSync(join(tmpdir(), "trivet node-"));
  t.after(() => rmSync(dataDir, { recursive: true }));
  const logged: string[] = [];
  const error = (_: string, fields?: Record<string, unknown>) => void logged.push(String(fields?.["error"]));
  const logger = { debug() {}, info() {}, warn() {}, error };
  const node = { dataDir, logger, identity: { name: "n1", role: "control-plane" } as NodeIdentity };
  createMembershipRecorder(dataDir, logger)(statusOf(names));
  function addBackup(ageDays: number, content: Buffer, cluster = clusterId.slice(0, 8)): string {
    const name = nameBackup(dailyLabel, Date.now() - ageDays * dayMs, cluster);
    const path = join(dataDir, "backups", backupFileName(name));
    mkdirSync(join(dataDir, "backups"), { recursive: true });
    writeFileSync(path, content);
    return path;
  }
  const explain = async () =>
    errorMessage(await explainFailedOpen(node, new FatalError("corrupt", "damage")));
  return { dataDir, node, logged, addBackup, explain };
}

function statusOf(names: string[], corruption?: string): ReplicaStatus {
  const record = { apiAddress: "", failureDomain: "", witness: false, role: "voter", online: true };
  const members = names.map((name) => ({ ...record, id: name, name, address: name }));
  return {
    ready: true,
    clusterId,
    memberId: "n1",
    members,
    decisions: [],
    corruption,
  } as unknown as ReplicaStatus;
}
