import assert from "node:assert/strict";
import { EventEmitter } from "node:events";
import { test } from "node:test";
import type { WebSocket } from "ws";
import { Credential } from "#lib/base/credential.ts";
import { Shell } from "./shell.ts";
import { ShellSessions } from "./shells.ts";

function openFakeShell() {
  const container = Object.assign(new EventEmitter(), {
    input: "",
    isPaused: false,
    bufferedAmount: 0,
    send: (message: Buffer) => void (container.input += message.subarray(1).toString()),
    pause: () => void (container.isPaused = true),
    resume: () => void (container.isPaused = false),
    print: (text: string) => void container.emit("message", Buffer.from(`\u0001${text}`)),
  });
  const shell = new Shell(container as unknown as WebSocket);
  async function read(offset: number) {
    const output = await shell.read(offset, AbortSignal.abort());
    return { text: atob(output.data), offset: output.offset };
  }
  return { container, shell, read };
}

test("heavy output is paused instead of lost, and a reloaded page receives its tail", async () => {
  const { container, read } = openFakeShell();
  const lines = Array.from({ length: 100_000 }, (_, index) => `line ${index}\n`);
  let received = "";
  for (const line of lines) {
    container.print(line);
    if (container.isPaused) received += (await read(received.length)).text;
  }
  assert.ok(received.length > 0, "the container was never paused");
  assert.equal(received + (await read(received.length)).text, lines.join(""));
  const { text, offset } = await read(0);
  assert.ok(text.length >= 128 << 10 && text.length < 600 << 10 && lines.join("").endsWith(text));
  assert.equal((await read(offset + 5)).text, "");
});

test("input that is resent after a lost response is delivered once", () => {
  const { container, shell } = openFakeShell();
  for (const chunkId of ["a", "b", "a", "b", "c"]) shell.write(Buffer.from(chunkId.toUpperCase()), chunkId);
  assert.equal(container.input, "ABC");
});

const alice = { name: "alice", uid: "1", groups: [] };

function shellRegistry() {
  const timers = new Set<() => void>();
  const sockets = new Set<object>();
  const shells = new ShellSessions({
    nowMs: () => 0,
    monotonicMs: () => 0,
    setTimer(_, callback) {
      timers.add(callback);
      return { cancel: () => void timers.delete(callback) };
    },
  });
  async function open(): Promise<Shell> {
    const socket: EventEmitter = Object.assign(new EventEmitter(), {
      terminate: () => sockets.delete(socket),
    });
    sockets.add(socket);
    return new Shell(socket as WebSocket);
  }
  const credential = new Credential();
  const add = (user = alice) => shells.add(user, "/pod", open, credential);
  return { shells, timers, sockets, credential, add };
}

test("a shell is available only to its user, at the path where it was opened", async () => {
  const { shells, sockets, add } = shellRegistry();
  const id = await add();
  const sameNameUser = { ...alice, uid: "2" };
  assert.throws(() => shells.use(sameNameUser, "/pod", id), { reason: "NotFound" });
  assert.throws(() => shells.use(alice, "/other", id), { reason: "NotFound" });
  shells.closeForUser(sameNameUser, id);
  assert.equal(sockets.size, 1);
  shells.closeForUser(alice);
  assert.equal(sockets.size, 0);
});

test("revoking a credential closes its shells, including one that is still opening", async () => {
  const { sockets, credential, add } = shellRegistry();
  await add();
  const opening = add();
  credential.revoke();
  await assert.rejects(opening, { reason: "NotFound" });
  assert.equal(sockets.size, 0);
});

test("shells are limited per user, and failed attempts do not count", async () => {
  const { shells, add } = shellRegistry();
  await assert.rejects(
    shells.add(alice, "/pod", () => Promise.reject(new Error("refused"))),
    /refused/,
  );
  await Promise.all(Array.from({ length: 16 }, () => add()));
  await assert.rejects(add(), { reason: "TooManyRequests" });
  await add({ ...alice, name: "bob" });
});

test("a shell is closed when it is idle, or when the dashboard is disabled while it opens", async () => {
  const { shells, sockets, timers, add } = shellRegistry();
  await add();
  for (const expire of timers) expire();
  assert.equal(sockets.size, 0);
  const opening = add();
  shells.close();
  await assert.rejects(opening, { reason: "NotFound" });
  assert.equal(sockets.size, 0);
});
