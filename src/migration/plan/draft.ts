/** The plan while it is being built, with the queries that the planner's passes share. */
import type { AddonName } from "#kube/contracts/addons.ts";
import { copyOf } from "#kube/kinds/equality.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { PodSpec } from "#kube/kinds/types/core-v1.d.ts";
import { isBuiltIn } from "#ops/undo/plan/catalog.ts";
import { creatableCopyOf } from "#ops/undo/plan/content.ts";
import { crdType, idOf, ownersOf, typeOf } from "#ops/undo/plan/identity.ts";
import { isFinishedJob } from "#ops/undo/plan/special-kinds.ts";
import { dataOf, nameOf, objectNameOf, templateOf } from "./inventory.ts";
import type { Inventory } from "./inventory.ts";
import { isMigratedFrom, migratedFromAnnotation } from "./marks.ts";
import { stageFor } from "./order.ts";
import type { Copy, MigrationPlan } from "./plan.ts";

interface Workload {
  object: KubeObject;
  spec: PodSpec;
}

export class Draft {
  readonly plan: MigrationPlan;
  readonly source: Inventory;
  /** Empty if Trivet does not run yet. */
  readonly target: Inventory;
  readonly isSameMachine: boolean;
  readonly #copies = new Map<string, Copy>();

  constructor(origin: MigrationPlan["source"], source: Inventory, target: Inventory, isSameMachine: boolean) {
    this.isSameMachine = isSameMachine;
    this.source = source;
    this.target = target;
    this.plan = {
      source: origin,
      nodeNames: {},
      copies: [],
      crds: source.list(crdType),
      leftBehind: [],
      problems: [],
      lostProtections: [],
      conflicts: [],
      settings: { addons: [], loadBalancerPool: [], nodeLabels: {} },
      volumes: [],
      images: [],
    };
  }

  /** Passes may modify the copy's `object` and `past`. Neither shares anything with the snapshot. */
  addCopy(original: KubeObject, ...notes: string[]): void {
    const object = creatableCopyOf(original);
    (object.metadata.annotations ??= {})[migratedFromAnnotation] = this.plan.source.id;
    const stage = stageFor(object, this.target, this.plan.source.id);
    const copy: Copy = { action: "create", stage, object, past: copyOf(original), notes };
    this.#copies.set(idOf(object), copy);
    this.plan.copies.push(copy);
  }

  /** Adds a ConfigMap of Trivet's with settings from `origins`. Settings that Trivet already has take precedence. */
  addSettings(
    metadata: KubeObject["metadata"],
    data: Record<string, string>,
    origins: readonly KubeObject[],
  ): void {
    const keys = Object.keys(data).join(", ");
    if (keys === "") return;
    const settings = { apiVersion: "v1", kind: "ConfigMap", metadata, data };
    const live = this.target.counterpartOf(settings);
    if (live === undefined || isMigratedFrom(live, this.plan.source.id))
      this.addCopy(settings, `gets ${keys} from ${origins.map(nameOf).join(" and ")}`);
    else
      this.report(
        origins,
        `Trivet already has its own settings, so these are not copied: ${keys}.`,
        `Add them to the ConfigMap ${metadata.namespace}/${metadata.name}.`,
      );
  }

  copyOf(object: KubeObject | undefined): Copy | undefined {
    return object && this.#copies.get(idOf(object));
  }

  copies(type: string): Copy[] {
    return this.plan.copies.filter(({ object }) => typeOf(object) === type);
  }

  /** Returns the objects of a type as they will be created. */
  objects<T = KubeObject>(type: string): (KubeObject & T)[] {
    return this.copies(type).map(({ object }) => object as KubeObject & T);
  }

  /** Returns what will run, without duplicates such as a Deployment's ReplicaSets. It includes the pods of operators. */
  workloads(): Workload[] {
    const copied = this.plan.copies
      .filter(
        ({ past }) =>
          !isFinishedJob(past) && !ownersOf(past).some((owner) => /\.(apps|batch)$/.test(typeOf(owner))),
      )
      .map(({ object }) => object);
    const isCopiedResource = (owner: KubeObject): boolean =>
      !isBuiltIn(typeOf(owner)) && this.copyOf(owner) !== undefined;
    const operated = this.source
      .list("Pod")
      .filter((pod) => !this.copyOf(pod) && this.source.ownersOf(pod).some(isCopiedResource));
    return [...copied, ...operated].flatMap((object) => {
      const spec = templateOf(object)?.spec;
      return spec === undefined ? [] : { object, spec };
    });
  }

  workloadsWhere(matches: (workload: Workload) => unknown): KubeObject[] {
    return this.workloads()
      .filter(matches)
      .map(({ object }) => object);
  }

  /** Returns the workloads and ConfigMaps that mention an address or a hostname. */
  objectsContaining(host: string): KubeObject[] {
    const pattern = new RegExp(`\\b${RegExp.escape(host)}(\\.svc|(?!\\.?\\w))`);
    return [
      ...this.workloadsWhere(({ spec }) => pattern.test(JSON.stringify(spec))),
      ...this.objects("ConfigMap").filter((each) =>
        Object.values(dataOf(each)).some((text) => pattern.test(text)),
      ),
    ];
  }

  /** Records a problem unless `objects` is empty. Problems with the same text are merged. */
  report(objects: readonly KubeObject[], cause: string, remedy: string): void {
    if (objects.length === 0) return;
    const known = this.plan.problems.find((each) => each.cause === cause && each.remedy === remedy);
    if (known === undefined) this.plan.problems.push({ objects: objects.map(objectNameOf), cause, remedy });
    else known.objects.push(...objects.map(objectNameOf));
  }

  /** Like `report`, for a problem that could expose an application. */
  reportLostProtection(objects: readonly KubeObject[], cause: string, remedy: string): void {
    this.report(objects, cause, remedy);
    this.plan.lostProtections.push(...objects.map(objectNameOf));
  }

  enable(addon: AddonName): void {
    const { addons } = this.plan.settings;
    if (!addons.includes(addon)) addons.push(addon);
  }
}
