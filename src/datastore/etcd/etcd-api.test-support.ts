/** Starts Trivet's etcd API on loopback with mutual TLS, and provides the settings for etcdctl and gRPC clients. */
import { execFile, spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import type { Backend } from "#lib/backend/backend.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import type { EtcdApiOptions } from "./server.ts";
import { startEtcdApi } from "./server.ts";

export const hasEtcdctl = spawnSync("etcdctl", ["version"], { stdio: "ignore" }).status === 0;
/** The data that the test server returns as its backup. */
export const fakeBackup = Buffer.alloc(100_001, "backup");

export interface ServedApi {
  port: number;
  directory: string;
  tls: { ca: string; cert: string; key: string };
  /** The etcdctl flags for the endpoint and the certificates. */
  flags: string[];
  /** Runs etcdctl and returns its stdout. On failure, the error message contains its stderr. */
  etcdctl(...args: string[]): Promise<string>;
  /** The member IDs passed to `transferLeadership`. */
  transferees: string[];
  close(): Promise<void>;
}

export async function serveApi(
  backend: Backend,
  tls: ServedApi["tls"],
  options: Partial<EtcdApiOptions> = {},
): Promise<ServedApi> {
  const directory = mkdtempSync("/tmp/trivet-etcd-");
  const moved: string[] = [];
  const server = await startEtcdApi({
    backend,
    host: "127.0.0.1",
    port: 0,
    tls,
    maintenance: {
      async *backup() {
        yield fakeBackup.subarray(0, 70_000);
        yield fakeBackup.subarray(70_000);
      },
      transferLeadership: async (id) => void moved.push(id),
      metrics: async () => "process_resident_memory_bytes 1\n",
    },
    logger: silentLogger,
    ...options,
  });
  const files = { cacert: tls.ca, cert: tls.cert, key: tls.key };
  // By default, etcdctl waits only 2 s for a connection and 5 s for a response.
  const timeouts = ["--dial-timeout=60s", "--command-timeout=60s"];
  const flags = [`--endpoints=https://127.0.0.1:${server.port}`, ...timeouts];
  for (const [name, content] of Object.entries(files)) {
    writeFileSync(join(directory, name), content);
    flags.push(`--${name}=${join(directory, name)}`);
  }
  return {
    port: server.port,
    directory,
    tls,
    flags,
    transferees: moved,
    etcdctl: async (...args) => {
      const { stdout } = await promisify(execFile)("etcdctl", [...flags, ...args], {
        env: { ...process.env, ETCDCTL_API: "3" },
        timeout: 60_000,
      });
      return stdout;
    },
    close: async () => {
      await server.close();
      rmSync(directory, { recursive: true });
    },
  };
}
