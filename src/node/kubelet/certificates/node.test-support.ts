/** A kubelet's volumes with a node's credentials, on the real API server and in simulated time. The test is the signer. */
import assert from "node:assert/strict";
import { createHook } from "node:async_hooks";
import { existsSync, mkdtempDisposableSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { requestForKey } from "#cluster/pki/signing.ts";
import { issuedStatus } from "#apiserver/server/certificates/api.test-support.ts";
import { keyOfStub } from "#apiserver/server/certificates/signing-requests.ts";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import { createClient } from "#kube/client/client.ts";
import { podCertificateRequests } from "#kube/kinds/resources.ts";
import type { PodCertificateRequest } from "#kube/kinds/resources.ts";
import type { VolumeProjection } from "#kube/kinds/types/core-v1.d.ts";
import { Metrics } from "#lib/base/metrics.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { AgentPaths } from "../paths.ts";
import { container, podOf } from "../plan/pod-fixture.test-support.ts";
import { ReferenceCache } from "../references.ts";
import type { Pod } from "../types.ts";
import { VolumeManager } from "../volumes/volume-manager.ts";
import type { VolumeManagerOptions } from "../volumes/volume-manager.ts";

export class TestNode implements Disposable {
  readonly clock = new SimulatedClock();
  readonly api = new TestApi(this.clock);
  readonly metrics = new Metrics();
  readonly events: string[] = [];
  /** Everything that the node has sent to the API server or logged. */
  readonly output: string[] = [];
  readonly paths: AgentPaths;
  readonly pod: Pod;
  /** The content of the pod's next token. */
  token = "first";
  /** How often the pod's worker would have been woken by a signer's response. */
  wakeUps = 0;
  /** The most keys that were being generated at the same time. */
  mostKeyJobs = 0;
  volumes!: VolumeManager;
  #references!: ReferenceCache;
  readonly #directory = mkdtempDisposableSync(join(tmpdir(), "trivet-certificates-"));
  readonly #keyJobs = new Set<number>();
  readonly #hook = createHook({
    init: (id, type) => {
      if (type === "KEYPAIRGENREQUEST" && this.#asyncJobs) this.#keyJobs.add(id);
      this.mostKeyJobs = Math.max(this.mostKeyJobs, this.#keyJobs.size);
    },
    after: (id) => void this.#keyJobs.delete(id),
  }).enable();
  /** False while the test itself generates keys, which it does synchronously. */
  #asyncJobs = false;
  #signingJobs = 0;

  /** The pod mounts the volume `v` with these sources, and does not mount a copy of it. */
  constructor(sources: VolumeProjection[], spec: Partial<Pod["spec"]> = {}) {
    this.paths = new AgentPaths(this.#directory.path, this.#directory.path);
    this.api.put("nodes", { metadata: { name: "n1" } });
    this.api.put("serviceaccounts", { metadata: { namespace: "shop", name: "web" } });
    const containers = [container("main", { volumeMounts: [{ name: "v", mountPath: "/v" }] })];
    const volumes = ["v", "unused"].map((name) => ({ name, projected: { sources } }));
    this.pod = this.api.put(
      "pods",
      podOf({ nodeName: "n1", serviceAccountName: "web", containers, volumes, ...spec }),
    );
    this.#start();
  }

  restart(): void {
    this.#stop();
    this.#start();
  }

  /** Does what a pod's sync does, and returns the messages of its FailedMount events. */
  async sync(): Promise<string[]> {
    let failures: Error[] | undefined;
    void this.#references
      .use(this.pod)
      .then(() => this.volumes.prepare(this.pod, []))
      .then(
        (prepared) => (failures = prepared.failures),
        (error: Error) => (failures = [error]),
      );
    for (let seconds = 0; ; seconds = 1) {
      await this.pass(seconds);
      if (failures)
        return failures.map(({ message }) =>
          message.replace('MountVolume.SetUp failed for volume "v" : ', ""),
        );
    }
  }

  /** Advances the clock. Time stands still while a key is generated, a request is signed or a file is accessed. */
  async pass(seconds: number): Promise<void> {
    let busyTurns = 0;
    const isBusy = (): boolean =>
      this.#keyJobs.size + this.#signingJobs > 0 ||
      process.getActiveResourcesInfo().some((each) => each.includes("Req"));
    this.#asyncJobs = true;
    await this.clock.runUntil(
      this.clock.monotonicMs() + seconds * 1000,
      () => this.api.requests.length + (busyTurns += Number(isBusy())),
    );
    this.#asyncJobs = false;
  }

  path(file: string): string {
    return join(this.paths.podMemory(this.pod.metadata.uid), "v", file);
  }

  read(file: string): string | undefined {
    return existsSync(this.path(file)) ? readFileSync(this.path(file), "utf8") : undefined;
  }

  async pending(): Promise<PodCertificateRequest[]> {
    const { items } = await this.api.client.list(podCertificateRequests);
    return items.filter(({ status }) => status?.conditions === undefined);
  }

  /** Issues a certificate that is due after 30 minutes and expires after 59. Returns it. */
  async issue(
    request: PodCertificateRequest | undefined,
    format = (chain: string) => chain,
  ): Promise<string> {
    assert.ok(request);
    const status = issuedStatus(this.clock.nowMs(), { key: keyOfStub(request.spec.stubPKCS10Request) });
    await this.#respond(request, { ...status, certificateChain: format(status.certificateChain) });
    return status.certificateChain;
  }

  async refuse(request: PodCertificateRequest | undefined, type: "Denied" | "Failed"): Promise<void> {
    assert.ok(request);
    const [condition] = issuedStatus(this.clock.nowMs()).conditions;
    await this.#respond(request, { conditions: [{ ...condition, type, reason: "No", message: "never" }] });
  }

  [Symbol.dispose](): void {
    this.#stop();
    this.#hook.disable();
    this.#directory.remove();
  }

  async #respond(request: PodCertificateRequest, status: object): Promise<void> {
    await this.api.client.update(podCertificateRequests, { ...request, status }, { subresource: "status" });
    await this.pass(0);
  }

  #start(): void {
    const { clock, paths, metrics } = this;
    const log = (...parts: unknown[]): void => void this.output.push(JSON.stringify(parts));
    const logger = { debug: log, info: log, warn: log, error: log };
    const client = createClient({
      clock,
      userAgent: "kubelet",
      user: { name: "system:node:n1", groups: ["system:nodes"] },
      transport: (request) => {
        this.output.push(Buffer.from(request.body as Uint8Array).toString());
        return this.api.handler(request);
      },
    });
    this.#references = new ReferenceCache(client, clock, logger);
    const recorder = { event: (_pod: object, ...parts: string[]) => this.events.push(parts.join(" ")) };
    const random = { integer: (bound: number) => bound - 1 };
    this.volumes = new VolumeManager({
      paths,
      plugins: { list: () => [], close() {}, async release() {} },
      meter: { volumeMount: () => () => undefined },
      node: () => ({}),
      references: this.#references,
      tokens: { get: async () => this.token },
      certificates: {
        client,
        clock,
        logger,
        random,
        recorder,
        metrics,
        requestForKey: (key: string) => {
          this.#signingJobs++;
          return requestForKey(key).finally(() => this.#signingJobs--);
        },
        nodeName: "n1",
        nodeUid: () => "n1",
        onResponse: () => this.wakeUps++,
      },
    } as unknown as VolumeManagerOptions);
  }

  #stop(): void {
    this.volumes.close();
    this.#references.close();
  }
}
