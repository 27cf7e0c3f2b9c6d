/** Denies a lab's only node one resource at a time. Each limit applies only to that host's cgroup, disk or process. */
import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import type { Socket } from "node:net";
import { join } from "node:path";
import { nodePaths } from "#cluster/state/paths.ts";
import type { ApiClient } from "#kube/client/types.ts";
import { configMaps, pods } from "#kube/kinds/resources.ts";
import { cgroupOf } from "#lab/cgroups.ts";
import type { Lab } from "#lab/lab.ts";
import { errorMessage, succeeds } from "#lib/base/errors.ts";
import { descriptorLimit } from "#lib/host/descriptors.ts";
import { fullDiskBytes } from "#lib/host/disk-space.ts";
import { demoImage } from "#ops/setup/demo.ts";
import type { Api } from "../../harness/api.ts";
import { must, waitFor } from "../../harness/harness.ts";
import { clearError } from "./load.ts";
import type { ObjectLoad } from "./load.ts";

export interface Scene {
  lab: Lab;
  api: Api;
  /** Its connection is older than the shortage. */
  client: ApiClient;
  load: ObjectLoad;
  address: string;
  pid: number;
}

interface Shortage {
  /** The script of the pod "tenant", which is Ready before the shortage. It must end by serving port 8080. */
  tenant?: string;
  /** Disposing of `stack` ends the shortage. */
  deny(scene: Scene, stack: AsyncDisposableStack): Promise<void>;
  /** Checks what the node refuses and what it still does. */
  check(scene: Scene): Promise<void>;
}

const mebibyte = 2 ** 20;
const isCgroupV2 = existsSync("/sys/fs/cgroup/cgroup.controllers");
const serve = "exec httpd -f -p 8080";

const descriptors: Shortage = {
  tenant: serve,
  async deny({ pid, address }, stack) {
    await limitDescriptors(pid, 0, stack);
    // Idle connections take each descriptor that the node closes.
    const sockets: Socket[] = [];
    const takeFree = (): void => {
      const free = descriptorLimit(`/proc/${pid}/limits`) - openDescriptors(pid).length;
      for (let count = 0; count < free; count++)
        sockets.push(connect(16443, address).on("error", () => undefined));
    };
    takeFree();
    const timer = setInterval(() => succeeds(takeFree), 200);
    stack.defer(() => {
      clearInterval(timer);
      for (const socket of sockets) socket.destroy();
    });
  },
  async check({ client, load }) {
    // With exactly one free descriptor, the kubelet drops the API server's connection, which looks like any reset.
    await waitFor("a clear refusal to read a log", () =>
      client.getPath("/api/v1/namespaces/default/pods/tenant/log").then(
        () => false,
        (error: unknown) => clearError.test(errorMessage(error)),
      ),
    );
    // This takes new log segments, a new value file and a checkpoint.
    for (let count = 0; count < 24; count++) await load.write("large", 750_000);
    const { status } = await client.get(pods, "default", "tenant");
    assert.partialDeepStrictEqual(status?.containerStatuses, [{ ready: true, restartCount: 0 }]);
  },
};

/** One client opens more connections than the node has descriptors. */
const connections: Shortage = {
  tenant: serve,
  async deny({ api, pid }, stack) {
    const limit = await limitDescriptors(pid, 200, stack);
    const { promise: released, resolve } = Promise.withResolvers<void>();
    stack.defer(resolve);
    for (let count = limit - openDescriptors(pid).length; count > 0; count--)
      await new Promise((connected, reject) => {
        api
          .withClient((client) =>
            client
              .getPath("/version")
              .then(connected)
              .then(() => released),
          )
          .catch(reject);
      });
  },
  async check({ api, client, load }) {
    const object = {
      apiVersion: "v1",
      kind: "ConfigMap",
      metadata: { generateName: "new-", namespace: "default" },
    };
    await waitForRefusal("to create", () => api.withClient((fresh) => fresh.create(configMaps, object)));
    await load.write("over-new-connection", 0);
    await api.withClient((fresh) => load.delete("over-new-connection", fresh));
    await client.delete(pods, "default", "tenant");
    await api.waitForDeletion(pods, "tenant");
  },
};

const forks: Shortage = {
  tenant: `for _ in $(seq 300); do sleep 9999 & done; ${serve}`,
  async deny({ lab }, stack) {
    const file = (name: string) => cgroupFile(lab, "pids", name);
    stack.defer(() => writeFileSync(file("pids.max"), "max"));
    // Only the end of the tenant frees enough.
    writeFileSync(file("pids.max"), String(Number(readFileSync(file("pids.current"))) - 100));
  },
  async check({ api }) {
    await api.waitForEvent(/run out of PIDs/);
    await api.delete(pods, "tenant", { gracePeriodSeconds: 1 });
  },
};

const memory: Shortage = {
  tenant: `mkfifo /tmp/pipe; (head -c 1; ${serve}) </tmp/pipe & exec dd if=/dev/zero of=/tmp/pipe bs=400M count=1`,
  async deny({ lab }, stack) {
    const file = (name: string) => cgroupFile(lab, "memory", name);
    const limit = file(isCgroupV2 ? "memory.max" : "memory.limit_in_bytes");
    stack.defer(() => writeFileSync(limit, isCgroupV2 ? "max" : "-1"));
    await waitFor("the kernel to reclaim the page cache", () => {
      const cache = readFileSync(file("memory.stat"), "utf8").matchAll(
        isCgroupV2 ? /^(?:in)?active_file (\d+)/gm : /^total_(?:in)?active_file (\d+)/gm,
      );
      const used = Number(readFileSync(file(isCgroupV2 ? "memory.current" : "memory.usage_in_bytes")));
      const neededBytes = cache.reduce((rest, [, bytes]) => rest - Number(bytes), used);
      return succeeds(() => writeFileSync(limit, String(neededBytes + 30 * mebibyte)));
    });
  },
  async check({ api }) {
    // The kernel can be faster than the eviction.
    await api.waitFor(pods, "tenant", "its end", ({ status }) =>
      /low on resource: memory|"exitCode":137/.test(JSON.stringify(status)),
    );
  },
};

const disk: Shortage = {
  async deny({ lab }, stack) {
    const reserve = lab.pathOf("n1", nodePaths("/var/lib/trivet").diskReserve);
    await waitFor(
      "the disk reserve",
      () => statSync(reserve, { throwIfNoEntry: false })?.size === fullDiskBytes,
    );
    stack.defer(() => lab.freeDisk("n1"));
    await lab.fillDisk("n1");
  },
  async check({ load }) {
    let count = 0;
    await waitForRefusal("to write", () => load.write(`bulk-${count++}`, 750_000));
  },
};

export const shortages = { descriptors, connections, forks, memory, disk };

export function tenantPod(script: string): object {
  const probe = { tcpSocket: { port: 8080 }, periodSeconds: 1, timeoutSeconds: 60, failureThreshold: 1 };
  const container = { name: "main", image: demoImage, command: ["sh", "-c", script], readinessProbe: probe };
  const spec = { restartPolicy: "Never", terminationGracePeriodSeconds: 1, containers: [container] };
  return { apiVersion: "v1", kind: "Pod", metadata: { name: "tenant" }, spec };
}

async function waitForRefusal(what: string, attempt: () => Promise<unknown>): Promise<void> {
  assert.match(
    await waitFor(`the node to refuse ${what}`, () => attempt().then(() => undefined, errorMessage)),
    clearError,
  );
}

/** Returns the limit, which leaves `extra` numbers above the highest open descriptor. */
async function limitDescriptors(pid: number, extra: number, stack: AsyncDisposableStack): Promise<number> {
  const setLimit = async (limit: number): Promise<void> => {
    await must("prlimit", [`--pid=${pid}`, `--nofile=${limit}:`]);
  };
  stack.adopt(descriptorLimit(`/proc/${pid}/limits`), setLimit);
  const limit = Math.max(...openDescriptors(pid)) + 1 + extra;
  await setLimit(limit);
  return limit;
}

function openDescriptors(pid: number): number[] {
  return readdirSync(`/proc/${pid}/fd`).map(Number);
}

function cgroupFile(lab: Lab, controller: string, name: string): string {
  return join("/sys/fs/cgroup", isCgroupV2 ? "" : controller, cgroupOf(lab.id, "n1"), name);
}
