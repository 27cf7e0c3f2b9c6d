import assert from "node:assert/strict";
import { test } from "node:test";

import type { Reachability } from "#kube/contracts/host-reachability.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { ReachabilityTracker } from "./reachability-tracker.ts";

test("traffic avoids a node's address and pod CIDR until the node is forgotten", () => {
  const { machines, setReach } = cluster();
  const covered = () =>
    ["10.42.0.255", "10.42.1.7", "10.42.2.0", "192.0.2.1", "192.0.2.2", "fd00::1"].filter(
      machines.avoidance.covers,
    );
  setReach(1, "indirect");
  assert.deepEqual(covered(), ["10.42.1.7", "192.0.2.1"]);
  machines.forget("n1");
  assert.deepEqual(covered(), []);
  assert.equal(machines.reachOf("n1"), undefined);
});

test("connections are kept when most nodes are unreachable, and while they recover one by one", () => {
  const { machines, setReach, clock } = cluster();
  setReach(1, "silent");
  assert.equal(machines.avoidance.dropsConnections, true);
  setReach(2, "silent");
  assert.equal(machines.avoidance.dropsConnections, false);
  setReach(1, "direct");
  clock.time.step(Infinity);
  assert.equal(machines.avoidance.dropsConnections, false);
  // The other node is still unreachable after the grace period.
  while (clock.time.step(60_000));
  assert.equal(machines.avoidance.dropsConnections, true);
});

test("the probation of a flapping node grows, and resets after a stable period", () => {
  const { machines, setReach, clock } = cluster();
  const probationSeconds = () => {
    setReach(1, "silent");
    setReach(1, "direct");
    const recoveredAtMs = clock.monotonicMs();
    while (machines.avoidance.covers("10.42.1.7") && clock.time.step(Infinity));
    return (clock.monotonicMs() - recoveredAtMs) / 1000;
  };
  assert.deepEqual(Array.from({ length: 7 }, probationSeconds), [1, 2, 4, 8, 16, 30, 30]);
  clock.time.step(600_000);
  assert.equal(probationSeconds(), 1);
});

test("a node's probation ends early when another node fails", () => {
  const { machines, setReach } = cluster();
  setReach(1, "silent");
  setReach(1, "direct");
  setReach(2, "silent");
  assert.deepEqual(["10.42.1.7", "10.42.2.7"].map(machines.avoidance.covers), [false, true]);
  assert.equal(machines.avoidance.dropsConnections, true);
});

function cluster() {
  const clock = new SimulatedClock();
  const machines = new ReachabilityTracker(clock, silentLogger);
  const setReach = (index: number, reach: Reachability) => {
    const tunnelIP = `10.42.${index}.0`;
    machines.setReach(
      {
        name: `n${index}`,
        nodeIP: `192.0.2.${index}`,
        hostIPs: [`192.0.2.${index}`],
        routes: [{ podCIDR: `${tunnelIP}/24`, nextHop: tunnelIP }],
        tunnelIP,
        mac: "",
      },
      reach,
    );
  };
  setReach(1, "direct");
  setReach(2, "direct");
  return { machines, setReach, clock };
}
