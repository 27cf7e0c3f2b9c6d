/** Tests that nodes keep their identity when they restart at another address. The tests change only the port. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { putTransaction } from "#lib/backend/put.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { freePort } from "#lib/testing/free-port.test-support.ts";
import { AddressBook } from "./address-book.ts";
import { TestCluster } from "../cluster.test-support.ts";
import { defaultTiming } from "../replica-config.ts";

const put = (key: string) => putTransaction(key, Buffer.from("x"));

async function recordedAddress(cluster: TestCluster, at: number): Promise<string | undefined> {
  const { members, memberId } = await cluster.handle(at).status();
  return members.find(({ id }) => id === memberId)?.address;
}

test("a node that moves announces its address, and its member record is updated", async () => {
  const cluster = await TestCluster.start(3);
  try {
    const moving = ((await cluster.leader()) + 1) % 3;
    await cluster.handle(moving).stop();
    const port = await freePort();
    await cluster.restart(moving, { listen: { host: "127.0.0.1", port }, apiAddress: "127.0.0.1:5" });
    for (const at of [0, 1, 2]) {
      await until(
        async () =>
          (await cluster.handle(at).status()).members.some(
            ({ address, apiAddress }) => address === `127.0.0.1:${port}` && apiAddress === "127.0.0.1:5",
          ),
        `the record at node${at}`,
      );
    }
    await cluster.handle(moving).backend.transact(put("/moved"));
    // The leader reports liveness twice a second, and may still be connecting to the node.
    await cluster.until(
      ({ members }) => members.filter(({ online, role }) => online && role === "voter").length === 3,
      [moving],
    );
  } finally {
    await cluster.close();
  }
});

test("after all nodes move, one node that is given the new addresses reconnects the cluster", async () => {
  const cluster = await TestCluster.start(3);
  try {
    await cluster.handle(0).backend.transact(put("/before"));
    const ids = cluster.handles.map(({ memberId }) => memberId);
    for (const handle of cluster.handles) await handle.kill();
    const ports = [await freePort(), await freePort(), await freePort()];
    for (const at of [0, 1, 2]) {
      const configured =
        at === 0 ? { node1: `127.0.0.1:${ports[1]}`, node2: `127.0.0.1:${ports[2]}` } : undefined;
      await cluster.restart(at, {
        listen: { host: "127.0.0.1", port: ports[at] ?? 0 },
        ...(configured === undefined ? {} : { peerAddresses: configured }),
      });
    }
    await cluster.until(({ ready }) => ready);
    for (const at of [0, 1, 2]) {
      await until(
        async () => (await recordedAddress(cluster, at)) === `127.0.0.1:${ports[at]}`,
        `the record of node${at}`,
      );
      await until(
        async () => (await cluster.handle(at).status()).members.every(({ online }) => online),
        `all online for node${at}`,
      );
      await cluster.handle(at).backend.transact(put(`/after${at}`));
    }
    assert.deepEqual(
      cluster.handles.map(({ memberId }) => memberId),
      ids,
      "nobody had to join again",
    );
  } finally {
    await cluster.close();
  }
});

test("after all nodes move, a follower that is given the new addresses connects the others to the leader", async () => {
  const cluster = await TestCluster.start(3);
  try {
    // Only node1 will campaign, so its log must be the longest. Make it the leader and kill it last.
    await cluster.lead(1);
    for (const at of [0, 2, 1]) await cluster.handle(at).kill();
    const ports = [await freePort(), await freePort(), await freePort()];
    for (const at of [1, 2, 0]) {
      const configured = { node1: `127.0.0.1:${ports[1]}`, node2: `127.0.0.1:${ports[2]}` };
      await cluster.restart(at, {
        listen: { host: "127.0.0.1", port: ports[at] ?? 0 },
        ...(at === 1 ? {} : { timing: { ...defaultTiming, electionTicks: 5000 } }),
        ...(at === 0 ? { peerAddresses: configured } : {}),
      });
    }
    for (const at of [0, 1, 2]) {
      await until(
        async () => (await recordedAddress(cluster, at)) === `127.0.0.1:${ports[at]}`,
        `the record of node${at}`,
      );
    }
    assert.equal((await cluster.handle(0).status()).leaderId, cluster.handle(1).memberId);
  } finally {
    await cluster.close();
  }
});

const record = { id: 1, name: "n1", address: "old:1" };

test("a configured address applies until the member record changes", () => {
  const book = new AddressBook(new Map([["n1", "new:1"]]));
  assert.equal(book.current(record), "new:1");
  assert.equal(book.current(record), "new:1");
  assert.equal(book.current({ ...record, address: "newer:1" }), "newer:1");
  book.learn(record, "reported:1");
  assert.equal(book.current(record), "reported:1");
  assert.equal(book.current({ id: 2, name: "n2", address: "two:1" }), "two:1");
});

test("tries all candidate addresses in turn until the peer authenticates at one", () => {
  const book = new AddressBook(new Map([["n1", "configured:1"]]), new Map([["n1", "saved:1"]]));
  const next = (): string => {
    const address = book.current(record);
    book.markFailed(record, address);
    // The peer's second connection fails at the same address.
    book.markFailed(record, address);
    return address;
  };
  assert.deepEqual([next(), next(), next(), next()], ["configured:1", "saved:1", "old:1", "configured:1"]);
  assert.equal(book.addCandidates([{ id: 1, address: "reported:1" }], [record]), true);
  assert.equal(book.addCandidates([{ id: 1, address: "reported:1" }], [record]), false);
  assert.deepEqual([next(), next(), next(), next()], ["reported:1", "configured:1", "saved:1", "old:1"]);
  book.learn(record, "confirmed:1");
  assert.deepEqual([next(), next(), next()], ["confirmed:1", "old:1", "confirmed:1"]);
  assert.deepEqual(book.moved([record]), [{ id: 1, address: "confirmed:1" }]);
  book.learn(record, "old:1");
  assert.deepEqual([next(), next()], ["old:1", "old:1"]);
  assert.deepEqual(book.moved([record]), []);
});

test("a configured address survives older records and a change of the member ID", () => {
  const book = new AddressBook(new Map([["n1", "configured:1"]]));
  assert.equal(book.current({ ...record, address: "older:1" }), "configured:1");
  const fresh = { ...record, id: 7 };
  assert.equal(book.current(fresh), "old:1", "a record that has changed is tried first");
  assert.deepEqual(book.moved([fresh]), [{ id: 7, address: "configured:1" }]);
  book.markFailed(fresh, "old:1");
  assert.equal(book.current(fresh), "configured:1");
});
