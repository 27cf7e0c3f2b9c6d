/**
 * Injects known kinds of Kubernetes controller bugs into Trivet's controllers, to show that the simulation detects
 * them. Most patch a controller's `plan`, a generator that reads the cache (`View`) and yields API requests (`Action`).
 * `ignoresFence` instead makes the datastore accept writes from former leaders.
 */

import { ClusterIpAllocator } from "#apiserver/server/services/cluster-ip-allocator.ts";
import type { Action, Controller, Plan, View } from "#control-plane/controllers/controller.ts";
import { deploymentController } from "#control-plane/controllers/workloads/deployment.ts";
import { disruptionController } from "#control-plane/controllers/scaling/disruption-budget.ts";
import { GarbageCollector } from "#control-plane/controllers/garbage-collector.ts";
import { resourceQuotaController } from "#control-plane/controllers/resource-quota.ts";
import { JobLedger } from "#control-plane/controllers/workloads/job-ledger.ts";
import { statefulSetController } from "#control-plane/controllers/workloads/stateful-set.ts";
import { Inventory } from "#control-plane/dra/inventory.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { SharedView } from "#control-plane/manager/shared-view.ts";
import type { FaultKind } from "./adversary.ts";
import { replaceMethod } from "./replace-method.ts";
import { ControlPlaneSimulation } from "./simulation.ts";
import { Violation } from "../violation.ts";

export interface ControlPlaneFault {
  /** The kinds of faults that expose the bug. By default, the seed selects them. */
  only?: readonly FaultKind[];
  ignoresFence?: boolean;
  /** Injects the bug. Returns a function that removes it. */
  install?(): () => void;
}

export const controlPlaneFaults: Record<string, ControlPlaneFault> = {
  "writes of former leaders are accepted": {
    ignoresFence: true,
    only: ["deposeLeader", "deposeLeader", "stallWatches"],
  },
  "controllers do not see their own writes": { only: ["stallWatches"], install: forgetOwnWrites },
  "a Deployment ignores maxUnavailable": {
    only: [],
    install: () =>
      patchReadSpec(deploymentController, "Deployment", (spec) => {
        rollingOf(spec)["maxUnavailable"] = spec["replicas"];
      }),
  },
  "a Deployment exceeds maxSurge": {
    only: [],
    install: () =>
      patchReadSpec(deploymentController, "Deployment", (spec) => {
        rollingOf(spec)["maxSurge"] = 4;
      }),
  },
  "a StatefulSet does not wait for its pods": {
    only: [],
    install: () =>
      patchReadSpec(statefulSetController, "StatefulSet", (spec) => {
        spec["podManagementPolicy"] = "Parallel";
      }),
  },
  "a Job counts a finished pod twice": {
    only: [],
    install: countTwice,
  },
  "a PodDisruptionBudget allows one disruption too many": {
    only: [],
    install: () =>
      patchWrittenStatus(disruptionController, (status) => {
        status["disruptionsAllowed"] = Number(status["disruptionsAllowed"]) + 2;
      }),
  },
  "quotas are counted from the cache": { only: ["stallWatches"], install: countFromView },
  "a ClusterIP is allocated based only on the cache": { only: [], install: () => compareWithout("") },
  "a ClusterIP is allocated from a deleted ServiceCIDR": {
    only: [],
    install: () => compareWithout("/servicecidrs/"),
  },
  "pending device allocations are not tracked": {
    only: [],
    install: () => replaceMethod(Inventory, "reserve", () => () => undefined),
  },
  "orphans are not garbage collected": { only: [], install: collectNothing },
};

/** Returns the first of `limit` seeds that detects the bug. */
export async function findControlPlaneFault(
  fault: ControlPlaneFault,
  limit: number,
  firstSeed = 1,
): Promise<{ seed: number; message: string } | undefined> {
  const undo = fault.install?.();
  try {
    for (let seed = firstSeed; seed < firstSeed + limit; seed++) {
      try {
        await new ControlPlaneSimulation(seed, {
          ...(fault.only === undefined ? {} : { only: fault.only }),
          ignoresFence: fault.ignoresFence === true,
        }).run();
      } catch (error) {
        if (!(error instanceof Violation)) throw error;
        return { seed, message: error.message };
      }
    }
    return undefined;
  } finally {
    undo?.();
  }
}

type Fields = Record<string, unknown>;

function rollingOf(spec: Fields): Fields {
  const strategy = spec["strategy"] as { rollingUpdate?: Fields } | undefined;
  return strategy?.rollingUpdate ?? {};
}

function patchReadSpec(controller: Controller, kind: string, change: (spec: Fields) => void): () => void {
  const plan = controller.plan.bind(controller);
  const alter = <T extends KubeObject>(object: T | undefined): T | undefined => {
    if (object?.kind !== kind) return object;
    const copy = structuredClone(object);
    change(copy["spec"] as Fields);
    return copy;
  };
  controller.plan = (view, key, ...times) => {
    const alteredView: View = {
      get: (resource, namespace, name) => alter(view.get(resource, namespace, name)),
      list: (resource, namespace) => view.list(resource, namespace),
      resources: () => view.resources(),
      byIndex: (resource, index, ...values) => view.byIndex(resource, index, ...values),
    };
    return plan(alteredView, key, ...times);
  };
  return () => {
    controller.plan = plan;
  };
}

function patchWrittenStatus(controller: Controller, change: (status: Fields) => void): () => void {
  return interceptActions(controller, function* (action) {
    return yield alterStatus(action, change);
  });
}

function countFromView(): () => void {
  return interceptActions(resourceQuotaController, function* (action, view) {
    return action.type === "list" ? view.list(action.resource, action.namespace) : yield action;
  });
}

/** Passes each action of the controller to `intercept`. */
function interceptActions(
  controller: Controller,
  intercept: (action: Action, view: View) => Plan<unknown>,
): () => void {
  const plan = controller.plan.bind(controller);
  controller.plan = function* (view, key, ...times) {
    const original = plan(view, key, ...times);
    let step = original.next();
    while (step.done !== true) {
      let result: unknown;
      try {
        result = yield* intercept(step.value, view);
      } catch (error) {
        step = original.throw(error);
        continue;
      }
      step = original.next(result);
    }
  };
  return () => {
    controller.plan = plan;
  };
}

function alterStatus(action: Action, change: (status: Fields) => void): Action {
  if (action.type !== "update" || action.subresource !== "status") return action;
  const object = structuredClone(action.object);
  change(object["status"] as Fields);
  return { ...action, object };
}

/** Removes the comparisons of keys that contain `part` from the transaction that allocates an address. */
function compareWithout(part: string): () => void {
  return replaceMethod(
    ClusterIpAllocator,
    "reserve",
    (claim) =>
      function (this: ClusterIpAllocator, service, address) {
        const { compare, operations } = claim.call(this, service, address);
        return { compare: compare.filter(({ key }) => !key.includes(part)), operations };
      },
  );
}

function forgetOwnWrites(): () => void {
  return replaceMethod(SharedView, "apply", () => () => undefined);
}

function countTwice(): () => void {
  return replaceMethod(
    JobLedger,
    "countReleased",
    (count) =>
      function (this: JobLedger) {
        const before = this.fields().succeeded;
        count.call(this);
        if (this.fields().succeeded === before) return;
        this.list("again", "succeeded");
        count.call(this);
      },
  );
}

function collectNothing(): () => void {
  return replaceMethod(
    GarbageCollector,
    "plan",
    () =>
      function* () {
        yield* [];
      },
  );
}
