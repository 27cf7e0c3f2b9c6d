import assert from "node:assert/strict";
import { mkdtempSync, utimesSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { validateReport } from "./directory.ts";
import { NodeKeys } from "./keys.ts";
import { revokeNode } from "#cluster/pki/node-credentials.ts";
import { DirectoryCache } from "./directory-cache.ts";
import { Registrar } from "./registrar.ts";

const scratch = temporaryDirectory();
const dataDir = () => mkdtempSync(join(scratch, "node-"));
const registrarOf = (cache: DirectoryCache) =>
  new Registrar(new MemoryBackend(), cache, ["10.42.0.0/16"], systemClock);
const report = { addresses: ["192.0.2.1"], publicKey: new NodeKeys(dataDir()).inUse, misses: [] };

test("only an admitted node can report, and not with another node's address or key, or with a pod address", async () => {
  const dir = dataDir();
  const registrar = registrarOf(new DirectoryCache(dir, silentLogger));
  await assert.rejects(registrar.report("a", report), /there is no node "a"/);
  await registrar.admit("a", "worker", "192.0.2.1");
  await registrar.report("a", report);
  await assert.rejects(
    registrar.admit("b", "worker", "192.0.2.1"),
    /node "a" already has the address 192.0.2.1/,
  );
  await registrar.admit("b", "worker", "192.0.2.2");
  await assert.rejects(
    registrar.report("b", { ...report, addresses: ["192.0.2.2"] }),
    /node "a" already has this public key/,
  );
  await assert.rejects(
    registrar.report("b", { ...report, addresses: ["10.42.1.5"] }),
    /it is in 10.42.0.0\/16/,
  );
  for (const address of ["169.254.7.7", "fe80::7"])
    await assert.rejects(
      registrar.report("b", { ...report, addresses: [address] }),
      /is not a valid node address/,
    );
  assert.deepEqual(new DirectoryCache(dir, silentLogger).directory.nodes[0], {
    name: "a",
    role: "worker",
    ...report,
  });
});

test("a directory that is restored from a backup replaces a newer cached one", async () => {
  const cache = new DirectoryCache(dataDir(), silentLogger);
  await registrarOf(cache).admit("later", "worker", "192.0.2.1");
  await registrarOf(cache).refresh();
  assert.deepEqual(cache.directory.nodes, []);
});

test("a report with values that could inject commands or arguments is rejected", () => {
  assert.deepEqual(validateReport({ ...report, role: "control-plane" }), report);
  const faults = [
    { addresses: ["192.0.2.1\nrule flush"] },
    { addresses: [] },
    { endpoint: "a b" },
    { publicKey: "remove" },
    { misses: [7] },
  ];
  for (const fault of faults) assert.throws(() => validateReport({ ...report, ...fault }), /the report/);
});

test("a key is rotated after a week and used only once it is published, even across a crash", () => {
  const dir = dataDir();
  const keys = new NodeKeys(dir);
  const first = keys.inUse;
  utimesSync(keys.path, 0, 0);
  keys.reconcile(first, 6 * 86_400_000);
  assert.equal(keys.desired, first);
  keys.reconcile(first, 8 * 86_400_000);
  const restarted = new NodeKeys(dir);
  assert.deepEqual([restarted.inUse, restarted.desired], [first, keys.desired]);
  assert.notEqual(keys.desired, first);
  restarted.reconcile(keys.desired, Date.now());
  assert.equal(new NodeKeys(dir).inUse, keys.desired);
});

test("a removed control-plane node does not list itself again", async () => {
  const backend = new MemoryBackend();
  const registrar = new Registrar(backend, new DirectoryCache(dataDir(), silentLogger), [], systemClock);
  await revokeNode(backend, "a", 1);
  await assert.rejects(registrar.putOwn({ name: "a", role: "control-plane", ...report }), /was removed/);
});
