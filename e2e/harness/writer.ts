/**
 * Provides a client for failover and upgrade tests. It continuously creates ConfigMaps through any available API
 * server, and finally verifies that no acknowledged write was lost.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { dirname } from "node:path";
import { hasReason } from "#lib/base/errors.ts";
import { readBody } from "#lib/http/request.ts";
import { createClient } from "#kube/client/client.ts";
import { httpsTransport } from "#kube/client/https-transport.ts";
import type { HttpsTransport } from "#kube/client/https-transport.ts";
import { parseKubeconfig, readKubeconfig } from "#kube/client/kubeconfig.ts";
import type { Client, ResourceName } from "#kube/client/types.ts";
import type { KubeObject } from "#kube/kinds/object.ts";

const configMaps: ResourceName = { group: "", version: "v1", plural: "configmaps" };
const pauseMs = 20;
const idlePauseMs = 250;
/** How long after a failed attempt a frugal writer keeps the full rate. */
const alertMs = 1000;

interface WriterOptions {
  /** Follows a key rotation. */
  rereadsKubeconfig?: boolean;
  /**
   * Writes at the full rate only while a server fails or has just returned. For tests that take minutes, where the full
   * rate would use more CPU than everything else.
   */
  isFrugal?: boolean;
}

export class Writer {
  readonly #kubeconfig: string;
  readonly #endpoints: string[];
  readonly #options: WriterOptions;
  readonly #name: string;
  readonly #acknowledged: { name: string; atMs: number }[] = [];
  readonly #errorResponses: string[] = [];
  #clients: { client: Client; transport: HttpsTransport }[] = [];
  #kubeconfigText = "";
  #stopped = false;
  #done: Promise<void> | undefined;
  #lastError = "";
  #failedAtMs = 0;

  /** `endpoints`: host:port of the API servers; the kubeconfig gives the credentials. */
  constructor(name: string, kubeconfig: string, endpoints: string[], options: WriterOptions = {}) {
    this.#name = name;
    this.#kubeconfig = kubeconfig;
    this.#endpoints = endpoints;
    this.#options = options;
    this.#connect(readFileSync(kubeconfig, "utf8"));
  }

  start(): this {
    this.#done = this.#loop();
    return this;
  }

  /** The longest time without an acknowledged write in [fromMs, toMs] (milliseconds since the epoch). */
  longestGapMs(fromMs: number, toMs = Date.now()): number {
    const times = [
      fromMs,
      ...this.#acknowledged.map((each) => each.atMs).filter((at) => at > fromMs && at < toMs),
      toMs,
    ];
    return Math.max(...times.slice(1).map((at, index) => at - (times[index] ?? at)));
  }

  get count(): number {
    return this.#acknowledged.length;
  }

  /** The error responses that servers have sent. Connection failures are not included. */
  get errorResponses(): readonly string[] {
    return this.#errorResponses;
  }

  get lastError(): string {
    return this.#lastError;
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#done;
    await Promise.all(this.#clients.map((each) => each.transport.close()));
  }

  /** Stops writing, and verifies through the given endpoint that every acknowledged write exists. */
  async stopAndVerify(verifier: { kubeconfig: string; endpoint: string }): Promise<number> {
    await this.stop();
    const { transport } = readKubeconfig(verifier.kubeconfig);
    const connection = httpsTransport({ ...transport, endpoints: [verifier.endpoint] });
    try {
      const client = createClient({ transport: connection.handler, userAgent: "e2e-writer" });
      const { items } = await client.list<KubeObject>(configMaps, {
        namespace: "default",
        labelSelector: `writer=${this.#name}`,
      });
      const storedNames = new Set(items.map((each) => each.metadata.name));
      const lost = this.#acknowledged.filter((each) => !storedNames.has(each.name));
      assert.deepEqual(lost, [], "every acknowledged write is there");
    } finally {
      await connection.close();
    }
    return this.#acknowledged.length;
  }

  #connect(kubeconfigText: string): void {
    if (kubeconfigText === this.#kubeconfigText) return;
    this.#kubeconfigText = kubeconfigText;
    for (const each of this.#clients) void each.transport.close();
    const { transport } = parseKubeconfig(kubeconfigText, dirname(this.#kubeconfig));
    this.#clients = this.#endpoints.map((endpoint) => {
      const connection = httpsTransport({
        ...transport,
        endpoints: [endpoint],
        connectTimeoutMs: 500,
        pingIntervalMs: 500,
      });
      const recordingHandler: HttpsTransport["handler"] = async (request) => {
        const response = await connection.handler(request);
        if ([201, 409].includes(response.status)) return response;
        const body = await readBody(
          response.body instanceof Uint8Array ? [response.body] : response.body,
          Infinity,
        );
        this.#errorResponses.push(
          `${new Date().toISOString()} ${endpoint}: ${response.status} ${body.toString()}`,
        );
        return { ...response, body };
      };
      return {
        client: createClient({ transport: recordingHandler, userAgent: "e2e-writer" }),
        transport: connection,
      };
    });
  }

  async #loop(): Promise<void> {
    for (let number = 0; !this.#stopped; number++) {
      const name = `${this.#name}-${number}`;
      await this.#write(name, number);
      const isIdle = this.#options.isFrugal === true && Date.now() - this.#failedAtMs > alertMs;
      await new Promise((resolve) => setTimeout(resolve, isIdle ? idlePauseMs : pauseMs));
    }
  }

  /** Tries the servers in turn until one acknowledges; each attempt is short, so that a dead server costs little. */
  async #write(name: string, number: number): Promise<void> {
    const object: KubeObject = {
      apiVersion: "v1",
      kind: "ConfigMap",
      metadata: { name, namespace: "default", labels: { writer: this.#name } },
      data: { number: String(number) },
    };
    for (let attempt = number; !this.#stopped; attempt++) {
      try {
        if (this.#options.rereadsKubeconfig) this.#connect(readFileSync(this.#kubeconfig, "utf8"));
        const target = this.#clients[attempt % this.#clients.length];
        if (target === undefined) return;
        await Promise.race([
          target.client.create(configMaps, object),
          new Promise((_, reject) => setTimeout(() => reject(new Error("no answer within 1 s")), 1_000)),
        ]);
        this.#acknowledged.push({ name, atMs: Date.now() });
        return;
      } catch (error) {
        this.#lastError = (error as Error).message;
        this.#failedAtMs = Date.now();
        // An earlier attempt that timed out may have succeeded.
        if (hasReason(error, "AlreadyExists")) {
          this.#acknowledged.push({ name, atMs: Date.now() });
          return;
        }
        await new Promise((resolve) => setTimeout(resolve, 10));
      }
    }
  }
}
