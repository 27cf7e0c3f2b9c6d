/**
 * In-process control-plane nodes for encryption tests. Each has its own API server and data directory, and all share
 * one in-memory datastore.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { jsonClient, testServer } from "#apiserver/server/server.test-support.ts";
import { createAuthorities } from "#cluster/pki/authorities.ts";
import { settledState, trustOf } from "#cluster/pki/trust.ts";
import { ConfigReloader } from "#kube/config-file/reloader.ts";
import type { Backend } from "#lib/backend/backend.ts";
import type { HttpRequest } from "#lib/base/http.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import type { Clock } from "#lib/base/ports.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import type { EncryptionOptions } from "./encryption.ts";
import { startEncryption } from "./encryption.ts";
import type { EncryptionStatus } from "./management.ts";
import { manage } from "./management.ts";
import { KeyFiles } from "./own/key-files.ts";
import { providerNameIn } from "./provider.ts";
import type { PageResult } from "./rewrite.ts";

export const firstTrust = trustOf(settledState(await createAuthorities()));
export const secrets = "/api/v1/namespaces/default/secrets";

/** Shortens retry delays. Timeouts, which are ten seconds or more, are unchanged. */
const fastRetryClock: Clock = {
  ...systemClock,
  setTimer: (delayMs, callback) => systemClock.setTimer(delayMs <= 2000 ? delayMs / 20 : delayMs, callback),
};

export type TestNode = Awaited<ReturnType<TestCluster["start"]>>;

export class TestCluster {
  readonly stored: Backend = new MemoryBackend();
  readonly directory = mkdtempSync(join(tmpdir(), "trivet-encryption-"));
  members = ["n1"];
  readonly #t: TestContext;

  constructor(t: TestContext) {
    this.#t = t;
    t.after(() => rmSync(this.directory, { recursive: true }));
  }

  /** Writes a file in the test directory and returns its path. */
  write(name: string, text: string): string {
    const path = join(this.directory, name);
    writeFileSync(path, text, { mode: 0o600 });
    return path;
  }

  /** Returns the name of the provider that encrypted an object, by default a Secret in the namespace "default". */
  async providerOf(name: string, prefix = "/registry/secrets/default/"): Promise<string> {
    return providerNameIn((await this.stored.range({ key: prefix + name })).kvs[0]!.value);
  }

  /** The node is not ready until `api.ready()` or its first request resolves. */
  async start(
    node: string,
    { keyFile, ...overrides }: Partial<EncryptionOptions> & { keyFile?: string } = {},
  ) {
    const dataDir = join(this.directory, node);
    const events: string[] = [];
    const onEvent = (_type: string, reason: string, message: string) =>
      void events.push(`${reason}: ${message}`);
    const reloader = new ConfigReloader({ clock: systemClock, logger: silentLogger, node, onEvent });
    const encryption = await startEncryption({
      backend: this.stored,
      files: new KeyFiles(dataDir, keyFile, {}),
      configPath: undefined,
      reloader,
      node,
      trust: () => firstTrust,
      isFounder: node === "n1",
      controlPlane: async () => this.members,
      clock: systemClock,
      logger: silentLogger,
      ...overrides,
    });
    const { backend, config } = encryption;
    const api = testServer({
      backend,
      clock: fastRetryClock,
      bootstrap: false,
      ...(config && { kmsProblems: config.problems }),
    });
    async function stop(): Promise<void> {
      reloader.close();
      await encryption.close();
      await api.close();
    }
    this.#t.after(stop);
    const send = jsonClient(api);
    const call = (method: string, action: string, query = "") =>
      manage(encryption, { method, path: `/trivet/v1/encryption${action}`, query } as HttpRequest);
    return {
      dataDir,
      encryption,
      api,
      reloader,
      events,
      send,
      call,
      stop,
      status: () => call("GET", "") as Promise<EncryptionStatus>,
      async create(name: string) {
        await send("POST", "/api/v1/namespaces", { metadata: { name: "default" } });
        return send("POST", secrets, { metadata: { name }, stringData: { password: `of ${name}` } });
      },
      /** Returns the Secret's password, or the status code and error message. */
      async read(name: string): Promise<string> {
        const { status, body } = await send("GET", `${secrets}/${name}`);
        return status === 200 ? atob(body.data.password) : `${status} ${body.message}`;
      },
      /** Runs an action and then rewrites all objects, as `trivet encryption` does. */
      async change(action: string): Promise<void> {
        await call("POST", `/${action}`);
        for (let query: string | undefined = ""; query !== undefined;) {
          const { next } = (await call("POST", "/rewrite", query)) as PageResult;
          query = next && `from=${encodeURIComponent(next)}`;
        }
      },
    };
  }
}

/** Builds an EncryptionConfiguration. Each entry is [resources, providers] in YAML flow style. */
export function configText(...entries: [string, string][]): string {
  const lines = entries.map(
    ([resources, providers]) => `- resources: [${resources}]\n  providers: [${providers}]\n`,
  );
  return `apiVersion: apiserver.config.k8s.io/v1\nkind: EncryptionConfiguration\nresources:\n${lines.join("")}`;
}

/** Builds a provider with one key for each name. Each secret is derived from its name. */
export function withKeys(type: string, ...names: string[]): string {
  const keys = names.map((name) => `{name: ${name}, secret: "${btoa(name.padEnd(32, "."))}"}`);
  return `{${type}: {keys: [${keys.join(", ")}]}}`;
}
