/**
 * Runs clients that keep opening TCP connections during a fault. Each runs in the network namespace of a node or pod of
 * the lab (a test cluster on one machine).
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { processesOf } from "#lab/cgroups.ts";
import { openLab } from "#lab/lab.ts";
import { programName } from "#lab/processes.ts";

export interface Client {
  name: string;
  /** A process in the client's network namespace. */
  pid: number;
  /** HOST:PORT */
  targets: string[];
}

const program = `${import.meta.dirname}/connecting-client.ts`;

/** A client on the node's host, and one in a pod of that node that runs httpd. */
export async function clientsOn(node: string, targets: string[]): Promise<Client[]> {
  const lab = await openLab();
  const pod = processesOf(lab.id, node).find((pid) => programName(pid) === "httpd");
  assert.ok(pod !== undefined, `no pod runs httpd on ${node}`);
  return [
    { name: `host ${node}`, pid: lab.host(node).init!.pid, targets },
    { name: `pod on ${node}`, pid: pod, targets },
  ];
}

/** Asserts that every connection that is started before `fault` resolves is eventually established. */
export async function assertAllConnect(
  clients: readonly Client[],
  fault: () => Promise<unknown>,
): Promise<void> {
  using cleanup = new DisposableStack();
  const running = clients.map(({ name, pid, targets }) => {
    const command = [`--net=/proc/${pid}/ns/net`, process.execPath, program, ...targets];
    const child = spawn("nsenter", command, { stdio: ["pipe", "pipe", "inherit"] });
    cleanup.defer(() => void child.kill());
    return { name, child, lines: createInterface(child.stdout)[Symbol.asyncIterator]() };
  });
  const expectFromAll = async (line: string): Promise<void> =>
    assert.deepEqual(
      await Promise.all(running.map(async ({ name, lines }) => `${name}: ${(await lines.next()).value}`)),
      running.map(({ name }) => `${name}: ${line}`),
    );
  await expectFromAll("connected");
  await fault();
  for (const { child } of running) child.stdin.end();
  await expectFromAll("connected");
}
