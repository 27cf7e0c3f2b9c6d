/** Runs rotations on control-plane nodes that have real keys on disk, and share an in-memory datastore. */
import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { handlerOfRoutes } from "#apiserver/server/routing/route-table.test-support.ts";
import { createAuthorities, createSuccessor } from "#cluster/pki/authorities.ts";
import { CurrentPki } from "#cluster/pki/current-pki.ts";
import { readTrust, writeAuthorities, writeKeyState } from "#cluster/pki/key-state.ts";
import type { NodePki } from "#cluster/pki/pki.ts";
import { trustOf } from "#cluster/pki/trust.ts";
import type { ReplicaStatus } from "#datastore/replica/types.ts";
import type { Client } from "#kube/client/types.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { waitUntil } from "#lib/async/wait.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { recordRotation } from "./coordinator.ts";
import { discardForeignRotation } from "./follow.ts";
import { NodeRotation } from "./node-rotation.ts";
import type { RotationOptions } from "./options.ts";
import { readReports, readRotation, requireNoRotation } from "./records.ts";

const first = await createAuthorities();
const speed = 100;
const until = async (condition: () => unknown) =>
  assert.ok(await waitUntil(condition, { timeoutMs: 60_000, intervalMs: 5 }), String(condition));

class Cluster {
  readonly backend = new MemoryBackend();
  readonly running = new Map<string, NodeRotation>();
  readonly replaced: string[] = [];
  readonly #root = mkdtempSync(join(tmpdir(), "trivet-rotation-"));
  members: string[];
  failure: Error | undefined;

  constructor(t: TestContext, members = ["a", "b", "c"]) {
    this.members = members;
    for (const name of members) writeAuthorities(this.dir(name), first);
    t.after(async () => {
      for (const name of this.running.keys()) await this.stop(name);
      rmSync(this.#root, { recursive: true });
    });
  }

  dir = (name: string) => join(this.#root, name);
  trust = (name: string) => readTrust(this.dir(name));

  options(name: string, ready = true): RotationOptions {
    const pki = () => ({ trust: this.trust(name) }) as NodePki;
    const currentPki = new CurrentPki(pki());
    const status = () => {
      const members = this.members.map((id) => ({
        name: id,
        apiAddress: id,
        role: "voter",
        online: this.running.has(id),
      }));
      return { ready, memberId: name, leaderId: "a", members } as ReplicaStatus;
    };
    return {
      name,
      dataDir: this.dir(name),
      currentPki,
      replica: { backend: this.backend, status: async () => status(), onStatus: () => () => undefined },
      install: () => currentPki.replace(pki()),
      post: (endpoint, path, body) => this.post(endpoint, path, body, []),
      clock: {
        nowMs: Date.now,
        monotonicMs: () => speed * performance.now(),
        setTimer: (delayMs, action) => systemClock.setTimer(delayMs / speed, action),
      },
      logger: silentLogger,
    };
  }

  async start(names = this.members, ready = true) {
    const secret = (name: string) => async () => [
      {
        name,
        replace: async ({ isImmediate }: { isImmediate: boolean }) => {
          if (name === "shared" && this.failure) throw this.failure;
          this.replaced.push(name + (isImmediate ? " immediately" : ""));
        },
      },
    ];
    for (const name of names) {
      const node = new NodeRotation(this.options(name, ready));
      const client = { list: async () => ({ items: [] }) } as unknown as Client;
      node.started({ client, nodeSecrets: secret(name), clusterSecrets: secret("shared") });
      this.running.set(name, node);
      await until(async () => (await readReports(this.backend)).has(name));
    }
    return this;
  }

  async stop(name: string) {
    await this.running.get(name)?.close();
    this.running.delete(name);
  }

  async post(name: string, path: string, value: unknown, groups = ["system:masters"]) {
    const { status, body } = await handlerOfRoutes(this.running.get(name)!.routes)({
      method: "POST",
      path: `/trivet/v1/${path}`,
      query: "",
      headers: {},
      user: { name: "user", groups },
      body: Buffer.from(JSON.stringify(value)),
      signal: new AbortController().signal,
    });
    const text = Buffer.from(body as Uint8Array).toString();
    if (status !== 200) throw new Error(text);
    return JSON.parse(text) as unknown;
  }

  rotate = (generation: number) => this.post("a", "keys", { generation, isImmediate: false });

  async done(generation: number, names = this.members) {
    const isDone = ({ position } = this.trust("a")) =>
      position.generation === generation && position.phase === "done";
    await until(() => names.map(this.trust).every(isDone));
  }
}

test("all nodes get the same new keys, delete the old CA keys, and replace their other secrets once", async (t) => {
  const cluster = await new Cluster(t).start();
  cluster.failure = new Error("not yet");
  await Promise.all([cluster.rotate(2), cluster.rotate(2)]);
  await assert.rejects(cluster.rotate(3), /generation 2 is not done/);
  await assert.rejects(requireNoRotation(cluster.backend, { generation: 2 }), /rotating its keys/);
  cluster.failure = undefined;
  await cluster.done(2);
  await requireNoRotation(cluster.backend, { generation: 2 });
  assert.deepEqual([cluster.replaced.pop(), ...cluster.replaced.sort()], ["shared", "a", "b", "c"]);
  const { signer } = cluster.trust("a");
  for (const name of cluster.members) {
    assert.deepEqual(cluster.trust(name).accepted, [signer]);
    const read = (file: string) => readFileSync(join(cluster.dir(name), "pki", file), "utf8");
    assert.equal(read("ca.crt"), signer.cluster.certificate);
    const disk = readdirSync(join(cluster.dir(name), "pki"))
      .map(read)
      .join("");
    for (const { key } of [first.cluster, first.peer]) assert.ok(!disk.includes(key.split("\n")[1]!));
  }
});

test("a removed node that can still read the datastore gets no keys", async (t) => {
  const cluster = await new Cluster(t).start();
  cluster.members = ["a", "b"];
  await cluster.rotate(2);
  await cluster.done(2);
  assert.deepEqual(cluster.trust("c").accepted, [first]);
  assert.match(cluster.running.get("c")!.warnings().join(""), /not sealed for this node/);
  await assert.rejects(cluster.post("a", "keys/box", { node: "c" }, []), /not a member/);
});

test("a node that missed two rotations gets the keys without a quorum", async (t) => {
  const cluster = await new Cluster(t).start();
  await cluster.stop("c");
  for (const generation of [2, 3]) {
    await cluster.rotate(generation);
    await cluster.done(generation, ["a", "b"]);
  }
  await cluster.start(["c"], false);
  await cluster.done(3);
  assert.deepEqual(cluster.trust("c"), cluster.trust("a"));
});

test("a secret that cannot be replaced is reported, and is replaced after all nodes restart", async (t) => {
  const cluster = await new Cluster(t).start();
  cluster.failure = new Error("disk full");
  await cluster.rotate(2);
  await until(
    async () => (await readRotation(cluster.backend))?.error === "failed to replace shared: disk full",
  );
  for (const name of cluster.members) await cluster.stop(name);
  cluster.failure = undefined;
  await cluster.start();
  await cluster.done(2);
  assert.deepEqual(new Set(cluster.replaced.slice(3)), new Set(["shared"]));
});

test("only an administrator starts a rotation, and only if every node can take part", async (t) => {
  const cluster = await new Cluster(t).start(["a", "b"]);
  await assert.rejects(cluster.post("a", "keys", { generation: 2, isImmediate: true }, []), /Forbidden/);
  await assert.rejects(cluster.rotate(2), /c\\" has not reported its keys/);
  assert.equal(await readRotation(cluster.backend), undefined);
});

test("a node rejects keys that its CA has not signed, and a restore discards their record", async (t) => {
  const cluster = await new Cluster(t, ["a"]).start();
  const generations = [await createSuccessor(await createAuthorities(), 0)];
  const forged = trustOf({ position: { generation: 2, phase: "retire", isImmediate: true }, generations });
  const publicKey = (await readReports(cluster.backend)).get("a")!.publicKey!;
  await recordRotation(cluster.options("a"), forged, [{ name: "a", publicKey }]);
  await until(async () => (await readReports(cluster.backend)).get("a")?.error?.includes("not signed"));
  assert.deepEqual(cluster.trust("a").accepted, [first]);
  await discardForeignRotation(cluster.dir("a"), cluster.backend);
  await cluster.rotate(2);
  await cluster.done(2);
});

test("after a restore from the middle of a rotation, every node warns until the keys are rotated", async (t) => {
  const cluster = new Cluster(t, ["a", "b"]);
  const generations = [first, await createSuccessor(first, 0)];
  const position = { generation: 2, phase: "sign", isImmediate: true } as const;
  await recordRotation(cluster.options("a"), trustOf({ position, generations }), []);
  for (const _ of ["the restore", "a restore of the restored cluster"])
    await discardForeignRotation(cluster.dir("a"), cluster.backend);
  await cluster.start();
  const warnings = () => [...cluster.running.values()].flatMap((node) => node.warnings());
  assert.equal(
    warnings().filter((each) => each.includes('"trivet rotate-keys --immediate --yes"')).length,
    2,
  );
  await cluster.rotate(2);
  await cluster.done(2);
  await until(() => warnings().length === 0);
});

test("a node that is restored with new keys replaces the other secrets", async (t) => {
  const cluster = new Cluster(t, ["a"]);
  const generations = [await createSuccessor(first, 0)];
  writeKeyState(cluster.dir("a"), {
    position: { generation: 2, phase: "rekey", isImmediate: true },
    generations,
  });
  await cluster.start();
  await cluster.done(2);
  assert.deepEqual(cluster.replaced, ["a immediately", "shared immediately"]);
});

test("a backup that has the new keys continues its rotation, as an immediate one", async (t) => {
  const cluster = new Cluster(t, ["a"]);
  const generations = [await createSuccessor(first, 0)];
  const position = { generation: 2, phase: "retire", isImmediate: true } as const;
  await recordRotation(cluster.options("a"), trustOf({ position, generations }), []);
  writeAuthorities(cluster.dir("a"), generations[0]!);
  await discardForeignRotation(cluster.dir("a"), cluster.backend);
  await cluster.start();
  await until(async () => (await readRotation(cluster.backend))?.phase === "done");
  assert.deepEqual(cluster.replaced, ["shared immediately"]);
});
