/**
 * Runs real applications in a lab (a test cluster on one machine) under every fault except plain power loss. Fencing is
 * enabled: an isolated node stops its stateful pods, so that they can safely start elsewhere. In no scenario may the
 * StatefulSet's process run twice.
 *
 * Faults must outlast real leases, so this takes 15 minutes. The host must be fast enough to restart a killed node
 * before its watchdog expires.
 *
 * Run it with `npm run test:slow faults [-- --test-name-pattern=clock]`.
 */
import { after, afterEach, before, beforeEach, describe, test } from "node:test";
import { isReady } from "#lab/drill/cluster.ts";
import { openLab } from "#lab/lab.ts";
import { launcher, must, skipUnlessRoot, waitFor } from "../../harness/harness.ts";
import { TestLab, ownDisks } from "../../harness/lab.ts";
import { leader, runScenario, snapshot, waitForHealthyNodes } from "./scenario.ts";

/** Longer than it takes to fence a node. */
const longSeconds = 50;

describe("three nodes and a worker", { skip: skipUnlessRoot }, () => {
  const worker = "n4";
  let leaderName: string;
  let follower: string;
  let clientNode: string;

  before(async () => {
    await TestLab.up(3, 1, 0, [], ["--clock-skew", ...ownDisks]);
    await lab("exec", "n1", launcher, "enable", "fencing");
  });
  beforeEach(async () => {
    await waitForHealthyNodes();
    leaderName = await leader();
    [follower = "", clientNode = ""] = ["n1", "n2", "n3"].filter((name) => name !== leaderName);
  });
  afterEach(healAll);
  after(() => TestLab.down());

  for (const victimRole of ["the leader", "a worker"])
    test(`when only the process of ${victimRole} is killed, its pods stay and keep their traffic`, async (t) => {
      const victim = victimRole === "a worker" ? worker : leaderName;
      await runScenario(t, victim, clientNode, async (scenario) => {
        const hosts = await openLab();
        await hosts.kill(victim, { keepPods: true });
        await scenario.observeFor(2);
        await hosts.start(victim);
        await scenario.observeFor(longSeconds);
        scenario.assertNoFailedConnections();
        await scenario.assertNothingMoved();
      });
    });

  // Unlike a VM's watchdog, the lab's keeps running while its node is paused. See the limits in docs/concepts/fencing.md.
  for (const [title, verb, ...flags] of [
    ["a paused machine", "pause", "--machine"],
    ["a node that is cut off", "partition"],
    ["a node that can receive but not send", "partition", "--one-way"],
  ] as const)
    test(`${title}: all Services recover, and the node rejoins`, (t) =>
      runScenario(t, leaderName, clientNode, async (scenario) => {
        await lab(verb, leaderName, ...flags);
        await scenario.waitForServices();
        await healAll();
        await waitForHealthyNodes();
        await scenario.waitForServices();
      }));

  test("a pairwise partition from the leader: a node that the others reach keeps its pods", (t) =>
    runScenario(t, follower, clientNode, async (scenario) => {
      await lab("partition", follower, "--from", leaderName);
      await scenario.observeFor(longSeconds);
      await lab("heal", follower);
      await scenario.observeFor(longSeconds / 2);
      await waitForHealthyNodes();
      scenario.assertNoFailedConnections();
      await scenario.assertNothingMoved();
    }));

  test("a pairwise partition from the client: it is served by the nodes that it reaches", (t) =>
    runScenario(t, follower, clientNode, async (scenario) => {
      await lab("partition", follower, "--from", clientNode);
      await scenario.waitForServices("web", "kubernetes");
      await lab("heal", follower);
      await scenario.waitForServices();
      await scenario.assertNothingMoved();
    }));

  test("30 % packet loss moves no pod", (t) =>
    runScenario(t, follower, clientNode, async (scenario) => {
      await lab("loss", follower, "30");
      await scenario.observeFor(longSeconds);
      await lab("heal", follower);
      await scenario.waitForServices();
      await scenario.assertNothingMoved();
    }));

  test("Services recover after a node flaps, for longer each time", (t) =>
    runScenario(t, follower, clientNode, async (scenario) => {
      for (const seconds of [2, 6, 14, 28]) {
        await lab("partition", follower);
        await scenario.observeFor(seconds);
        await lab("heal", follower);
        await scenario.observeFor(2);
      }
      await waitForHealthyNodes();
      await scenario.waitForServices();
    }));

  test("clock jumps move no pod and do not shorten the fencing delay", (t) =>
    runScenario(t, follower, clientNode, async (scenario) => {
      for (const seconds of [3600, -3600]) {
        await lab("clock", leaderName, String(seconds));
        await lab("clock", follower, String(-seconds));
        await scenario.observeFor(longSeconds / 2);
      }
      scenario.assertNoFailedConnections();
      await scenario.assertNothingMoved();
      await lab("partition", follower);
      await scenario.observeFor(3);
      await lab("clock", leaderName, "3600");
      await lab("clock", follower, "-3600");
      await scenario.waitForServices();
    }));

  test("if the leader dies while fencing a node, the next leader finishes the job", (t) =>
    runScenario(t, worker, clientNode, async (scenario) => {
      await lab("partition", worker);
      await waitFor("the worker is not Ready", async () => !(await snapshot()).nodes.every(isReady));
      await scenario.observeFor(10);
      await lab("kill", leaderName, "--power");
      await scenario.waitForServices();
    }));
});

async function lab(...args: string[]): Promise<void> {
  await must(launcher, ["lab", ...args]);
}

async function healAll(): Promise<void> {
  const hosts = await openLab();
  for (const { name, state } of hosts.status()) {
    await hosts.heal(name);
    await hosts.setClock(name, 0);
    if (state !== "running") await lab(state === "paused" ? "resume" : "start", name);
  }
}
