/** Starts the same pods through a cluster's API, or directly through CRI. They have no probes, which CRI could not run. */
import { randomUUID } from "node:crypto";
import { availableParallelism } from "node:os";
import { createClient } from "#kube/client/client.ts";
import { httpsTransport } from "#kube/client/https-transport.ts";
import { createInformer } from "#kube/client/informer.ts";
import { readKubeconfig } from "#kube/client/kubeconfig.ts";
import type { ApiClient, Informer } from "#kube/client/types.ts";
import { isReady } from "#kube/kinds/readiness.ts";
import { deployments, pods } from "#kube/kinds/resources.ts";
import type { Pod } from "#kube/kinds/resources.ts";
import { Semaphore } from "#lib/async/semaphore.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { resolvesWithin } from "#lib/async/wait.ts";
import { containerConfig } from "#node/kubelet/cri/container-config.ts";
import { RuntimeClient } from "#node/kubelet/cri/runtime-client.ts";
import { sandboxConfig } from "#node/kubelet/cri/sandbox-config.ts";
import { containerLimits } from "#node/kubelet/plan/resources.ts";
import { containerSecurity } from "#node/kubelet/plan/security.ts";
import { demoImage } from "#ops/setup/demo.ts";
import { quiet } from "../../e2e/harness/containers.ts";
import { Kubectl, waitFor, waitTimeoutMs } from "../../e2e/harness/harness.ts";

export interface PodStarter {
  /** Resolves as soon as `count` more pods are Ready. */
  start(count: number): Promise<void>;
  /** Resolves when all pods have stopped and been removed. */
  removeAll(): Promise<void>;
}

const namespace = "default";
const container = { name: "web", image: demoImage };
const spec = { containers: [container] };

/** Applies a new Deployment with kubectl, and watches its pods. */
export class ClusterStarter implements PodStarter {
  readonly api: ApiClient;
  readonly #kubectl: Kubectl;
  readonly #pods: Informer<Pod>;
  #applied = 0;

  constructor(kubeconfig: string) {
    const transport = httpsTransport(readKubeconfig(kubeconfig).transport).handler;
    this.api = createClient({ transport, userAgent: "pod-start" });
    this.#kubectl = new Kubectl(kubeconfig);
    const ports = { client: this.api, clock: systemClock, logger: quiet };
    this.#pods = createInformer<Pod>({ ...ports, resource: pods, namespace });
  }

  async start(count: number): Promise<void> {
    const name = `web-${this.#applied++}`;
    const labels = { app: name };
    const expected = this.#pods.list().length + count;
    const ready = Promise.withResolvers<void>();
    const unsubscribe = this.#pods.onChange(() => {
      if (this.#pods.list().filter(isReady).length === expected) ready.resolve();
    });
    await this.#kubectl.apply({
      apiVersion: "apps/v1",
      kind: "Deployment",
      metadata: { name, namespace },
      spec: { replicas: count, selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
    });
    if (!(await resolvesWithin(ready.promise, waitTimeoutMs, systemClock)))
      throw new Error(`the pods of ${name} did not become Ready`);
    unsubscribe();
  }

  async removeAll(): Promise<void> {
    await this.api.deleteCollection(deployments, { namespace });
    await waitFor("the removal of all pods", () => this.#pods.list().length === 0);
  }
}

/** Sends the kubelet's requests, but without the mounts and environment variables that a kubelet prepares. */
export class RuntimeStarter implements PodStarter {
  readonly #runtime: RuntimeClient;
  readonly #limit = new Semaphore(2 * availableParallelism());

  constructor(socket: string) {
    this.#runtime = new RuntimeClient(socket);
  }

  async start(count: number): Promise<void> {
    await Promise.all(Array.from({ length: count }, () => this.#limit.use(() => this.#startOne())));
  }

  async removeAll(): Promise<void> {
    const sandboxes = await this.#runtime.listSandboxes();
    // The removal also stops the sandbox.
    await Promise.all(sandboxes.map(({ id }) => this.#limit.use(() => this.#runtime.removeSandbox(id))));
  }

  async #startOne(): Promise<void> {
    const uid = randomUUID();
    const pod = { metadata: { namespace, name: `web-${uid}`, uid }, spec };
    const sandbox = sandboxConfig({
      pod,
      attempt: 0,
      logDirectory: `/var/log/pods/${uid}`,
      dns: { servers: ["10.96.0.10"], searches: [], options: [] },
      clusterDomain: "cluster.local",
      cgroupParent: `/kubepods/besteffort/pod${uid}`,
    });
    const config = containerConfig({
      pod,
      container,
      restartCount: 0,
      round: 0,
      imageRef: demoImage,
      environment: new Map(),
      mounts: [],
      devices: [],
      security: containerSecurity(pod, container, { uid: undefined, username: "" }),
      limits: containerLimits(spec, {}),
      cpuPeriodUs: 100_000,
      oomScoreAdj: 1000,
      singleProcessOOMKill: false,
      cgroupVersion: 1,
    });
    const sandboxId = await this.#runtime.runSandbox(sandbox);
    await this.#runtime.startContainer(await this.#runtime.createContainer(sandboxId, config, sandbox));
  }
}

/** A node imports the demo image in the background, after it has become Ready. */
export async function waitForImage(socket: string): Promise<void> {
  const runtime = new RuntimeClient(socket);
  await waitFor("the demo image", () => runtime.imageStatus(demoImage)).finally(() => runtime.close());
}
