/** Releases what a command leaves to the exit of its process, so that the next command starts as if in a new one. */
import type { ChildProcess } from "node:child_process";
import { subscribe } from "node:diagnostics_channel";
import type { EventEmitter } from "node:events";
import { readdirSync, statSync } from "node:fs";
import type { Socket } from "node:net";
import { resolvesWithin } from "#lib/async/wait.ts";

export interface Leftovers {
  /** Returns false if something remains, such as a file that may hold a lock. The process must then exit. */
  release(exitCode: number): Promise<boolean>;
}

type Listener = (...args: unknown[]) => void;

const childExitMs = 2000;
const sockets: Socket[] = [];
const children: ChildProcess[] = [];
subscribe("net.client.socket", (message) => void sockets.push((message as { socket: Socket }).socket));
subscribe("child_process", (message) => void children.push((message as { process: ChildProcess }).process));

export function trackLeftovers(): Leftovers {
  const emitters: EventEmitter[] = [process, process.stdout, process.stderr];
  const listeners = new Set(emitters.flatMap(listenersOf).map(({ listener }) => listener));
  const files = countOpenFiles();
  return {
    async release(exitCode) {
      for (const { emitter, name, listener } of emitters.flatMap(listenersOf)) {
        // The module that starts subprocesses installs its SIGCHLD listener only once.
        if (listeners.has(listener) || name === "SIGCHLD") continue;
        emitter.off(name, listener);
        if (name === "exit") listener(exitCode);
      }
      for (const socket of sockets.splice(0)) socket.destroy();
      const helpers = children.splice(0).filter((child) => child.connected);
      const exits = helpers.map(
        (child) => new Promise((resolve) => child.once("exit", resolve).disconnect()),
      );
      return (await resolvesWithin(Promise.all(exits), childExitMs)) && countOpenFiles() <= files;
    },
  };
}

function listenersOf(
  emitter: EventEmitter,
): { emitter: EventEmitter; name: string | symbol; listener: Listener }[] {
  return emitter
    .eventNames()
    .flatMap((name) => emitter.listeners(name).map((listener) => ({ emitter, name, listener })));
}

/** Standard streams are not counted. */
function countOpenFiles(): number {
  return readdirSync("/proc/self/fd").filter((name) => {
    const stats = statSync(`/proc/self/fd/${name}`, { throwIfNoEntry: false });
    return Number(name) > 2 && (stats?.isFile() || stats?.isDirectory());
  }).length;
}
