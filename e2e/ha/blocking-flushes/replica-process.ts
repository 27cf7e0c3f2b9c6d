/**
 * Runs a replica on the main thread, under `trace.c`, and prints as JSON which files each step flushed synchronously.
 * Usage: `replica-process.ts DIRECTORY`.
 */
import { cpSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join, relative } from "node:path";
import { until } from "#lib/testing/until.test-support.ts";
import { testLogger } from "#datastore/replica/cluster.test-support.ts";
import { readReplicaIdentity } from "#datastore/replica/identity-file.ts";
import { openReplica } from "#datastore/replica/open-replica.ts";
import type { OpenReplica } from "#datastore/replica/open-replica.ts";
import { type ReplicaSettings, realHost } from "#datastore/replica/real-host.ts";
import { createPeerTls } from "#datastore/replica/peers/certificates.test-support.ts";
import { SnapshotReader } from "#datastore/store/snapshot.ts";
import { FileStateDirectory } from "#datastore/store/state-directory.ts";

const directory = process.argv[2]!;
const tracePath = process.env["FLUSH_TRACE"]!;
const tls = await createPeerTls();
const flushed: Record<string, string[]> = {};

async function step<T>(name: string, work: () => Promise<T>): Promise<T> {
  writeFileSync(tracePath, "");
  const result = await work();
  const paths = readFileSync(tracePath, "utf8").split("\n").slice(0, -1);
  flushed[name] = paths.map((path) => relative(directory, path));
  return result;
}

async function start(
  name: string,
  mode: ReplicaSettings["mode"] = { type: "restart" },
): Promise<OpenReplica> {
  const settings = { dataDir: join(directory, name), listen: { host: "127.0.0.1", port: 0 }, tls, mode };
  const replica = await openReplica(settings, realHost(settings, testLogger(name)), (error) => {
    throw error;
  });
  await until(() => replica.node.status().ready, "a leader");
  await put(replica, "first", 1000);
  return replica;
}

async function put({ backend }: OpenReplica, key: string, sizeBytes: number): Promise<void> {
  const value = new Uint8Array(sizeBytes);
  await backend.transact({ compare: [], success: [{ type: "put", key, value }], failure: [] });
}

const member = { name: "n1", apiAddress: "", failureDomain: "" };
const first = await step("bootstrap", () => start("stopped", { type: "bootstrap", member }));
cpSync(join(directory, "stopped"), join(directory, "killed"), { recursive: true });
await first.stop();

await (await step("start after a stop", () => start("stopped"))).stop();
const replica = await step("start after a kill", () => start("killed"));
const dataDir = join(directory, "killed");

await step("new log segments and value files", async () => {
  // A value file is as large as two log segments.
  for (let index = 0; readdirSync(join(dataDir, "state.db-values")).length < 2; index++)
    await put(replica, index % 10 === 0 ? `kept${index}` : "often", 100_000);
});
await step("defragmentation", async () => {
  await replica.backend.compact(await replica.backend.readRevision());
  await until(() => !replica.node.replica.store.compactionPending, "the compaction");
});
await step("membership change", async () => {
  await put(replica, "unflushed", 1000);
  await replica.node.admin("updateMember", replica.memberId, { failureDomain: "moved" });
  await until(
    () => readReplicaIdentity(dataDir)?.peers[0]?.failureDomain === "moved",
    "the saved member list",
  );
});

const reader = new SnapshotReader(replica.node.replica.store);
const receiver = new FileStateDirectory(join(directory, "receiver"));
await step("snapshot transfer", async () => {
  const writer = receiver.receive();
  writer.add(reader.chunk(0, 1 << 20).bytes);
  await writer.flush();
  writer.close();
});
reader.close();
await replica.stop();
process.stdout.write(JSON.stringify(flushed));
