/** The mixed load of the exhaustion sweep. It records what the node has acknowledged, and how it refused the rest. */
import assert from "node:assert/strict";
import { createRequest } from "#cluster/pki/signing.ts";
import type { ApiClient } from "#kube/client/types.ts";
import type { KubeObject, Resource } from "#kube/kinds/object.ts";
import * as resources from "#kube/kinds/resources.ts";
import { sleep } from "#lib/async/wait.ts";
import { errorMessage, ignoreReasons } from "#lib/base/errors.ts";
import { demoImage } from "#ops/setup/demo.ts";
import type { SeededRandom } from "#sim/seeded-random.ts";
import type { Api } from "../../harness/api.ts";
import { waitFor } from "../../harness/harness.ts";
import { sendRequest } from "../../ingress/clients.ts";

/** Matches a refusal that names the resource. */
export const clearError = /run out of|too many open files|disk is full|no space left|space exceeded/;
const labels = { load: "yes" };
const { request } = await createRequest("visitor");

/** Writes, deletes and reads ConfigMaps over one connection. */
export class ObjectLoad {
  readonly #client: ApiClient;
  /** The version that each ConfigMap must have. One whose last request has failed may have either, and is omitted. */
  readonly #acknowledged = new Map<string, string | undefined>();
  readonly #unclearErrors: string[] = [];
  readonly #running: Promise<void>;
  #version = 0;
  #isStopped = false;

  constructor(client: ApiClient, random: SeededRandom) {
    this.#client = client;
    this.#running = this.#run(random);
  }

  async write(name: string, sizeBytes: number): Promise<void> {
    const data = { version: String(++this.#version), filler: "x".repeat(sizeBytes) };
    const object = { apiVersion: "v1", kind: "ConfigMap", metadata: { name, labels }, data };
    this.#acknowledged.delete(name);
    await this.#client.patch(resources.configMaps, "default", name, "apply", object, {
      fieldManager: "load",
    });
    this.#acknowledged.set(name, data.version);
  }

  async delete(name: string, client = this.#client): Promise<void> {
    this.#acknowledged.delete(name);
    await client.delete(resources.configMaps, "default", name).catch(ignoreReasons("NotFound"));
    this.#acknowledged.set(name, undefined);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }

  /** Call this after `stop`. */
  async verify(): Promise<void> {
    assert.deepEqual(this.#unclearErrors, []);
    const { items } = await this.#client.list(resources.configMaps, { labelSelector: "load" });
    const stored = new Map(items.map(({ metadata, data }) => [metadata.name, data?.["version"]]));
    for (const [name, version] of this.#acknowledged) assert.equal(stored.get(name), version, name);
  }

  async #run(random: SeededRandom): Promise<void> {
    while (!this.#isStopped) {
      const name = `load-${random.integer(10)}`;
      const step = random.pick([
        () => this.write(name, random.integer(20_000)),
        () => this.delete(name),
        () => this.#client.list(resources.pods),
        () => this.#client.getPath("/apis"),
      ])!;
      await step().catch((error: unknown) => {
        if (!clearError.test(errorMessage(error))) this.#unclearErrors.push(errorMessage(error));
      });
      await sleep(random.between(50, 250));
    }
  }
}

/** A web server with a volume, a Service, an Ingress, a NetworkPolicy and a certificate. The node needs processes and files for each. */
export class Application {
  readonly #name: string;
  readonly #objects: [Resource, KubeObject][];

  constructor(name: string, port: number) {
    const selector = { app: name };
    const container = {
      name: "web",
      image: demoImage,
      command: ["sh", "-c", "echo ok >/data/index.html && exec httpd -f -p 8080 -h /data"],
      volumeMounts: [{ name: "data", mountPath: "/data" }],
    };
    const volumes = [{ name: "data", persistentVolumeClaim: { claimName: name } }];
    const pod = { terminationGracePeriodSeconds: 0, containers: [container], volumes };
    const backend = { service: { name, port: { number: port } } };
    const specs: [Resource, object][] = [
      [
        resources.persistentVolumeClaims,
        { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "16Mi" } } },
      ],
      [
        resources.deployments,
        { selector: { matchLabels: selector }, template: { metadata: { labels: selector }, spec: pod } },
      ],
      [resources.services, { type: "LoadBalancer", selector, ports: [{ port, targetPort: 8080 }] }],
      [
        resources.ingresses,
        { rules: [{ host: `${name}.local`, http: { paths: [{ path: "/", pathType: "Prefix", backend }] } }] },
      ],
      [
        resources.networkPolicies,
        { podSelector: { matchLabels: selector }, ingress: [{ ports: [{ port: 8080 }] }] },
      ],
      [
        resources.certificateSigningRequests,
        {
          request: btoa(request),
          signerName: "kubernetes.io/kube-apiserver-client",
          usages: ["client auth"],
        },
      ],
    ];
    this.#name = name;
    this.#objects = specs.map(([resource, spec]) => {
      const apiVersion = [resource.group, resource.version].filter(Boolean).join("/");
      const metadata = { name, ...(resource.namespaced && { namespace: "default" }) };
      return [resource, { apiVersion, kind: resource.kind, metadata, spec }];
    });
  }

  /** Can be repeated after a failure. */
  async create(client: ApiClient): Promise<void> {
    for (const [resource, object] of this.#objects)
      await client.create(resource, object).catch(ignoreReasons("AlreadyExists"));
    const status = { conditions: [{ type: "Approved", status: "True" }] };
    const options = { subresource: "approval" };
    await client.patch(
      resources.certificateSigningRequests,
      undefined,
      this.#name,
      "strategic",
      { status },
      options,
    );
  }

  async waitUntilServed(api: Api, address: string): Promise<void> {
    const name = this.#name;
    await api.waitForRollout(resources.deployments, name);
    await api.waitFor(
      resources.certificateSigningRequests,
      name,
      "signing",
      ({ status }) => status?.certificate,
    );
    await api.waitFor(
      resources.services,
      name,
      "an address",
      ({ status }) => status?.loadBalancer?.ingress?.[0],
    );
    await waitFor(`${name} behind the ingress proxy`, async () => {
      const options = { host: address, localAddress: undefined, signal: AbortSignal.timeout(5000) };
      return (await sendRequest(`${name}.local/`, options)).status === 200;
    });
  }

  async delete(client: ApiClient): Promise<void> {
    for (const [resource, { metadata }] of this.#objects)
      await client.delete(resource, metadata.namespace, this.#name);
  }
}
