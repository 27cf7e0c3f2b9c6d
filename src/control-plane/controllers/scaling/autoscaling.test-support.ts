/** Runs the HorizontalPodAutoscaler controller against a fake Deployment and fake metrics APIs. */
import { deployments, horizontalPodAutoscalers, namespaces, nodes, pods } from "#kube/kinds/resources.ts";
import type { HorizontalPodAutoscaler } from "#kube/kinds/resources.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { asStored, kindOf } from "../scenario.test-support.ts";
import { World } from "../transcript.test-support.ts";
import { horizontalAutoscalerController } from "./horizontal-autoscaler.ts";

export class AutoscalingFixture {
  readonly world: World = new World();
  /** The paths of the custom and external metrics that were requested. */
  readonly paths: string[] = [];
  /** The answer of the custom and external metrics APIs. */
  items: object[] = [];
  selector: string = "app=web";
  /** Defaults to `replicas`. */
  statusReplicas: number | undefined;
  #controller = horizontalAutoscalerController();

  /** By default, the target is 50% of the requested CPU. */
  constructor(replicas: number, spec: object = {}, metadata: object = {}) {
    const scaleTargetRef = { apiVersion: "apps/v1", kind: "Deployment", name: "web" };
    const target = { type: "Utilization", averageUtilization: 50 };
    const metrics = [{ type: "Resource", resource: { name: "cpu", target } }];
    const identity = { namespace: "default", name: "web" };
    const autoscaler = {
      kind: "HorizontalPodAutoscaler",
      metadata: { ...identity, ...metadata },
      spec: { scaleTargetRef, maxReplicas: 20, metrics, ...spec },
    };
    this.world.put(horizontalPodAutoscalers, asStored(autoscaler, this.world.nowMs));
    this.world.put(deployments, { metadata: identity, spec: { replicas } } as KubeObject);
    this.world.respond = (action) => {
      if (action.type === "discover")
        return { resources: [deployments, namespaces, nodes, pods], failures: {} };
      if (action.type === "getPath") {
        if (action.path.includes("/v1beta")) this.paths.push(action.path);
        return { versions: [{ version: "v1beta2" }], items: this.items };
      }
      const status = { replicas: this.statusReplicas ?? this.replicas, selector: this.selector };
      return { metadata: identity, spec: { replicas: this.replicas }, status };
    };
  }

  get replicas(): number {
    return this.world.list(deployments)[0]!.spec.replicas!;
  }

  get status(): HorizontalPodAutoscaler["status"] {
    return this.world.list(horizontalPodAutoscalers)[0]!.status;
  }

  /** Adds a pod that requests 100m of CPU and has long been ready. Without `cpu`, it has no metrics. */
  addPod(
    name: string,
    cpu?: string,
    part: { metadata?: object; spec?: object; status?: object; metrics?: object } = {},
  ): this {
    const metadata = { namespace: "default", name, labels: { app: "web" } };
    const containers = [{ name: "c", resources: { requests: { cpu: "100m" } } }];
    this.world.put(pods, {
      metadata: { ...metadata, ...part.metadata },
      spec: { containers, ...part.spec },
      status: { phase: "Running", ...this.readiness("True", 3600, 3590), ...part.status },
    });
    const sample = { timestamp: this.#ago(0), window: "15s", containers: [{ name: "c", usage: { cpu } }] };
    if (cpu !== undefined)
      this.world.put(kindOf("PodMetrics").resource, { metadata, ...sample, ...part.metrics });
    return this;
  }

  /** Returns the status fields of a pod that started, and whose readiness changed, so many seconds ago. */
  readiness(status: string, startedSeconds: number, changedSeconds: number): object {
    const conditions = [{ type: "Ready", status, lastTransitionTime: this.#ago(changedSeconds) }];
    return { startTime: this.#ago(startedSeconds), conditions };
  }

  /** Advances the clock, reconciles once and returns the transcript. */
  sync(afterSeconds: number = 0): string {
    this.world.nowMs += afterSeconds * 1000;
    return this.world.runOnce(this.#controller, "default/web").join("\n");
  }

  /** Loses what the controller keeps in memory. */
  changeLeader(): void {
    this.#controller = horizontalAutoscalerController();
  }

  /** Scales the Deployment as a user would. */
  scale(replicas: number): void {
    const deployment = this.world.list(deployments)[0]!;
    this.world.put(deployments, { ...deployment, spec: { ...deployment.spec, replicas } });
  }

  changeSpec(spec: object): void {
    const autoscaler = this.world.list(horizontalPodAutoscalers)[0]!;
    this.world.put(horizontalPodAutoscalers, { ...autoscaler, spec: { ...autoscaler.spec, ...spec } });
  }

  reason(type: string): string | undefined {
    return this.status.conditions?.find((each) => each.type === type)?.reason;
  }

  #ago(seconds: number): string {
    return new Date(this.world.nowMs - seconds * 1000).toISOString();
  }
}
