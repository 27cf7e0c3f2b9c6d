/** What every simulated cluster stands on: time, the real API over a datastore in memory, and the truth about it. */

import { generateKeyPairSync } from "node:crypto";
import { createApiServer } from "#api/server.ts";
import type { ApiServer } from "#api/server.ts";
import type { HttpHandler } from "#base/http.ts";
import type { Logger } from "#base/ports.ts";
import { createClient } from "#client/client.ts";
import { allKinds } from "#kinds/all.ts";
import { SeededRandom } from "../seeded-random.ts";
import { Violation } from "../violation.ts";
import { SimulatedClock } from "./simulated-clock.ts";
import { TermBackend } from "./term-backend.ts";
import { Truth } from "./truth.ts";

/** Lists and watches begin anew, histories are forgotten: none of it may change anything. */
const compactEveryMs = 30_000;
/** How often a promise is looked at within its limit. */
const looksMax = 20_000;

let serviceAccountKey: string | undefined;

export class World {
  readonly clock = new SimulatedClock();
  readonly backend = new TermBackend();
  readonly truth = new Truth(this.clock, this.backend);
  readonly logger = this.loggerOf("");
  /** A person's client, which no fault touches. */
  readonly admin = createClient({
    transport: async (request) => {
      await this.clock.sleep(1);
      return await this.api(request);
    },
    userAgent: "person",
    user: { name: "system:admin", groups: ["system:masters"] },
    clock: this.clock,
  });
  readonly trace: (line: string) => void;
  readonly #seed: number;
  readonly #server: ApiServer;
  #requests = 0;

  constructor(seed: number, trace: ((line: string) => void) | undefined) {
    this.#seed = seed;
    this.trace = (line) => trace?.(`${(this.clock.monotonicMs() / 1000).toFixed(3).padStart(9)} ${line}`);
    this.#server = createApiServer({
      backend: this.backend,
      kinds: allKinds,
      clock: this.clock,
      random: this.stream("api"),
      logger: this.logger,
      serviceCidr: "10.43.0.0/16",
      serviceAccounts: { issuer: "https://simulated", privateKey: keyForTokens() },
      bootstrap: false,
    });
  }

  readonly api: HttpHandler = (request) => {
    this.#requests++;
    return this.#server.handler(request);
  };

  async begin(): Promise<void> {
    await this.until(this.#server.ready());
    const namespaces = { group: "", version: "v1", plural: "namespaces" };
    for (const name of ["default", "kube-system", "kube-node-lease"])
      await this.until(
        this.admin.create(namespaces, { apiVersion: "v1", kind: "Namespace", metadata: { name } }),
      );
    this.#compactLater(0);
  }

  close(): Promise<void> {
    return this.#server.close();
  }

  stream(name: string): SeededRandom {
    return new SeededRandom(this.#seed, name);
  }

  /** A promise is broken. The first one ends the simulation. */
  fail(message: string): void {
    this.trace(`VIOLATION: ${message}`);
    this.truth.failure ??= new Violation(message);
  }

  /** Lets time pass until the promise is settled. */
  async until<T>(promise: Promise<T>, limitMs = looksMax): Promise<T> {
    let settled = false;
    const mark = (): void => {
      settled = true;
    };
    promise.then(mark, mark);
    for (let waited = 0; !settled; waited++) {
      if (waited > looksMax) throw new Violation("an answer to a person or a node did not come");
      await this.pass(limitMs / looksMax);
    }
    return await promise;
  }

  /** Rejects with the first broken promise. */
  async pass(ms: number): Promise<void> {
    const endMs = this.clock.monotonicMs() + ms;
    await this.clock.runUntil(endMs, () => this.#requests + this.backend.transactions);
    if (this.truth.failure !== undefined) throw this.truth.failure;
  }

  /** Keeps as much history as passes between two calls. */
  #compactLater(revision: number): void {
    this.clock.setTimer(compactEveryMs, () => {
      void this.backend.readRevision().then(async (now) => {
        if (revision > 1 && now > revision) await this.backend.compact(revision);
        this.#compactLater(now > revision ? now : 0);
      });
    });
  }

  /** A plan or a request that fails by a bug is a broken promise too. */
  loggerOf(prefix: string): Logger {
    const say = (message: string, fields?: Record<string, unknown>): void =>
      this.trace(`${prefix}${message} ${fields === undefined ? "" : JSON.stringify(fields)}`);
    return {
      debug: say,
      info: say,
      warn: say,
      error: (message, fields) => {
        say(message, fields);
        this.fail(`${message} ${JSON.stringify(fields)}`);
      },
    };
  }
}

/** No token is issued in the simulation: what the key is changes nothing. */
function keyForTokens(): string {
  serviceAccountKey ??= generateKeyPairSync("ec", { namedCurve: "P-256" })
    .privateKey.export({ type: "pkcs8", format: "pem" })
    .toString();
  return serviceAccountKey;
}
