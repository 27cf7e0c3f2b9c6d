/**
 * Provides the fixture ("site") for tests of the image registry add-on. It runs the registries of several nodes in one
 * process, with the real CNCF Distribution binary, TLS on loopback and an in-memory API server.
 */
import assert from "node:assert/strict";
import { hash, randomBytes } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { buffer } from "node:stream/consumers";
import type { TestContext } from "node:test";
import type { RunningAddon } from "#addons/manager/addon.ts";
import { RegistryClient } from "#addons/registry/registry-client.ts";
import { findRegistryBinary } from "#addons/registry/binary.ts";
import { Registry } from "#addons/registry/registry.ts";
import { testServer } from "#apiserver/server/server.test-support.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import type { Clock } from "#lib/base/ports.ts";
import { registryPath, registryPort } from "#kube/contracts/registry.ts";
import type { RegistryAccess } from "#kube/contracts/registry.ts";
import { createClient } from "#kube/client/client.ts";
import * as resources from "#kube/kinds/resources.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { createAuthority, issue } from "#cluster/pki/signing.ts";
import { registryCache } from "../../../scripts/test-programs/registry.ts";
import { must, skipUnlessRoot } from "../../harness/harness.ts";

const binary = findRegistryBinary(registryCache);
export const skip = skipUnlessRoot || (binary === undefined && needs.debianPackages);
if (binary !== undefined) process.env["PATH"] += `:${dirname(binary)}`;

const addresses = { a: "127.0.0.2", b: "127.0.0.3", c: "127.0.0.4" };
const authority = await createAuthority("test", 1);
const logger = { debug() {}, info() {}, warn() {}, error() {} };

export async function certificates(commonName: string, group: string) {
  const hosts = [...Object.values(addresses), "kubernetes.default.svc"];
  const usages = ["server", "client"] as const;
  const issued = await issue(authority, { commonName, organizations: [group], hosts, usages, validDays: 1 });
  return { ca: authority.certificate, cert: issued.certificate, key: issued.key };
}

/** The registries share a disk that has 32 MiB of free space above the reserve. */
export async function startSite(context: TestContext) {
  const root = mkdtempSync(join(tmpdir(), "trivet-registry-"));
  const api = testServer();
  const running = new Map<string, RunningAddon>();
  context.after(async () => {
    for (const each of running.values()) await each.close();
    await api.close();
    await must("umount", ["--lazy", root]);
    rmSync(root, { recursive: true });
  });
  await must("mount", ["-t", "tmpfs", "-o", "size=544m,mode=700", "tmpfs", root]);
  await api.ready();
  const user = { name: "admin", groups: ["system:masters"] };
  const client = createClient({
    userAgent: "test",
    transport: (request) => api.handler({ ...request, user }),
  });
  const adminCertificates = await certificates("admin", "system:masters");
  const clock = new LeapingClock();

  async function node(nodeName: keyof typeof addresses) {
    const address = addresses[nodeName];
    const status = {
      addresses: [{ type: "InternalIP", address }],
      conditions: [{ type: "Ready", status: "True" }],
    };
    await client.create(resources.nodes, {
      apiVersion: "v1",
      kind: "Node",
      metadata: { name: nodeName },
      status,
    });
    const dir = join(root, nodeName);
    const keys = {
      onCertificatesChange: () => () => undefined,
      serverCertificates: () => adminCertificates,
      clientCertificates: () => adminCertificates,
    };
    const registry = new Registry({ nodeName, address, dir, client, clock, logger, ...keys });
    const as = (login: object) =>
      new RegistryClient(nodeName, { host: address, port: registryPort, ca: adminCertificates.ca, ...login });
    return {
      dir,
      as,
      images: new Images(as(adminCertificates)),
      report: () => JSON.stringify(running.get(nodeName)?.report?.()),
      async enable() {
        await registry.prepare();
        running.set(nodeName, await registry.start());
      },
      async setReady(isReady: boolean) {
        const patch = { status: { conditions: [{ type: "Ready", status: isReady ? "True" : "Unknown" }] } };
        await client.patch(resources.nodes, undefined, nodeName, "merge", patch, { subresource: "status" });
      },
      async stop() {
        await running.get(nodeName)?.close();
        running.delete(nodeName);
      },
      async command<T = RegistryAccess>(name: string, query = ""): Promise<T> {
        const request = { method: "POST", headers: {}, body: Buffer.alloc(0), signal: context.signal };
        const response = await registry.handle({ ...request, path: `${registryPath}/${name}`, query });
        const text = Buffer.from(response.body as Uint8Array).toString();
        assert.equal(response.status, 200, text);
        return JSON.parse(text) as T;
      },
    };
  }
  return { client, clock, node };
}

/** Uses real time, except that timers of an hour or more fire only when `leap` is called. */
class LeapingClock implements Clock {
  readonly #longTimers = new Set<() => void>();
  #aheadMs = 0;
  nowMs = () => systemClock.nowMs() + this.#aheadMs;
  monotonicMs = () => systemClock.monotonicMs() + this.#aheadMs;

  setTimer(delayMs: number, callback: () => void) {
    if (delayMs < 3_600_000) return systemClock.setTimer(delayMs, callback);
    this.#longTimers.add(callback);
    return { cancel: () => void this.#longTimers.delete(callback) };
  }

  leap(days: number): void {
    this.#aheadMs += days * 86_400_000;
    for (const each of Array.from(this.#longTimers)) if (this.#longTimers.delete(each)) each();
  }
}

interface Descriptor {
  mediaType: string;
  digest: string;
  size: number;
  parts?: Descriptor[];
}

/** A client that pushes step by step, to the repository team/app. */
class Images {
  readonly api: RegistryClient;

  constructor(api: RegistryClient) {
    this.api = api;
  }

  async upload(): Promise<string> {
    return (
      (await this.api.sendOrThrow("POST", "/v2/team/app/blobs/uploads/")).resume().headers.location ?? ""
    );
  }

  async blob(upload?: string): Promise<Descriptor> {
    const body = randomBytes(1000);
    const blob = describe("config", body);
    (
      await this.api.sendOrThrow("PUT", `${upload ?? (await this.upload())}&digest=${blob.digest}`, { body })
    ).resume();
    return blob;
  }

  async image(tag?: string, layers: Descriptor[] = [], subject?: Descriptor): Promise<Descriptor> {
    const config = await this.blob();
    return { ...(await this.#put("manifest", { config, layers, subject }, tag)), parts: [config, ...layers] };
  }

  async multiArch(tag: string): Promise<Descriptor> {
    const manifests = [await this.image(), await this.image()];
    return { ...(await this.#put("index", { manifests }, tag)), parts: manifests };
  }

  /** Returns whether the descriptor and everything that it references can be pulled. */
  async has({ digest, parts }: Descriptor, reference = digest): Promise<boolean> {
    const found = await this.api.find("GET", `/v2/team/app/${parts ? "manifests" : "blobs"}/${reference}`);
    if (!found || describe("", await buffer(found)).digest !== digest) return false;
    return (await Promise.all((parts ?? []).map((each) => this.has(each)))).every(Boolean);
  }

  async #put(kind: string, fields: object, tag?: string): Promise<Descriptor> {
    const body = Buffer.from(JSON.stringify({ schemaVersion: 2, ...fields }));
    const put = describe(kind, body);
    const headers = { "content-type": put.mediaType };
    (
      await this.api.sendOrThrow("PUT", `/v2/team/app/manifests/${tag ?? put.digest}`, { headers, body })
    ).resume();
    return put;
  }
}

function describe(kind: string, bytes: Buffer): Descriptor {
  return {
    mediaType: `application/vnd.oci.image.${kind}.v1+json`,
    digest: `sha256:${hash("sha256", bytes)}`,
    size: bytes.length,
  };
}
