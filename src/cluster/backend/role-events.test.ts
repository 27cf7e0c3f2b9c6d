/** Tests that the leader records each role decision as Events exactly once. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { StatusError } from "#lib/base/errors.ts";
import type { Client } from "#kube/client/types.ts";
import type { ReplicaStatus, RoleDecision } from "#datastore/replica/types.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import type { eventsOf } from "./role-events.ts";
import { startRoleEvents } from "./role-events.ts";

const decision: RoleDecision = {
  timeMs: 1_000_000,
  term: 7,
  reason: "VoterReplaced",
  subjects: ["n4", "n2"],
  text: "n4 became a voter in place of n2, which has not answered for 10 s",
};

/** A fake Event store that rejects duplicate names, like the API server. */
class FakeEvents {
  readonly stored = new Map<string, { reason: string; involvedObject: { name: string } }>();
  failuresLeft = 0;
  readonly client = {
    create: async (_: unknown, event: ReturnType<typeof eventsOf>[number]) => {
      if (this.failuresLeft-- > 0) throw new StatusError("ServiceUnavailable", "no leader");
      if (this.stored.has(event.metadata.name)) throw new StatusError("AlreadyExists", "it exists");
      this.stored.set(event.metadata.name, event);
      return event;
    },
  } as unknown as Client;
}

function startNode(events: FakeEvents) {
  let notify: (status: ReplicaStatus) => void = () => undefined;
  const running = startRoleEvents({
    onStatus: (callback) => {
      notify = callback;
      return () => undefined;
    },
    client: events.client,
    nowMs: () => 1_005_000,
    logger: silentLogger,
  });
  const receiveStatus = async (leaderId: string, decisions: RoleDecision[]) => {
    notify({ memberId: "a", leaderId, decisions } as unknown as ReplicaStatus);
    await new Promise((resolve) => setImmediate(resolve));
  };
  return { receiveStatus, close: () => running.close() };
}

test("the leader writes one Event for each node that a decision affects", async () => {
  const events = new FakeEvents();
  const { receiveStatus, close } = startNode(events);
  await receiveStatus("b", [decision]);
  assert.equal(events.stored.size, 0, "another node leads");
  await receiveStatus("a", [decision]);
  assert.deepEqual(
    [...events.stored.values()].map((event) => [event.involvedObject.name, event.reason]),
    [
      ["n4", "VoterReplaced"],
      ["n2", "VoterReplaced"],
    ],
  );
  close();
});

test("a new leader writes the missing Events without duplicates", async () => {
  const events = new FakeEvents();
  const first = startNode(events);
  await first.receiveStatus("a", [decision]);
  const second = startNode(events);
  const later = { ...decision, timeMs: 1_001_000, text: "another", subjects: ["n3"] };
  await second.receiveStatus("a", [decision, later]);
  assert.equal(events.stored.size, 3);
  first.close();
  second.close();
});

test("skips decisions older than an hour", async () => {
  const events = new FakeEvents();
  const { receiveStatus, close } = startNode(events);
  await receiveStatus("a", [{ ...decision, timeMs: 1_005_000 - 4_000_000 }]);
  assert.equal(events.stored.size, 0);
  close();
});

test("retries a failed write", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const events = new FakeEvents();
  events.failuresLeft = 1;
  const { receiveStatus, close } = startNode(events);
  await receiveStatus("a", [decision]);
  assert.equal(events.stored.size, 0);
  t.mock.timers.tick(5_000);
  await new Promise((resolve) => setImmediate(resolve));
  assert.equal(events.stored.size, 2);
  close();
});
