/**
 * Compares the store with Debian's etcd and dqlite on one host: durable 1 KiB puts from 1 and 256 clients, with one
 * member and with three on loopback. Trivet's clients are in process, like its API server; the others use a socket.
 * Rounds alternate, so that background load affects all equally.
 *
 *     node bench/store.ts [--quick] [--seconds 4] [--rounds 3]
 */

import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { Client, credentials } from "@grpc/grpc-js";
import { TestCluster } from "#datastore/replica/cluster.test-support.ts";
import { ByteWriter } from "#datastore/store/bytes.ts";
import { DqliteCluster } from "./datastore/dqlite-cluster.ts";
import { benchOptions } from "./datastore/options.ts";
import { installPeer } from "./datastore/peers.ts";
import { Scratch } from "./datastore/scratch.ts";
import { median, printTable } from "./table.ts";

const options = benchOptions({ seconds: 4, rounds: 3 });
const { rounds } = options;
const durationMs = options.seconds * 1000;
const value = new Uint8Array(1024).fill(120);
const scratch = new Scratch("store");

interface Store {
  put(key: string): Promise<unknown>;
  close(): Promise<void>;
}

interface Result {
  perSecond: number;
  p50Ms: number;
  p99Ms: number;
}

async function startTrivet(members: number): Promise<Store> {
  const cluster = await TestCluster.start(members);
  const { backend } = cluster.handle(await cluster.leader());
  return {
    put: (key) => backend.transact({ compare: [], success: [{ type: "put", key, value }], failure: [] }),
    close: () => cluster.close(),
  };
}

async function startEtcd(members: number): Promise<Store> {
  const directory = mkdtempSync(join(scratch.directory, "etcd-"));
  const peers = Array.from(
    { length: members },
    (_, index) => `m${index}=http://127.0.0.1:${23800 + index}`,
  ).join(",");
  const processes: ChildProcess[] = [];
  for (let index = 0; index < members; index++) {
    const client = `http://127.0.0.1:${23790 + index}`;
    const peer = `http://127.0.0.1:${23800 + index}`;
    processes.push(
      scratch.adopt(
        spawn(
          "etcd",
          [
            ["--name", `m${index}`],
            ["--data-dir", join(directory, `m${index}`)],
            ["--listen-client-urls", client],
            ["--advertise-client-urls", client],
            ["--listen-peer-urls", peer],
            ["--initial-advertise-peer-urls", peer],
            ["--initial-cluster", peers],
            ["--log-level", "error"],
          ].flat(),
          { stdio: "ignore" },
        ),
      ),
    );
  }
  const client = new Client("127.0.0.1:23790", credentials.createInsecure());
  const identity = (bytes: Buffer) => bytes;
  const put = (key: string) =>
    new Promise((resolve, reject) => {
      const request = new ByteWriter(1200).byte(0x0a).key(key).byte(0x12).bytes(value).finish();
      client.makeUnaryRequest(
        "/etcdserverpb.KV/Put",
        identity,
        identity,
        Buffer.from(request),
        (error, response) => (error === null ? resolve(response) : reject(error)),
      );
    });
  const deadline = Date.now() + 20_000;
  for (;;) {
    try {
      await put("ready");
      break;
    } catch (error) {
      if (Date.now() > deadline) throw error;
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
  }
  return {
    put,
    async close() {
      client.close();
      for (const process of processes) process.kill("SIGKILL");
      await Promise.all(processes.map((process) => new Promise((resolve) => process.once("exit", resolve))));
      rmSync(directory, { recursive: true, force: true });
    },
  };
}

async function startDqlite(members: number): Promise<Store> {
  const cluster = await DqliteCluster.start(scratch, members);
  const client = cluster.client(await cluster.leader());
  return { put: (key) => client.put(key, value), close: () => cluster.close() };
}

async function measure(store: Store, clients: number): Promise<Result> {
  const latencies: number[] = [];
  const started = performance.now();
  const end = started + durationMs;
  await Promise.all(
    Array.from({ length: clients }, async (_, client) => {
      for (let index = 0; performance.now() < end; index++) {
        const before = performance.now();
        await store.put(`/bench/${client}/${index % 1000}`);
        latencies.push(performance.now() - before);
      }
    }),
  );
  const seconds = (performance.now() - started) / 1000;
  latencies.sort((a, b) => a - b);
  const percentile = (fraction: number) => latencies[Math.floor(latencies.length * fraction)] ?? 0;
  return { perSecond: latencies.length / seconds, p50Ms: percentile(0.5), p99Ms: percentile(0.99) };
}

function medianOf(samples: Result[]): Result {
  return {
    perSecond: median(samples.map((each) => each.perSecond)),
    p50Ms: median(samples.map((each) => each.p50Ms)),
    p99Ms: median(samples.map((each) => each.p99Ms)),
  };
}

const systems: [string, (members: number) => Promise<Store>][] = [["trivet", startTrivet]];
// A run without rounds measures nothing, so it must not install packages.
if (rounds > 0 && (await installPeer("etcd"))) systems.push(["etcd", startEtcd]);
if (rounds > 0 && (await installPeer("dqlite"))) systems.push(["dqlite", startDqlite]);

const results = new Map<string, Result[]>();
for (let round = 0; round < rounds; round++) {
  for (const members of [1, 3]) {
    for (const [name, open] of systems) {
      const store = await open(members);
      for (const clients of [1, 256]) {
        const key = `${members} ${clients} ${name}`;
        results.set(key, [...(results.get(key) ?? []), await measure(store, clients)]);
      }
      await store.close();
    }
  }
}

const peers = systems.slice(1).map(([name]) => name);
const rows: string[][] = [];
for (const members of [1, 3]) {
  for (const clients of [1, 256]) {
    const resultOf = (name: string) => medianOf(results.get(`${members} ${clients} ${name}`) ?? []);
    for (const [name] of systems) {
      const { perSecond, p50Ms, p99Ms } = resultOf(name);
      const ratios = peers.map((peer) => perSecond / resultOf(peer).perSecond);
      const figures = [p50Ms, p99Ms, ...ratios].map((each) => each.toFixed(2));
      rows.push([String(members), String(clients), name, perSecond.toFixed(0), ...figures]);
    }
  }
}
printTable(
  `1 KiB puts, medians of ${rounds} rounds of ${options.seconds} s`,
  ["members", "clients", "store", "puts/s", "p50 ms", "p99 ms", ...peers.map((peer) => `rate vs ${peer}`)],
  rows,
);
