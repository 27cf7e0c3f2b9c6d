import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdirSync, mkdtempSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { testServer } from "#apiserver/server/server.test-support.ts";
import { createAuthorities, createSuccessor } from "#cluster/pki/authorities.ts";
import { initialPosition, phases } from "#cluster/pki/phases.ts";
import { trustOf } from "#cluster/pki/trust.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import type { BackupJob } from "./take.ts";
import { createClient } from "#kube/client/client.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import type { BackupControllerOptions } from "./controller.ts";
import { BackupController } from "./controller.ts";
import type { CachedDestination } from "./destination-cache.ts";
import { writeDestinationCache } from "./destination-cache.ts";
import { nameBackup } from "./names.ts";
import { defaultPolicy } from "./policy.ts";
import { pauseRestoredPolicy } from "./restored-policy.ts";
import { seal } from "./seal.ts";
import type { BackupSettings } from "./settings.ts";
import { resolvePolicy } from "./settings.ts";
import type { KubeObject } from "#kube/kinds/object.ts";

const top = temporaryDirectory();
const first = await createAuthorities();
const second = await createSuccessor(first, 0);
const generations = [first, second, await createSuccessor(second, 0)];
const toDirectory = { ...defaultPolicy, schedule: "10m" };
const toBucket = resolvePolicy({ to: "s3://b", s3Endpoint: "s3.test" }, toDirectory, {
  AWS_ACCESS_KEY_ID: "id",
  AWS_SECRET_ACCESS_KEY: "hush-hush",
});
const secrets = { group: "", version: "v1", plural: "secrets" };
const ignore = (): void => undefined;
const membership = (isLeader: boolean) => ({
  clusterId: "1111111111111111",
  isLeader,
  members: ["n1", "n2"],
});

test("the leader writes to a bucket, and a new leader neither repeats nor skips a slot", async (t) => {
  const { start, advanceMinutes, attempts } = await setUp(t);
  const [n1, n2] = [start("n1", true), start("n2", false)];
  await n2.setPolicy(toBucket);
  await advanceMinutes(12);
  n1.close();
  n2.setMembership(membership(true));
  await advanceMinutes(10);
  assert.deepEqual(attempts, ["n1 00:00", "n1 10:00", "n2 20:00"]);
});

test("every node writes to its directory, and catches up once after downtime", async (t) => {
  const { start, advanceMinutes, attempts } = await setUp(t);
  const [n1, n2] = [start("n1", true), start("n2", false)];
  await n1.setPolicy(toDirectory);
  await advanceMinutes(1);
  assert.deepEqual(n1.status()?.last?.nodes, ["n1", "n2"]);
  n2.close();
  await advanceMinutes(32);
  assert.deepEqual(n1.status()?.last?.nodes, ["n1"]);
  start("n2", false);
  await advanceMinutes(8);
  await n1.setPolicy(defaultPolicy);
  await advanceMinutes(10);
  assert.deepEqual(
    attempts.filter((each) => each.startsWith("n2")),
    ["n2 00:00", "n2 33:00", "n2 40:00"],
  );
});

test("a backup with volume data may run for a day without being overdue", async (t) => {
  const { start, advanceMinutes, storage } = await setUp(t);
  const [n1, n2] = [start("n1", true), start("n2", false)];
  storage.state = "hanging";
  await n1.setPolicy({ ...toBucket, volumes: true });
  await advanceMinutes(23 * 60);
  assert.deepEqual(n2.status()?.problems, []);
  await advanceMinutes(61);
  assert.deepEqual(n2.status()?.problems, ["on n1, the backup failed: timed out after 24 hours"]);
});

test("a failure is reported on all nodes, and is retried with backoff until it succeeds", async (t) => {
  const { start, advanceMinutes, attempts, storage } = await setUp(t);
  const [n1, n2] = [start("n1", true), start("n2", false)];
  storage.state = "full";
  await n1.setPolicy(toBucket);
  await advanceMinutes(1);
  assert.deepEqual(attempts, ["n1 00:00", "n1 00:05", "n1 00:15", "n1 00:35"]);
  assert.deepEqual(n2.status()?.problems, ["on n1, the backup failed: full"]);
  assert.match(n1.metrics(), /^trivet_backup_failures_total 4$/m);
  storage.state = "healthy";
  await advanceMinutes(1);
  assert.match(n2.metrics(), /^trivet_backup_failing 0$/m);
});

test("a hung backup is reported as overdue, and is aborted when the settings change", async (t) => {
  const { start, advanceMinutes, storage } = await setUp(t);
  const n1 = start("n1", true);
  storage.state = "hanging";
  await n1.setPolicy(toDirectory);
  await advanceMinutes(16);
  assert.deepEqual(n1.status()?.problems, [
    "the backup that was due at 2030-01-01T00:00:00Z has not been taken",
  ]);
  storage.state = "healthy";
  await n1.setPolicy(toBucket);
  await advanceMinutes(1);
  assert.equal(n1.status()?.last?.time, "2030-01-01T00:16:00Z");
});

test("a user with access to Secrets can neither read the credentials nor redirect backups", async (t) => {
  const { start, advanceMinutes, attempts, client } = await setUp(t);
  const n1 = start("n1", false);
  await n1.setPolicy(toBucket);
  const secret = await client.get<KubeObject & { data: { policy: string } }>(
    secrets,
    "kube-system",
    "trivet-backups",
  );
  assert.doesNotMatch(atob(secret.data.policy) + JSON.stringify(n1.status()), /hush/);
  const data = { policy: seal("a guess", "policy", { ...toDirectory, sinceMs: 1 }) };
  await client.update(secrets, { ...secret, data });
  await advanceMinutes(1);
  assert.deepEqual(attempts, []);
  assert.match(n1.status()?.problems[0] ?? "", /not written by this cluster/);
});

test("a routine rotation keeps the destination, and ends with a backup of the new keys", async (t) => {
  const { start, advanceMinutes, rotate, jobs } = await setUp(t);
  const n1 = start("n1", true);
  await n1.setPolicy({ ...toBucket, schedule: "@yearly" });
  await advanceMinutes(1);
  await rotate(false);
  await rotate(false);
  assert.deepEqual(
    jobs.map((job) => `${job.destination.type} ${job.generation}`),
    ["s3 1", "s3 2", "s3 3"],
  );
  assert.deepEqual(n1.status()?.problems, []);
});

test("the backups after a rotation and after a hold remove nothing, and the schedule then continues", async (t) => {
  const { start, advanceMinutes, rotate, jobs } = await setUp(t);
  const n1 = start("n1", true);
  await n1.setPolicy({ ...toBucket, schedule: "1d" });
  await advanceMinutes(1);
  await rotate(false);
  await rotate(true);
  await n1.setPolicy({ ...toBucket, schedule: "1d", passphrase: "a new passphrase" });
  await advanceMinutes(24 * 60);
  assert.deepEqual(
    jobs.map((job) => `${job.destination.type} ${job.label}${job.keep ? " with retention" : ""}`),
    [
      "s3 scheduled with retention",
      "s3 scheduled.rotated",
      "directory scheduled.rotated",
      "s3 scheduled.rotated",
      "s3 scheduled with retention",
    ],
  );
});

test("a hung destination does not block a rotation", async (t) => {
  const { start, rotate, storage, jobs } = await setUp(t);
  storage.state = "hanging";
  await start("n1", true).setPolicy(toBucket);
  await rotate(false);
  assert.equal(jobs.at(-1)?.generation, 2);
});

for (const [secret, replaced] of Object.entries({
  passphrase: { ...toBucket, passphrase: "a new passphrase" },
  "S3 key": resolvePolicy({ to: "s3://b", s3Endpoint: "s3.test" }, toDirectory, {
    AWS_ACCESS_KEY_ID: "id",
    AWS_SECRET_ACCESS_KEY: "new",
  }),
}))
  test(`after a lock-out, backups stay on the nodes until the ${secret} changes`, async (t) => {
    const { start, advanceMinutes, rotate, jobs, destinations } = await setUp(t);
    const [n1, n2] = [start("n1", true), start("n2", false)];
    await n1.setPolicy({ ...toBucket, passphrase: "an old passphrase", volumes: true });
    await advanceMinutes(1);
    assert.deepEqual(destinations(), ["s3"]);
    await rotate(true);
    await rotate(false);
    await n2.setPolicy({ ...toBucket, schedule: "5m" });
    await advanceMinutes(1);
    assert.deepEqual(n2.status()?.last?.nodes, ["n1", "n2"]);
    assert.match(n2.status()!.problems.join(), /^backups to s3:\/\/b are on hold/);
    await n1.takeNow("manual");
    assert.ok(jobs.every((job) => !job.volumes && (job.passphrase ?? job.omitsDataKeys)));
    assert.ok(jobs.every((job) => job.keepsBeforeMs === 0));
    assert.deepEqual(destinations(), ["directory"]);
    await n2.setPolicy(replaced);
    await advanceMinutes(1);
    assert.deepEqual(destinations(), ["s3"]);
    assert.deepEqual(n2.status()?.problems, []);
  });

test("a key rotation keeps the permission to upload without a passphrase", async (t) => {
  const { start, rotate, jobs } = await setUp(t);
  await start("n1", true).setPolicy({ ...toBucket, unencrypted: true });
  await rotate(false);
  assert.partialDeepStrictEqual(jobs.at(-1), { generation: 2, unencrypted: true });
});

test("a policy that a retired key sealed cannot redirect backups", async (t) => {
  const { start, rotate, client, destinations } = await setUp(t);
  const n1 = start("n1", true);
  await n1.setPolicy(toDirectory);
  await rotate(true);
  assert.deepEqual(n1.status()?.problems, []);
  const data = { policy: seal(first.serviceAccountKey, "policy", { ...toBucket, sinceMs: 1 }) };
  await client.patch(secrets, "kube-system", "trivet-backups", "merge", { data });
  await rotate(false);
  assert.deepEqual(destinations(), ["directory"]);
});

test("a restored cluster writes to the original's destination only from its machines, or on request", async (t) => {
  const { start, restoreOn, advanceMinutes, rotate, destinations } = await setUp(t);
  await start("n1", true).setPolicy(toBucket);
  await advanceMinutes(1);
  await restoreOn("n1");
  await advanceMinutes(10);
  assert.deepEqual(destinations(), ["s3"]);

  const rehearsal = await restoreOn("rehearsal");
  await advanceMinutes(10);
  assert.deepEqual(destinations(), ["directory"]);
  // The same backup again, on the machine that now knows the destination.
  rehearsal.close();
  await start("n1", false).setPolicy(toBucket);
  const copy = await restoreOn("rehearsal");
  await rotate(false);
  const change = async (settings: BackupSettings) => {
    await copy.setPolicy(resolvePolicy(settings, await copy.readPolicy(), {}));
    await advanceMinutes(10);
  };
  await change({ to: "s3://b", schedule: "5m" });
  assert.deepEqual(destinations(), ["directory"]);
  assert.match(copy.status()!.problems.join(), /are paused, .* "trivet backups schedule --to s3:\/\/b"$/);
  await change({ to: "s3://b", resumes: true });
  assert.deepEqual([destinations(), copy.status()?.problems], [["s3"], []]);
});

async function setUp(t: TestContext) {
  const backend = new MemoryBackend();
  const api = testServer({ backend });
  const controllers: BackupController[] = [];
  t.after(() => {
    for (const controller of controllers) controller.close();
    return api.close().then(() => backend.close());
  });
  await api.ready();
  const user = { name: "admin", groups: ["system:masters"] };
  const client = createClient({
    transport: (request) => api.handler({ ...request, user }),
    userAgent: "test",
  });
  const clock = new SimulatedClock();
  const attempts: string[] = [];
  const jobs: BackupJob[] = [];
  let position = initialPosition;
  const storage = { state: "healthy" };
  const trust = () => trustOf({ position, generations });
  const machines = mkdtempSync(join(top, "machines-"));
  function dataDirOf(node: string): string {
    mkdirSync(join(machines, node), { recursive: true });
    return join(machines, node);
  }
  const start = (node: string, isLeader: boolean): BackupController => {
    const run: BackupControllerOptions["run"] = async (job, signal) => {
      jobs.push(job);
      attempts.push(`${node} ${new Date(job.timeMs).toISOString().slice(14, 19)}`);
      if (storage.state === "full") throw new Error("full");
      if (storage.state === "hanging") await once(signal, "abort");
      signal.throwIfAborted();
      return { backup: { ...nameBackup(job.label, job.timeMs, job.cluster), sizeBytes: 1 } };
    };
    const options = {
      node,
      client,
      clock,
      logger: silentLogger,
      run,
      trust,
      hasExternalKey: true,
      dataDir: "/data",
      cacheDestination: (entry: CachedDestination | undefined) =>
        writeDestinationCache(dataDirOf(node), entry),
    };
    controllers.push(new BackupController(options, membership(isLeader)));
    return controllers.at(-1)!;
  };
  const advanceMinutes = (minutes: number): Promise<void> => {
    clock.setTimer(minutes * 60_000, ignore);
    return clock.runUntil(clock.monotonicMs() + minutes * 60_000, () => attempts.length);
  };
  const rotate = async (isImmediate: boolean): Promise<void> => {
    const generation = position.generation + 1;
    for (const phase of phases) {
      position = { generation, phase, isImmediate };
      for (const controller of controllers) controller.onKeysChanged();
      if (phase === "rekey") await controllers[0]!.reseal();
      await advanceMinutes(10);
    }
  };
  /** Returns the kinds of destination that backups went to since the last call. */
  const destinations = (): string[] => [...new Set(jobs.splice(0).map((job) => job.destination.type))];
  /** Replaces the running nodes with one that has restored their datastore. */
  async function restoreOn(node: string): Promise<BackupController> {
    for (const controller of controllers.splice(0)) controller.close();
    jobs.length = 0;
    await pauseRestoredPolicy(dataDirOf(node), backend, trust());
    return start(node, true);
  }
  return { start, restoreOn, rotate, jobs, destinations, advanceMinutes, attempts, storage, client };
}
