/** Tests that every way in which a replica stops working reaches `onFatal`, which ends the process. */

import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, test } from "node:test";
import type { TestContext } from "node:test";
import { until } from "#lib/testing/until.test-support.ts";
import { testLogger } from "./cluster.test-support.ts";
import { openInterruptible } from "./open-interruptible.ts";
import { createPeerTls } from "./peers/certificates.test-support.ts";
import { startReplica } from "./start-replica.ts";

const logger = testLogger("node0");
const tls = await createPeerTls("node0");
const member = { name: "node0", apiAddress: "", failureDomain: "" };

describe("a failure is reported", { concurrency: true }, () => {
  test("if the replica stops without saying why", async (t) => {
    const { settings, onFatal, failure } = setUp(t);
    const replica = await openInterruptible(settings, logger, { onStatus() {}, onReopened() {}, onFatal });
    t.after(() => replica.stop());
    replica.opened.node.kill();
    assert.match(await failure(), /stopped unexpectedly/);
  });

  test("if the replica fails to restart after a drill or a recovery", async (t) => {
    const { settings, onFatal, failure } = setUp(t);
    await (await startReplica({ ...settings, logger })).stop();
    const replica = await startReplica({ ...settings, mode: { type: "restart" }, logger, onFatal });
    t.after(() => replica.kill());
    await until(async () => (await replica.status()).ready, "a leader");
    rmSync(settings.dataDir, { recursive: true, maxRetries: 3 });
    await assert.rejects(replica.outage(0));
    await failure();
  });

  test("if the session with the thread breaks", async (t) => {
    const { settings, onFatal, failure } = setUp(t);
    const replica = await startReplica({ ...settings, logger, onFatal });
    t.after(() => replica.kill());
    await replica.backend.close();
    assert.match(await failure(), /has been closed/);
  });
});

test("a request waits while the replica reopens, and is rejected only during a drill", async (t) => {
  const { settings, onFatal } = setUp(t);
  const replica = await openInterruptible(settings, logger, { onStatus() {}, onReopened() {}, onFatal });
  try {
    const reopened = replica.reopen();
    assert.throws(() => replica.opened, /restarting to rejoin its cluster/);
    assert.equal((await replica.backend.range({ key: "/k", serializable: true })).count, 0);
    await reopened;
    const outage = replica.outage(0);
    await assert.rejects(replica.backend.readRevision(), /stopped for a drill/);
    await outage;
  } finally {
    await replica.stop();
  }
});

function setUp(t: TestContext) {
  const dataDir = mkdtempSync(join(tmpdir(), "trivet-replica-"));
  t.after(() => rmSync(dataDir, { recursive: true, force: true, maxRetries: 3 }));
  const messages: string[] = [];
  const listen = { host: "127.0.0.1", port: 0 };
  return {
    settings: { dataDir, listen, tls, mode: { type: "bootstrap", member } } as const,
    onFatal: ({ message }: Error) => void messages.push(message),
    failure: () => until(() => messages[0], "the failure"),
  };
}
