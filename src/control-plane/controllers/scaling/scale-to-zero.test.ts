import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { pods } from "#kube/kinds/resources.ts";
import { StatusError } from "#lib/base/errors.ts";
import { AutoscalingFixture as Fixture } from "./autoscaling.test-support.ts";

const queue = (target: object = { type: "Value", value: "10" }): object => ({
  type: "External",
  external: { metric: { name: "queue" }, target },
});
const cpu = {
  type: "Resource",
  resource: { name: "cpu", target: { type: "Utilization", averageUtilization: 50 } },
};

/** Returns an autoscaler whose two pods have had nothing to do for 285 seconds. */
function idle(spec: object = {}): Fixture {
  const fixture = new Fixture(2, { minReplicas: 0, metrics: [queue()], ...spec }).addPod("a").addPod("b");
  measure(fixture, 0);
  measure(fixture, 0, 285);
  return fixture;
}

function atZero(spec: object = {}): Fixture {
  const fixture = idle();
  measure(fixture, 0);
  for (const name of ["a", "b"]) fixture.world.remove(pods, `default/${name}`);
  fixture.changeSpec(spec);
  return fixture;
}

/** Without a value, the metric fails. */
function measure(fixture: Fixture, value: number | undefined, afterSeconds = 15): string {
  fixture.items = value === undefined ? [] : [{ value: String(value) }];
  return fixture.sync(afterSeconds);
}

function state(fixture: Fixture, type = "ScaledToZero"): string {
  return `${fixture.replicas} ${fixture.reason(type)}`;
}

test("an idle target is scaled to zero after the stabilization window, and then causes no writes", () => {
  const fixture = idle();
  assert.equal(state(fixture, "AbleToScale"), "2 ScaleDownStabilized");
  assert.equal(fixture.reason("ScaledToZero"), undefined);
  assert.match(measure(fixture, 0), /SuccessfulRescale: New size: 0; reason: All metrics below target/);
  assert.equal(state(fixture), "0 ScaledToZero");
  assert.partialDeepStrictEqual(fixture.status, { currentReplicas: 2, desiredReplicas: 0 });
  measure(fixture, 0);
  assert.equal(fixture.status.currentReplicas, undefined);
  assert.doesNotMatch(measure(fixture, 0), /update/);
  assert.equal(state(fixture, "ScalingActive"), "0 ValidMetricFound");
});

test("any leader wakes the target, without a tolerance and within the usual limits", () => {
  const wake = (value: number, spec?: object): string => {
    const fixture = atZero(spec);
    fixture.changeLeader();
    measure(fixture, value);
    return `${state(fixture)} ${fixture.reason("ScalingLimited")}`;
  };
  assert.equal(wake(10), "1 NotScaledToZero DesiredWithinRange");
  assert.equal(wake(25), "3 NotScaledToZero DesiredWithinRange");
  assert.equal(wake(90), "4 NotScaledToZero ScaleUpLimit");
  const policies = [{ type: "Percent", value: 100, periodSeconds: 15 }];
  assert.equal(wake(90, { behavior: { scaleUp: { policies } } }), "0 ScaledToZero ScaleUpLimit");
});

test("at zero, an average is the whole value", () => {
  const fixture = atZero({ metrics: [queue({ type: "AverageValue", averageValue: "10" })] });
  measure(fixture, 25);
  assert.equal(fixture.replicas, 3);
  assert.equal(fixture.status.currentMetrics?.[0]?.external?.current.averageValue, "25");
});

test("one valid metric suffices at zero", () => {
  const fixture = atZero({ metrics: [cpu, queue()] });
  measure(fixture, undefined);
  assert.equal(
    `${state(fixture)} ${fixture.reason("ScalingActive")}`,
    "0 ScaledToZero FailedGetResourceMetric",
  );
  assert.match(measure(fixture, 25), /Warning FailedGetResourceMetric/);
  assert.equal(state(fixture, "ScalingActive"), "3 ValidMetricFound");
});

test("a raised minimum wakes the target even if its metrics fail", () => {
  const fixture = atZero({ minReplicas: 6, metrics: [cpu] });
  assert.match(measure(fixture, undefined), /New size: 6; reason: Current number of replicas below/);
  assert.equal(state(fixture), "6 NotScaledToZero");
});

test("a woken pod that stays unready is kept while there is work", () => {
  const fixture = atZero();
  measure(fixture, 5);
  fixture.addPod("a", undefined, { status: { phase: "Pending" } });
  measure(fixture, 5, 600);
  assert.equal(fixture.replicas, 1);
});

test("a zero that a user has set pauses the autoscaler, also after a zero of its own", () => {
  const woken = atZero();
  woken.scale(2);
  measure(woken.addPod("a").addPod("b"), 10);
  assert.equal(state(woken), "2 NotScaledToZero");
  woken.scale(0);
  for (const fixture of [woken, new Fixture(0, { minReplicas: 0, metrics: [queue()] })]) {
    assert.doesNotMatch(measure(fixture, 90), /getPath/);
    assert.equal(state(fixture, "ScalingActive"), "0 ScalingDisabled");
  }
});

test("enforcing a bound also sets the condition", () => {
  const fixture = new Fixture(1, { minReplicas: 3 });
  fixture.sync();
  assert.deepEqual(
    fixture.status.conditions?.map(({ reason }) => reason),
    ["SucceededRescale", "NotScaledToZero"],
  );
});

test("the observed generation follows only while the scale can be read", () => {
  const fixture = new Fixture(0);
  fixture.changeSpec({ maxReplicas: 5 });
  fixture.sync();
  assert.equal(fixture.status.observedGeneration, 2);
  fixture.changeSpec({ scaleTargetRef: { kind: "Missing", name: "web" } });
  fixture.sync();
  assert.deepEqual([fixture.reason("AbleToScale"), fixture.status.observedGeneration], ["FailedGetScale", 2]);
});

test("no failed write, lost response or new leader leaves the target paused", async () => {
  const fate = fc.constantFrom("stored", "stored", "refused", "response lost");
  const sync = fc.record({
    value: fc.constantFrom(0, 0, 25, undefined),
    fates: fc.array(fate, { minLength: 3, maxLength: 3 }),
    isNewLeader: fc.boolean(),
  });
  const property = fc.property(fc.array(sync, { minLength: 1, maxLength: 6 }), (syncs) => {
    const fixture = idle();
    const { world } = fixture;
    for (const { value, fates, isNewLeader } of syncs) {
      const left = [...fates];
      world.reject = (action) => {
        if (action.type !== "update") return undefined;
        const next = left.shift();
        if (next === "response lost") world.put(action.resource, action.object);
        return next === "stored" ? undefined : new StatusError("Timeout", "timeout");
      };
      measure(fixture, value, 301);
      if (isNewLeader) fixture.changeLeader();
    }
    world.reject = () => undefined;
    measure(fixture, 25);
    assert.notEqual(fixture.replicas, 0);
    assert.notEqual(fixture.reason("ScaledToZero"), "ScaledToZero");
  });
  await fc.assert(property, { numRuns: 100 });
});
