/** A machine that runs the real replica on real files, with a simulated clock and network and a service manager. */

import { cpSync, renameSync, rmSync } from "node:fs";
import type { Clock, Logger } from "#lib/base/ports.ts";
import { rolledBackError } from "#datastore/replica/damage/rollback-guard.ts";
import { RejoinRequiredError } from "#datastore/replica/errors.ts";
import { formatMemberId } from "#datastore/replica/member-id.ts";
import type { OpenReplica } from "#datastore/replica/open-replica.ts";
import { openReplica } from "#datastore/replica/open-replica.ts";
import { fileDirectory } from "#datastore/replica/real-host.ts";
import type { ReplicaDirectory, ReplicaHost } from "#datastore/replica/replica-host.ts";
import type { ReplicaOptions } from "#datastore/replica/types.ts";
import type { SeededRandom } from "../seeded-random.ts";
import type { SimulatedTime } from "../simulated-time.ts";
import type { SimulatedNetwork } from "../simulated-transport.ts";
import { SimulatedTransport } from "../simulated-transport.ts";

interface World {
  time: SimulatedTime;
  network: SimulatedNetwork;
  random: SeededRandom;
  /** Whether a running machine knows that the member was removed or replaced. */
  isRemoved(memberId: string): boolean;
  trace(line: string): void;
}

/** Small enough that a short workload fills and compacts several segments. */
const config = { segmentBytes: 16 << 10, keptLogBytes: 48 << 10, timeoutMs: 3000 };
const restartDelayMs = 1000;
const handshakeMs = 10;

export class FileMachine {
  readonly name: string;
  readonly dataDir: string;
  replica: OpenReplica | undefined;
  /** The errors with which the process has exited or failed to start. */
  readonly exits: Error[] = [];
  /** While true, the log and the small files cannot be changed, and the replica cannot start. */
  isReadOnly = false;
  readonly #world: World;
  #incarnation = 0;

  constructor(name: string, dataDir: string, world: World) {
    this.name = name;
    this.dataDir = dataDir;
    this.#world = world;
  }

  async start(mode: ReplicaOptions["mode"] = { type: "restart" }): Promise<void> {
    const incarnation = ++this.#incarnation;
    const onFatal = (error: Error): void => {
      if (incarnation !== this.#incarnation) return;
      this.#world.trace(`${this.name} ends: ${error.message}`);
      const isExit = !(error instanceof RejoinRequiredError);
      if (isExit) this.exits.push(error);
      void this.#end();
      const ended = this.#incarnation;
      this.#world.time.after(isExit ? restartDelayMs : 0, () => {
        if (ended === this.#incarnation) void this.start();
      });
    };
    const settings = { dataDir: this.dataDir, listen: { host: this.name, port: 1 }, mode };
    try {
      this.replica = await openReplica(settings, this.#host(), onFatal);
    } catch (error) {
      onFatal(error as Error);
    }
  }

  async stop(): Promise<void> {
    await this.replica?.stop();
    await this.#end();
  }

  /** Leaves the files as `kill -9` would. Closing the replica would commit the store and empty its WAL. */
  async kill(): Promise<void> {
    const image = `${this.dataDir}.killed`;
    cpSync(this.dataDir, image, { recursive: true });
    await this.#end();
    rmSync(this.dataDir, { recursive: true });
    renameSync(image, this.dataDir);
  }

  async #end(): Promise<void> {
    const { replica } = this;
    this.#incarnation++;
    this.replica = undefined;
    await replica?.abandon();
  }

  #guardWrites(directory: ReplicaDirectory): ReplicaDirectory {
    const guard = <T extends object>(target: T, ...methods: (keyof T)[]): T => {
      for (const name of methods) {
        const original = target[name] as (...args: unknown[]) => unknown;
        const guarded = (...args: unknown[]): unknown => {
          if (this.isReadOnly) throw Object.assign(new Error("read-only file system"), { code: "EROFS" });
          return original.apply(target, args);
        };
        Object.assign(target, { [name]: guarded });
      }
      return target;
    };
    const mount: ReplicaDirectory["mount"] = () => {
      const { disk, state } = directory.mount();
      const open = disk.open.bind(disk);
      disk.open = (name) => guard(open(name), "write");
      return { disk: guard(disk, "open", "rename", "remove"), state };
    };
    return guard({ ...directory, mount }, "load", "markCorrupt", "updateIdentity", "replace");
  }

  #host(): ReplicaHost {
    const { time, network, random } = this.#world;
    const incarnation = this.#incarnation;
    const isAlive = (): boolean => incarnation === this.#incarnation;
    const clock: Clock = {
      nowMs: () => 1_800_000_000_000 + Math.floor(time.nowMs),
      monotonicMs: () => time.nowMs,
      setTimer: (delayMs, callback) => time.after(delayMs, () => isAlive() && callback()),
    };
    const log = (message: string, fields = {}): void =>
      this.#world.trace(`${this.name} ${message} ${JSON.stringify(fields)}`);
    const logger: Logger = { debug() {}, info: log, warn: log, error: log };
    const hooks = {
      isAlive,
      isPaused: () => false,
      later: (delayMs: number, action: () => void) => void clock.setTimer(delayMs, action),
      now: (action: () => void) => {
        if (isAlive()) action();
      },
    };
    return {
      clock,
      random,
      logger,
      config,
      directory: this.#guardWrites(fileDirectory(this.dataDir, () => this.name, logger)),
      listen: async (options) => {
        // The simulated transport has no handshake, in which a peer rejects a replaced member.
        clock.setTimer(handshakeMs, () => {
          if (this.#world.isRemoved(formatMemberId(options.id)))
            options.onRejected(rolledBackError("its member ID was replaced"));
        });
        const transport = new SimulatedTransport({ ...options, address: `${this.name}:1`, network, hooks });
        return Object.assign(transport, {
          port: 1,
          setTls() {},
          close: async () => network.detach(options.id),
        });
      },
      querySuccessor: async () => undefined,
      everySecond(task) {
        const repeat = (): void => {
          timer = clock.setTimer(1000, repeat);
          task();
        };
        let timer = clock.setTimer(1000, repeat);
        return () => timer.cancel();
      },
    };
  }
}
