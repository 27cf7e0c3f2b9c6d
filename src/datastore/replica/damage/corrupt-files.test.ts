/**
 * Corrupts or deletes files in the data directory of a stopped replica. Tests the error that a single node reports, and
 * how a member of a three-node cluster recovers.
 */

import assert from "node:assert/strict";
import {
  closeSync,
  cpSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeSync,
} from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { putTransaction } from "#lib/backend/put.test-support.ts";
import { FatalError } from "#lib/base/errors.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { TestCluster } from "../cluster.test-support.ts";
import { encodeMarker } from "../log/log-record.ts";

interface Case {
  name: string;
  damage(dataDir: string): void;
  /** The error that a single node fails with, or undefined if it starts with all data. */
  alone: { kind: FatalError["kind"]; message: RegExp } | undefined;
  /** Whether a member of three recovers with a new ID or its old ID. `src/sim/disk-damage` tests many more cases. */
  ofThree?: "new id" | "same id";
}

const corrupt = { kind: "corrupt", message: /no other member is known to have a copy/ } as const;

const cases: Case[] = [
  {
    name: "a torn write left garbage after the end of the log",
    damage: (dataDir) => flip(newestSegment(dataDir), (bytes) => endOf(bytes) + 64),
    alone: undefined,
  },
  {
    name: "the last record of the log is corrupt and was already applied",
    damage: (dataDir) => flip(newestSegment(dataDir), (bytes) => endOf(bytes) - 12),
    alone: corrupt,
  },
  {
    name: "the middle of the log is corrupt",
    damage: (dataDir) => flip(newestSegment(dataDir), (bytes) => Math.floor(endOf(bytes) / 2)),
    alone: corrupt,
  },
  {
    name: "the log is truncated to zero bytes",
    damage: (dataDir) => truncateSync(newestSegment(dataDir), 0),
    alone: corrupt,
  },
  {
    name: "the log, and with it term and vote, is missing",
    damage: (dataDir) => rmSync(join(dataDir, "log"), { recursive: true }),
    alone: corrupt,
  },
  {
    name: "state.db is missing",
    damage: (dataDir) => {
      for (const name of ["state.db", "state.db-wal", "state.db-shm"])
        rmSync(join(dataDir, name), { force: true });
    },
    alone: corrupt,
  },
  {
    name: "state.db is truncated",
    damage: (dataDir) => truncateSync(join(dataDir, "state.db"), 8192),
    alone: corrupt,
  },
  {
    name: "state.db has an invalid header",
    damage: (dataDir) => flip(join(dataDir, "state.db"), () => 2),
    alone: corrupt,
    ofThree: "new id",
  },
  {
    name: "replica.json is missing",
    damage: (dataDir) => rmSync(join(dataDir, "replica.json")),
    alone: undefined,
  },
  {
    name: "replica.json is truncated",
    damage: (dataDir) => truncateSync(join(dataDir, "replica.json"), 20),
    alone: undefined,
    ofThree: "same id",
  },
  {
    name: "replica.json and state.db are missing",
    damage: (dataDir) => {
      for (const name of ["replica.json", "state.db"]) rmSync(join(dataDir, name));
    },
    alone: { kind: "badDataDir", message: /replica\.json is missing/ },
  },
];

const keys = 20;
const put = (key: string) => putTransaction(key, new Uint8Array(500).fill(7));

function newestSegment(dataDir: string): string {
  const names = readdirSync(join(dataDir, "log")).filter((name) => name.startsWith("log-"));
  return join(dataDir, "log", String(names.toSorted().at(-1)));
}

/** Returns the end of the records. */
function endOf(bytes: Buffer): number {
  return bytes.indexOf(encodeMarker("end", 1));
}

function flip(path: string, getOffset: (bytes: Buffer) => number): void {
  const bytes = readFileSync(path);
  const at = getOffset(bytes);
  const file = openSync(path, "r+");
  writeSync(file, Buffer.from([(bytes[at] ?? 0) ^ 0x5a]), 0, 1, at);
  closeSync(file);
}

async function assertStartFails(start: Promise<unknown>, expected: Case["alone"]): Promise<void> {
  await assert.rejects(start, (error) => {
    assert.ok(error instanceof FatalError, String(error));
    assert.equal(error.kind, expected?.kind, error.message);
    assert.match(error.message, expected?.message ?? /never/);
    return true;
  });
}

test("detects a lost log even if the node was killed soon after its first start", async () => {
  const cluster = await TestCluster.start(1);
  try {
    await cluster.handle(0).backend.transact(put("/k"));
    await cluster.handle(0).kill();
    rmSync(join(cluster.dataDir(0), "log"), { recursive: true });
    await assertStartFails(cluster.restart(0), {
      kind: "corrupt",
      message: /the Raft log ends at index 0, but/,
    });
  } finally {
    await cluster.close();
  }
});

describe("a single node", () => {
  let cluster: TestCluster;
  const copy = () => `${cluster.dataDir(0)}.copy`;
  before(async () => {
    cluster = await TestCluster.start(1);
    for (let at = 0; at < keys; at++) await cluster.handle(0).backend.transact(put(`/k${at}`));
    await cluster.handle(0).stop();
    cpSync(cluster.dataDir(0), copy(), { recursive: true });
  });
  after(() => cluster.close());

  for (const { name, damage, alone } of cases) {
    test(name, async () => {
      rmSync(cluster.dataDir(0), { recursive: true });
      cpSync(copy(), cluster.dataDir(0), { recursive: true });
      damage(cluster.dataDir(0));
      if (alone !== undefined) {
        await assertStartFails(cluster.restart(0), alone);
        return;
      }
      const handle = await cluster.restart(0);
      await until(async () => (await handle.status()).ready, "the node");
      const { count } = await handle.backend.range({ key: "/k", end: "/l", countOnly: true });
      assert.equal(count, keys);
      await handle.stop();
    });
  }
});

describe("a member of a three-node cluster", () => {
  let cluster: TestCluster;
  before(async () => {
    cluster = await TestCluster.start(3);
    for (let at = 0; at < keys; at++) await cluster.handle(0).backend.transact(put(`/k${at}`));
  });
  after(() => cluster.close());

  for (const { name, damage, ofThree } of cases.filter((each) => each.ofThree !== undefined)) {
    test(name, async () => {
      const victim = ((await cluster.leader()) + 1) % 3;
      const { memberId: old } = cluster.handle(victim);
      const others = [0, 1, 2].filter((at) => at !== victim);
      // Make the victim's log end with applied entries.
      for (let at = 0; at < 6; at++)
        await cluster.handle(victim).backend.transact(put(`/last/${at}/${name}`));
      // Wait until the victim has saved the current members in replica.json.
      const savedIds = () =>
        (
          JSON.parse(readFileSync(join(cluster.dataDir(victim), "replica.json"), "utf8")) as {
            peers: { id: string }[];
          }
        ).peers
          .map(({ id }) => id)
          .toSorted();
      const currentIds = cluster.handles.map(({ memberId }) => memberId).toSorted();
      await until(async () => savedIds().join() === currentIds.join(), "the saved member list");
      await cluster.handle(victim).stop();
      damage(cluster.dataDir(victim));
      const handle = await cluster.restart(victim);
      assert.equal(handle.memberId === old, ofThree !== "new id");
      await cluster.until(
        ({ members, failuresToQuorumLoss }) =>
          failuresToQuorumLoss === 1 &&
          members.length === 3 &&
          members.some(({ id }) => id === handle.memberId) &&
          members.every(({ role, online }) => role === "voter" && online),
        others,
      );
      await until(async () => (await handle.status()).ready, "the node");
      const { count } = await handle.backend.range({
        key: "/k",
        end: "/l",
        countOnly: true,
        serializable: true,
      });
      assert.equal(count, keys);
    });
  }
});
