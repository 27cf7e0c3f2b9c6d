/** Tests the leader's controllers, which write the parts of a plan. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { World } from "#control-plane/controllers/transcript.test-support.ts";
import type { KubeObject, Resource } from "#kube/kinds/object.ts";
import { configMaps, ingresses, services } from "#kube/kinds/resources.ts";
import { StatusError } from "#lib/base/errors.ts";
import { gatewayGroup } from "../plan/gateway-api.ts";
import type { Plan } from "../plan/plan.ts";
import { planOf } from "../plan/plan.test-support.ts";
import { conditionTrueUnless } from "../plan/status.ts";
import type { Report } from "../plan/status.ts";
import { Problem } from "../plan/view.ts";
import { gatewayClassController } from "./install.ts";
import { planKey } from "./plan-source.ts";
import { seniorityController, seniorityRecordKey } from "./seniority-record.ts";
import { serviceController } from "./services.ts";
import { statusController } from "./statuses.ts";
import { warningController } from "./warnings.ts";

const minuteMs = 60_000;
const emptyPlan = { ...planOf(), objects: [] };
const gatewayClasses: Resource = {
  group: gatewayGroup,
  version: "v1",
  plural: "gatewayclasses",
  kind: "GatewayClass",
  namespaced: false,
};

function setUp(controllerFor: typeof statusController) {
  const world = new World();
  const plans = { latest: undefined as Plan | undefined, onPlan: () => () => undefined };
  const controller = controllerFor(plans);
  /** Without an argument, the latest plan stays. */
  const run = (parts?: Partial<Plan>): string[] => {
    if (parts) plans.latest = { ...emptyPlan, ...parts };
    return world.runOnce(controller, planKey);
  };
  return { world, run };
}

function published(object: KubeObject, ...ips: string[]): Report {
  const loadBalancer = ips.length > 0 ? { ingress: ips.map((ip) => ({ ip })) } : {};
  return { kind: "Ingress", object, status: { loadBalancer } };
}

test("a status is written once, restored after another client's write, and cleared", () => {
  const { world, run } = setUp(statusController);
  const object = world.put(ingresses, { metadata: { namespace: "a", name: "web" } });
  const written = ['patch Ingress web {"status":{"loadBalancer":{"ingress":[{"ip":"192.0.2.1"}]}}}'];
  assert.deepEqual(run(), []);
  assert.deepEqual(run({ reports: [published(object, "192.0.2.1")] }), written);
  assert.deepEqual(run(), []);
  world.put(ingresses, { metadata: { namespace: "a", name: "web" } });
  assert.deepEqual(run(), written);
  run({ reports: [published(object)] });
  assert.deepEqual(world.get(ingresses, "a", "web")?.status, { loadBalancer: {} });
});

test("a status is not written to a later spec, a recreated object, or a kind that is no longer served", () => {
  const { world, run } = setUp(statusController);
  const edited = world.put(ingresses, { metadata: { namespace: "a", name: "edited" } });
  const recreated = world.put(ingresses, { metadata: { namespace: "a", name: "recreated" } });
  world.put(ingresses, edited);
  world.put(ingresses, { metadata: { namespace: "a", name: "recreated", uid: "second" } });
  const unserved: Report = { kind: "Gateway", object: edited, status: { conditions: [] } };
  assert.deepEqual(run({ reports: [published(edited), published(recreated), unserved] }), []);
});

test("a rejected status is retried and delays no other, and a conflict waits for the next change", () => {
  const { world, run } = setUp(statusController);
  const reports = ["Conflict", "Forbidden", "web"].map((name) =>
    published(world.put(ingresses, { metadata: { namespace: "a", name } })),
  );
  world.reject = (action) =>
    action.type === "patch" && (action.name === "Conflict" || action.name === "Forbidden")
      ? new StatusError(action.name, action.name)
      : undefined;
  assert.deepEqual(run({ reports }), [
    'patch Ingress web {"status":{"loadBalancer":{"ingress":null}}}',
    "retry: Forbidden",
  ]);
});

test("a warning is recorded once, repeated every half hour, and recorded again when it returns", () => {
  const { world, run } = setUp(warningController);
  const object = { metadata: { name: "web", uid: "1" } };
  const problem = new Problem("Invalid", "why");
  const status = { conditions: [conditionTrueUnless("Accepted", problem)] };
  const [warnings, reports] = [[{ object, problem }], [{ kind: "Gateway" as const, object, status }]];
  const recorded = ["event Warning Invalid: why", `requeue after ${30 * minuteMs} ms`];
  assert.deepEqual(run({ warnings, reports }), recorded);
  world.nowMs += 10 * minuteMs;
  assert.deepEqual(run({ reports }), [`requeue after ${20 * minuteMs} ms`]);
  world.nowMs += 20 * minuteMs;
  assert.deepEqual(run(), recorded);
  assert.deepEqual(run({}), []);
  assert.deepEqual(run({ warnings }), recorded);
});

function serviceOfGateway(namespace: string): KubeObject {
  const ownerReferences = [{ apiVersion: `${gatewayGroup}/v1`, kind: "Gateway", name: "gw", uid: namespace }];
  return { apiVersion: "v1", kind: "Service", metadata: { namespace, name: namespace, ownerReferences } };
}

function withoutBodies(lines: string[]): string[] {
  return lines.map((line) => line.replace(/ \{.*/, ""));
}

test("a Service is applied again only after a change, and deleted when it is stale", () => {
  const { world, run } = setUp(serviceController);
  const service = serviceOfGateway("a");
  assert.deepEqual(withoutBodies(run({ objects: [service] })), ["patch Service a"]);
  assert.deepEqual(run({ objects: [serviceOfGateway("a")] }), []);
  const edited = world.put(services, { metadata: service.metadata, spec: { type: "NodePort" } });
  assert.deepEqual(withoutBodies(run()), ["patch Service a"]);
  assert.deepEqual(withoutBodies(run({ objects: [{ ...service, spec: {} }] })), ["patch Service a"]);
  assert.deepEqual(run({ staleServices: [edited] }), ["delete Service a"]);
});

test("a rejected Service causes an event, and is retried even if another namespace is terminating", () => {
  const { world, run } = setUp(serviceController);
  const details = { causes: [{ reason: "NamespaceTerminating" }] };
  const errors = new Map([
    ["a", new StatusError("Forbidden", "terminating", { details })],
    ["b", new StatusError("Forbidden", "quota")],
  ]);
  world.reject = (action) => (action.type === "patch" ? errors.get(action.name) : undefined);
  assert.deepEqual(withoutBodies(run({ objects: ["a", "b", "c"].map(serviceOfGateway) })), [
    "event Warning FailedCreate: terminating",
    "event Warning FailedCreate: quota",
    "patch Service c",
    "retry: quota",
  ]);
  errors.delete("b");
  assert.deepEqual(withoutBodies(run()), ["event Warning FailedCreate: terminating", "patch Service b"]);
});

test("seniority is kept until the first plan, and then follows the plan", () => {
  const { world, run } = setUp(seniorityController);
  const [namespace = "", name = ""] = seniorityRecordKey.split("/");
  const stored = () => world.get(configMaps, namespace, name)?.data;
  world.put(configMaps, { metadata: { namespace, name }, data: { "hostname-claims": "shop.test b\n" } });
  assert.deepEqual(run(), []);
  assert.deepEqual(run({ seniority: new Map([["shop.test", ["b"]]]) }), []);
  run({ seniority: new Map([["shop.test", ["b", "a"]]]) });
  assert.deepEqual(stored(), { "hostname-claims": "shop.test b a\n" });
  world.remove(configMaps, seniorityRecordKey);
  run();
  assert.deepEqual(stored(), { "hostname-claims": "shop.test b a\n" });
});

test("the GatewayClass is created once its kind is served, and a user can delete it", () => {
  const { world, run } = setUp(gatewayClassController);
  assert.deepEqual(run({}), []);
  world.put(gatewayClasses, { metadata: { name: "other" } });
  assert.deepEqual(run(), ["create GatewayClass trivet"]);
  world.remove(gatewayClasses, "trivet");
  assert.deepEqual(run(), []);
});
