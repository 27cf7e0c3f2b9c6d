/** Tests health monitoring against a real etcd, and the messages for connection failures. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { until } from "#lib/testing/until.test-support.ts";
import { EtcdConnection } from "./client-connection.ts";
import { failureReason, unreachableError } from "./client-errors.ts";
import { EtcdHealthMonitor, failuresToQuorumLoss, checkEtcdVersion } from "./client-health.ts";
import { RealEtcd, skipWithoutEtcd } from "./etcd-server.test-support.ts";

test(
  "the monitor detects that a member was killed and that it restarted",
  { skip: skipWithoutEtcd },
  async (t) => {
    const etcd = await RealEtcd.start();
    t.after(() => etcd.close());
    const connection = new EtcdConnection([etcd.endpoint], {});
    const monitor = new EtcdHealthMonitor(connection);
    t.after(() => {
      monitor.close();
      connection.close();
    });
    await monitor.start();
    assert.deepEqual(monitor.health, { members: 1, alive: 1, replicating: 1, led: true, failures: [] });
    assert.equal(failuresToQuorumLoss(monitor.health), 0);
    await etcd.kill();
    await until(() => monitor.health.alive === 0, "the member to be reported down");
    assert.deepEqual(monitor.health, {
      members: 1,
      alive: 0,
      replicating: 0,
      led: false,
      failures: [`${etcd.endpoint}: connection refused`],
    });
    assert.equal(failuresToQuorumLoss(monitor.health), -1);
    await etcd.run();
    await until(() => monitor.health.led, "a leader");
    assert.equal(monitor.health.alive, 1);
  },
);

test("failuresToQuorumLoss counts only members that are known to replicate", () => {
  const failures: string[] = [];
  for (const [members, replicating, led, expected] of [
    [3, 3, true, 1],
    [3, 2, true, 0],
    [5, 4, true, 1],
    [3, 1, false, -1],
    // If the endpoint reaches only one member, the health of the others is unknown.
    [3, 1, true, 0],
    [0, 0, false, -1],
  ] as const)
    assert.equal(failuresToQuorumLoss({ members, alive: members, replicating, led, failures }), expected);
});

test("versions before 3.4 are rejected with the required version", () => {
  assert.equal(checkEtcdVersion("3.4.23"), undefined);
  assert.equal(checkEtcdVersion("3.5.0"), undefined);
  assert.equal(checkEtcdVersion("4.0.0"), undefined);
  assert.match(checkEtcdVersion("3.3.27") ?? "", /etcd 3\.3\.27, but 3\.4 or later is required/);
  assert.match(checkEtcdVersion("2.3.8") ?? "", /3\.4 or later/);
});

test("connection errors say what to check, and endpoints are grouped by reason", () => {
  const refused = "connection error: connect ECONNREFUSED 127.0.0.1:2379";
  assert.equal(failureReason(refused), "connection refused");
  assert.match(
    failureReason(
      "connection error: 40:error:0A000412:SSL routines:ssl3_read_bytes:ssl/tls alert bad certificate:...",
    ),
    /rejected this node's certificate/,
  );
  assert.match(
    failureReason(
      "connection error: tls: failed to verify certificate: x509: certificate signed by unknown authority",
    ),
    /--datastore-ca/,
  );
  assert.match(
    failureReason(
      "connection error: tls: failed to verify certificate: x509: certificate is valid for 10.0.0.1, not 10.0.0.9",
    ),
    /failed to verify the server certificate: certificate is valid for 10\.0\.0\.1, not 10\.0\.0\.9$/,
  );
  assert.equal(failureReason("something else"), "something else");
  const reasons = new Map([
    ["https://a:2379", "connection refused"],
    ["https://b:2379", "no response"],
    ["https://c:2379", "connection refused"],
  ]);
  assert.equal(
    unreachableError(reasons, undefined).message,
    "failed to connect to the external datastore: https://a:2379, https://c:2379: connection refused; https://b:2379: no response",
  );
});
