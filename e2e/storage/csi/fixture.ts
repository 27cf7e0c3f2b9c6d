/**
 * Provides the fixture of a kubelet volume test: a namespace, a test CSI driver of the same name with its attacher,
 * volumes and pods.
 */
import { join } from "node:path";
import type * as core from "#kube/kinds/types/core-v1.d.ts";
import { demoImageName } from "#node/kubelet/images/images.ts";
import type { Node, Pod } from "#node/kubelet/types.ts";
import type { Client } from "#kube/client/types.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import {
  csiDrivers,
  csiNodes,
  nodes,
  persistentVolumeClaims,
  persistentVolumes,
  pods,
  serviceAccounts,
} from "#kube/kinds/resources.ts";
import { VolumeLayout } from "#node/volumes/layout.ts";
import { ignoreNotFound } from "#node/volumes/objects.ts";
import type { Claim, CsiNode } from "#node/volumes/objects.ts";
import { readRecords } from "#node/volumes/records.ts";
import { must, waitFor } from "../../harness/harness.ts";
import { nodeName } from "../../node/pods/scratch-node.ts";
import type { ScratchNode } from "../../node/pods/scratch-node.ts";
import { startAttacher } from "./attacher.ts";
import { startDriver } from "./driver.ts";
import type { DriverOptions, TestDriver } from "./driver.ts";

const resource = (plural: string) => ({ group: "", version: "v1", plural });

export class VolumeFixture implements AsyncDisposable {
  /** The name of both the namespace and the driver. */
  readonly name: string;
  readonly node: ScratchNode;
  readonly client: Client;
  readonly kubeletDir: string;
  readonly stack = new AsyncDisposableStack();

  constructor(node: ScratchNode, kubeletDir: string, name: string) {
    this.node = node;
    this.client = node.client;
    this.kubeletDir = kubeletDir;
    this.name = name;
  }

  get storeDir(): string {
    return join(this.node.directory, "store", this.name);
  }

  /** Creates the namespace, and a CSIDriver with `settings` if they are given. */
  async open(settings?: object): Promise<this> {
    const { client, name } = this;
    await client.create(resource("namespaces"), { metadata: { name } });
    if (settings)
      await client.create(csiDrivers, { metadata: { name }, spec: { attachRequired: false, ...settings } });
    await waitFor("the ServiceAccount", () => client.get(serviceAccounts, name, "default"));
    return this;
  }

  /** Starts the driver and waits for its registration. */
  async driver(options: Partial<DriverOptions> = {}): Promise<TestDriver> {
    const { name, kubeletDir, storeDir } = this;
    const driver = await startDriver({ name, kubeletDir, storeDir, ...options });
    this.stack.defer(() => driver.close());
    await waitFor(`the registration of ${name}`, () => this.registration());
    return driver;
  }

  async registration() {
    const { spec } = await this.client.get<CsiNode>(csiNodes, undefined, nodeName);
    return spec.drivers?.find(({ name }) => name === this.name);
  }

  /** Sets this status on each new VolumeAttachment of the driver. */
  attach(status?: object): void {
    const attacher = startAttacher(this.client, this.name, status);
    this.stack.defer(() => attacher.stop());
  }

  /** Creates a PersistentVolume, by default of this driver, and a bound PVC. Both are named NAMESPACE-`suffix`. */
  async claim(
    suffix: string,
    more: Partial<Omit<core.PersistentVolumeSpec, "csi">> & { csi?: object | null } = {},
  ): Promise<string> {
    const name = `${this.name}-${suffix}`;
    const { accessModes = ["ReadWriteOnce"], volumeMode } = more;
    const shared = { accessModes, volumeMode, storageClassName: "growing" };
    const csi = more.csi === null ? undefined : { driver: this.name, volumeHandle: name, ...more.csi };
    const [size, claimRef] = [{ storage: "8Mi" }, { namespace: this.name, name }];
    await this.client.create(persistentVolumes, {
      metadata: { name },
      spec: { ...shared, capacity: size, claimRef, ...more, csi },
    });
    const spec = { ...shared, volumeName: name, resources: { requests: size } };
    await this.client.create(persistentVolumeClaims, { metadata: claimRef, spec });
    await waitFor("the binding", async () => (await this.claimStatus(name)).phase === "Bound");
    return name;
  }

  /** Omits the condition Unused, which a controller sets and the recording predates. */
  async claimStatus(name: string): Promise<core.PersistentVolumeClaimStatus> {
    const claim = await this.client.get<Claim>(persistentVolumeClaims, this.name, name);
    const { conditions: all = [], ...status } = claim.status ?? {};
    const conditions = all.filter(({ type }) => type !== "Unused");
    return conditions.length === 0 ? status : { ...status, conditions };
  }

  /** Does the external-resizer's part of an expansion. Also annotates the pods, to trigger a kubelet sync. */
  async grow(claimName: string, storage: string): Promise<void> {
    await this.client.patch(persistentVolumes, undefined, claimName, "merge", {
      spec: { capacity: { storage } },
    });
    const status = {
      allocatedResources: { storage },
      allocatedResourceStatuses: { storage: "NodeResizePending" },
      conditions: [{ type: "FileSystemResizePending", status: "True" }],
    };
    await this.client.patch(
      persistentVolumeClaims,
      this.name,
      claimName,
      "merge",
      { status },
      { subresource: "status" },
    );
    for (const { metadata } of (await this.client.list(pods, { namespace: this.name })).items)
      await this.client.patch(pods, this.name, metadata.name!, "merge", {
        metadata: { annotations: { storage } },
      });
  }

  /** Creates a pod with the volume "data" at /data. `source` is a volume source or a PVC name. */
  create(
    name: string,
    source: string | object,
    spec: Partial<core.PodSpec> = {},
    container: Partial<core.Container> = {},
  ): Promise<Pod> {
    const volume = typeof source === "string" ? { persistentVolumeClaim: { claimName: source } } : source;
    const main = {
      name: "main",
      image: demoImageName,
      imagePullPolicy: "Never",
      command: ["sh", "-c", "trap exit TERM; sleep 3600 & wait"],
      ...(container.volumeDevices ? {} : { volumeMounts: [{ name: "data", mountPath: "/data" }] }),
      ...container,
    };
    const defaults = {
      nodeName,
      hostNetwork: true,
      automountServiceAccountToken: false,
      terminationGracePeriodSeconds: 1,
    };
    return this.client.create<Pod>(pods, {
      metadata: { name, namespace: this.name },
      spec: { ...defaults, containers: [main], volumes: [{ name: "data", ...volume }], ...spec },
    });
  }

  async start(...args: Parameters<VolumeFixture["create"]>): Promise<Pod> {
    await this.create(...args);
    return this.running(args[0]);
  }

  pod(name: string): Promise<Pod> {
    return this.client.get<Pod>(pods, this.name, name);
  }

  running(name: string): Promise<Pod> {
    return waitFor(`${this.name}/${name} runs`, async () => {
      const pod = await this.pod(name);
      if (pod.status?.containerStatuses?.[0]?.state?.running) return pod;
      throw new Error((await this.events(name)).join("\n"));
    });
  }

  /** Runs the script in the pod and returns stdout and stderr. */
  async sh(name: string, script: string): Promise<string> {
    const id = (await this.pod(name)).status?.containerStatuses?.[0]?.containerID?.split("//")[1] ?? "";
    const { stdout, stderr } = await this.node.runtime.execSync(id, ["sh", "-c", script], 0);
    return `${stdout.toString()}${stderr.toString()}`.trim();
  }

  async remove(name: string): Promise<void> {
    await this.client.delete(pods, this.name, name).catch(ignoreNotFound);
    await waitFor(
      `${this.name}/${name} is deleted`,
      async () => !(await this.pod(name).catch(ignoreNotFound)),
    );
  }

  /** Returns the events of the named pod or PVC, as "Warning FailedMount: ...". */
  async events(name: string): Promise<string[]> {
    type Event = KubeObject & Pick<core.Event, "type" | "reason" | "message">;
    const options = { namespace: this.name, fieldSelector: `involvedObject.name=${name}` };
    const { items } = await this.client.list<Event>(resource("events"), options);
    return items.map(({ type, reason, message }) => `${type} ${reason}: ${message}`);
  }

  event(name: string, pattern: RegExp): Promise<string> {
    return waitFor(`an event ${pattern} of ${this.name}/${name}`, async () => {
      const events = await this.events(name);
      return events.find((each) => pattern.test(each)) ?? Promise.reject(new Error(events.join("\n")));
    });
  }

  /** Returns this driver's entries in the Node's volumesInUse. */
  async inUse(): Promise<string[]> {
    const { status } = await this.client.get<Node>(nodes, undefined, nodeName);
    return (status?.volumesInUse ?? []).filter((each) => each.includes(`/${this.name}^`));
  }

  /** A kubelet unstages a volume after its pod is gone, and retries for ever if the driver closes before it responds. */
  async released(): Promise<void> {
    const { records } = new VolumeLayout(this.kubeletDir, join(this.node.directory, "agent"));
    await waitFor(`the kubelet has released the volumes of ${this.name}`, async () =>
      (await readRecords(records)).every(({ uniqueName }) => !uniqueName.includes(`/${this.name}^`)),
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stack.disposeAsync();
    // Loop devices are not namespaced, so they must be detached explicitly.
    for (const line of (await must("losetup", ["--raw", "-nO", "NAME,BACK-FILE"])).split("\n"))
      if (line.includes(` ${this.storeDir}/`)) await must("losetup", ["--detach", line.split(" ")[0]!]);
  }
}

export function methodsOf({ calls }: TestDriver): string[] {
  return calls.map(({ method }) => method.replace(/^Node|Volume$/g, ""));
}

export function waitForCalls(driver: TestDriver, method: string, times = 1): Promise<boolean> {
  return waitFor(
    `${method} ${times} times`,
    () => methodsOf(driver).filter((each) => each === method).length >= times,
  );
}
