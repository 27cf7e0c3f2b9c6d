/**
 * Tests the rolling upgrade on fake nodes, and the upgrade lock. In the expected restarts, "b+" means that node b
 * started the new release, and "b-" that it started the old one.
 */
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { test } from "node:test";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { runWithClock, factsOf, healthOf, podOn, volumeIn } from "./cluster.test-support.ts";
import type { Health } from "./health.ts";
import { readUpgrade, UpgradeLock } from "./lock.ts";
import { rollOut } from "./rollout.ts";
import type { RolloutNode } from "./rollout.ts";
import { baselinePods, runTrial } from "./trial.ts";

const [oldVersion, newVersion] = ["1.0.0", "1.1.0"];
const timeoutMs = 5_000;

/** How the new release fails on node c. */
type Fault = "none" | "exits" | "hangs" | "restarts a container";

function clusterWith(
  fault: Fault,
  degrade: (health: Health, starts: string[]) => void = () => undefined,
  unreachable: string[] = [],
) {
  const clock = new SimulatedClock();
  const starts: string[] = [];
  const nodes = ["a", "b", "c"].map((name): RolloutNode => {
    const facts = factsOf(name);
    const links = new Map<string, string | undefined>();
    const has = (kind: Fault) => name === "c" && facts.version === newVersion && fault === kind;
    const node = {
      name,
      async restart() {
        facts.version = links.get("trial") ?? links.get("current") ?? "";
        starts.push(`${name}${facts.version === newVersion ? "+" : "-"}`);
      },
      exitReason: () => (has("exits") ? "a bug" : undefined),
      notReadyReason: async () => (has("hangs") ? "no response" : undefined),
      pods: async () => [{ ...podOn(name), restarts: Number(has("restarts a container")) }],
    };
    const releases = {
      setLink: async (link: string, tree: string | undefined) => void links.set(link, tree),
    };
    const releaseAt = (version: string) => ({ version, tree: version });
    return {
      facts: { ...facts },
      release: { version: newVersion },
      steps: {
        inspect: async () => ({ ...facts }),
        async move({ id, to }) {
          facts.previous = oldVersion;
          const transition = {
            from: releaseAt(facts.version),
            to: releaseAt(to === "previous" ? oldVersion : newVersion),
          };
          const failure = await runTrial({
            node,
            releases,
            clock,
            pods: [podOn(name)],
            timeoutMs,
            ...transition,
          });
          facts.lastMove = { id, ...(failure && { failure }) };
        },
        stage: () => assert.fail(),
        finish: () => assert.fail(),
        reboot: () => assert.fail(),
      },
    };
  });
  async function health(): Promise<Health> {
    const now = healthOf("a", "b", "c");
    degrade(now, starts);
    return now;
  }
  const step = async (_title: string, work: () => Promise<string>) => {
    await work();
  };
  const run = (confirmLock = async () => {}) =>
    runWithClock(
      clock,
      rollOut({
        nodes,
        unreachable,
        clock,
        health,
        step,
        confirmLock,
        timeoutMs,
        isForced: false,
        newId: randomUUID,
      }),
    );
  return { run, starts: () => starts.join(" ") };
}

for (const [fault, reason] of [
  ["exits", "the node exited: a bug"],
  ["hangs", "the node was not Ready in time: no response"],
  ["restarts a container", "a container of pod default/on-c was restarted"],
] as const)
  test(`a release that ${fault} also rolls back the nodes that were already upgraded`, async () => {
    const { run, starts } = clusterWith(fault);
    assert.equal((await run())?.message, `1.1.0 failed on c: ${reason}`);
    assert.equal(starts(), "b+ c+ c- b-");
  });

test("the next node waits for a rebuild that takes longer than the timeout", async () => {
  let percent = 0;
  const { run, starts } = clusterWith("none", (health, { length }) => {
    health.volumes = [
      length === 1 && percent < 100 ? volumeIn("Rebuilding", `${(percent += 5)}%`) : volumeIn("Healthy"),
    ];
  });
  assert.equal(await run(), undefined);
  assert.deepEqual([percent, starts()], [100, "b+ c+ a+"]);
});

test("a volume that loses a copy stops the upgrade, but one that had only one does not", async () => {
  const degradedAfter = (count: number) =>
    clusterWith(
      "none",
      (health, { length }) => (health.volumes = [volumeIn(length < count ? "Healthy" : "Degraded")]),
    );
  const { run, starts } = degradedAfter(1);
  await assert.rejects(run(), /not recovering: PVC shop\/data \(Degraded\)/);
  assert.equal(starts(), "b+");
  assert.equal(await degradedAfter(0).run(), undefined);
});

test("all nodes roll back if a pod on another node stays unready", async () => {
  const { run, starts } = clusterWith(
    "none",
    ({ pods }, startsSoFar) => (pods[1]!.isReady = startsSoFar.at(-1) !== "a+"),
  );
  assert.equal(
    (await run())?.message,
    "cluster health degraded with 1.1.0 on a: pod default/on-b is no longer Ready",
  );
  assert.equal(starts(), "b+ c+ a+ a- c- b-");
});

for (const [symptom, show] of Object.entries<(health: Health, isUp: boolean) => void>({
  "d is offline": ({ members }, online) => members.push({ name: "d", role: "spare", online, lagEntries: 0 }),
  "d is no longer Ready": ({ nodes }, isReady) => nodes.push({ name: "d", isReady, version: oldVersion }),
  "pod default/on-d is no longer Ready": ({ pods }, isReady) => pods.push({ ...podOn("d"), isReady }),
}))
  test(`"${symptom}" causes a rollback only if d was reachable before the upgrade`, async () => {
    const runWithout = (...unreachable: string[]) =>
      clusterWith("none", (health, { length }) => show(health, length === 0), unreachable).run();
    assert.equal(await runWithout("d"), undefined);
    assert.equal((await runWithout("e"))?.message, `cluster health degraded with 1.1.0 on b: ${symptom}`);
  });

test("no node restarts in either direction while a voter is offline, and the upgrade resumes afterwards", async () => {
  let isBack = false;
  const { run, starts } = clusterWith(
    "none",
    ({ members }, startsSoFar) => (members[2]!.online = isBack || startsSoFar.length === 0),
  );
  await assert.rejects(run(), /c is offline, and the rollback failed: the datastore would lose its quorum/);
  assert.equal(starts(), "b+");
  isBack = true;
  assert.equal(await run(), undefined);
  assert.equal(starts(), "b+ c+ a+");
});

test("a command that has lost the lock restarts no node", async () => {
  const { run, starts } = clusterWith("none");
  await assert.rejects(
    run(() => Promise.reject(new Error("taken over"))),
    /taken over/,
  );
  assert.equal(starts(), "");
});

test("the lock cannot be acquired until it expires, and it records an unfinished upgrade", async () => {
  const [clock, frozen] = [new SimulatedClock(), new SimulatedClock()];
  const client = new TestApi().client;
  const first = { version: newVersion, node: "a", isCluster: true };
  const dead = new UpgradeLock(client, frozen, first);
  const singleNode = new UpgradeLock(client, clock, { ...first, node: "b", isCluster: false });
  const last = new UpgradeLock(client, clock, { ...first, node: "c" });
  assert.equal(await dead.acquire(), undefined);
  assert.deepEqual(await runWithClock(clock, singleNode.acquire()), first);
  await assert.rejects(dead.confirm(), /taken over the upgrade/);
  await assert.rejects(runWithClock(clock, last.acquire()), /another upgrade is running, started on b/);
  await singleNode.release("settled");
  assert.deepEqual(await readUpgrade(client, clock.nowMs()), { ...first, isRunning: false });
  await last.acquire();
  await last.release("settled");
  assert.equal(await readUpgrade(client, clock.nowMs()), undefined);
});

test("a failed pod listing is retried, and counts as no pods only with --force", async () => {
  const clock = new SimulatedClock();
  const baseline = (failures: number, isForced: boolean) =>
    runWithClock(
      clock,
      baselinePods(clock, { id: "a", to: { version: newVersion }, timeoutMs, isForced }, async () => {
        if (failures-- > 0) throw new Error("no leader");
        return [podOn("a")];
      }),
    );
  assert.deepEqual(await baseline(2, false), [podOn("a")]);
  await assert.rejects(baseline(Infinity, false), /failed to list the node's pods: no leader/);
  assert.deepEqual(await baseline(Infinity, true), []);
});
