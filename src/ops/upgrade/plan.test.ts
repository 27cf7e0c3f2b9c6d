import assert from "node:assert/strict";
import { test } from "node:test";
import { factsOf, healthOf } from "./cluster.test-support.ts";
import { findPodRegression, podHealth, quorumRisk } from "./health.ts";
import { planUpgrade } from "./plan.ts";
import type { UpgradeInputs } from "./plan.ts";
import type { NodeFacts, Target } from "./steps.ts";

function inputsOf(nodes: NodeFacts[], changes: Partial<Target["manifest"]> = {}): UpgradeInputs {
  const manifest = {
    version: "1.1.0",
    formats: { min: 3, max: 5 },
    kubernetesVersion: "1.33.0",
    kubernetesMin: "1.32",
    apis: [],
    ...changes,
  };
  const target = { manifest, package: { file: "next.deb", sha256: "", unpackedBytes: 200 * 2 ** 20 } };
  const cluster = { health: healthOf("a", "b", "c"), kubernetesVersion: "v1.32.13+trivet.1.0.0" };
  return {
    version: manifest.version,
    nodes: nodes.map((facts) => ({ facts, target })),
    absent: [],
    removedApis: [],
    ...cluster,
  };
}

test("upgrades standbys, then voters, the leader and workers, and skips upgraded nodes", () => {
  const nodes = [
    factsOf("0", { role: "worker" }),
    factsOf("a"),
    factsOf("b", { version: "1.1.0" }),
    factsOf("c"),
    factsOf("d"),
  ];
  const { moves, ...findings } = planUpgrade(inputsOf(nodes));
  assert.deepEqual(
    moves.map(({ name }) => name),
    ["d", "c", "a", "0"],
  );
  assert.deepEqual(findings, { errors: [], risks: [], notes: [] });
});

test("an upgrade waits for a key rotation", () => {
  const risks = (isRotating: boolean) =>
    planUpgrade(inputsOf([factsOf("a", { keys: { generation: 2, isRotating } })])).risks;
  assert.match(risks(true).join(), /is rotating its keys/);
  assert.deepEqual(risks(false), []);
});

const incompatibleCases: [Partial<NodeFacts>, Partial<Target["manifest"]>, RegExp][] = [
  [{ version: "0.4.0" }, {}, /a runs Trivet 0.4.0, .* upgrade all nodes to 0.5.0 first/],
  [{}, { version: "0.4.0" }, /0.4.0 cannot run on the data of 1.0.0/],
  [{ isMigrated: true }, { version: "0.5.0" }, /0.5.0 cannot run on the data of 1.0.0: .* restore a backup/],
  [{}, { architecture: "arm64" }, /next.deb is for arm64, and a is an amd64 machine/],
  [{ glibc: "2.9" }, { glibcMin: "2.34" }, /needs glibc 2.34 or later, and a has 2.9/],
  [{ storedFormat: 6 }, {}, /up to format 5, and a has stored format 6/],
  [{ storedFormat: 2 }, {}, /an intermediate release/],
  [{ freeBytes: 300 * 2 ** 20 }, {}, /has 300 MiB free, and the upgrade needs 428 MiB/],
  [{}, { kind: "npm", nodeVersion: "28.0.0" }, /runs on Node 28.0.0, which is missing on a/],
  [
    {},
    { kubernetesVersion: "1.34.0", kubernetesMin: "1.33" },
    /is Kubernetes 1.34, .* intermediate release first/,
  ],
  [
    {},
    { kubernetesVersion: "1.30.0", kubernetesMin: "1.29" },
    /is Kubernetes 1.30, .* intermediate release first/,
  ],
  [{ role: "worker" }, {}, /control-plane nodes first/],
];
for (const [facts, manifest, expected] of incompatibleCases)
  test(`rejects the upgrade: ${expected.source}`, () => {
    assert.match(planUpgrade(inputsOf([factsOf("a", facts)], manifest)).errors.join(), expected);
  });

test("a release may skip Kubernetes minor versions if its manifest allows that", () => {
  const ahead = { kubernetesVersion: "1.36.3", kubernetesMin: "1.32" };
  assert.deepEqual(planUpgrade(inputsOf([factsOf("a")], ahead)).errors, []);
});

test("a node can be downgraded to the previous release before it has migrated, and to a patch release always", () => {
  assert.deepEqual(planUpgrade(inputsOf([factsOf("a")], { version: "0.5.0" })).errors, []);
  const patched = factsOf("a", { version: "1.1.1", isMigrated: true });
  assert.deepEqual(planUpgrade(inputsOf([patched])).errors, []);
});

test("a staged release needs no additional disk space", () => {
  assert.deepEqual(
    planUpgrade(inputsOf([factsOf("a", { freeBytes: 300 * 2 ** 20, staged: ["1.1.0"] })])).errors,
    [],
  );
});

test("without a package, each machine must have the release installed", () => {
  const inputs = inputsOf([factsOf("a", { installed: { version: "1.1.0" } }), factsOf("b")]);
  delete inputs.nodes[0]!.target.package;
  assert.match(planUpgrade(inputs).errors.join(), /^b has 1.0.0 installed: install 1.1.0 there too/);
});

test("a third release and a removed API in use are risks; a downgrade and an unused API are noted", () => {
  const inputs = inputsOf([factsOf("a", { version: "1.10.0" })]);
  inputs.removedApis = [
    { api: "v1/x", users: ["one"], requests: 2 },
    { api: "v1/y", users: [], requests: 0 },
  ];
  const { risks, notes } = planUpgrade(inputs);
  assert.match(
    risks.join("\n"),
    /^the cluster runs 1.0.0 and 1.10.0.*\n1.1.0 removes v1\/x, which is used by one; requests .*: 2$/,
  );
  assert.deepEqual(notes, ["1.1.0 removes v1/y, which no object uses", "this is a downgrade from 1.10.0"]);
});

test("a voter does not restart if the leader reports that it is needed", () => {
  const health = healthOf("a", "b", "c");
  health.members[0]!.mayFail = false;
  assert.match(quorumRisk(health, "a")!, /could not elect a leader/);
});

test("a voter restarts only if the other voters form a quorum, or if it is the only voter", () => {
  const [three, five] = [healthOf("a", "b", "c"), healthOf("a", "b", "c", "d", "e")];
  for (const { members } of [three, five]) members[1]!.online = false;
  assert.match(quorumRisk(three, "a")!, /without a, since b is offline/);
  assert.deepEqual(
    [
      quorumRisk(three, "b"),
      quorumRisk(three, "worker"),
      quorumRisk(five, "a"),
      quorumRisk(healthOf("a"), "a"),
    ],
    [undefined, undefined, undefined, undefined],
  );
  five.members[2]!.lagEntries = 5000;
  assert.match(quorumRisk(five, "a")!, /b is offline and c is catching up/);
});

test("pods that run to completion or crashed recently are not used to judge a release", () => {
  const lastState = { terminated: { exitCode: 1, finishedAt: new Date(0).toISOString() } };
  const status = {
    containerStatuses: [{ name: "", image: "", imageID: "", ready: true, restartCount: 1, lastState }],
  };
  const spec = { containers: [], restartPolicy: "Always" };
  assert.deepEqual(
    [60_000, 3_600_000].map(
      (nowMs) =>
        podHealth({ metadata: { name: "web", uid: "1", namespace: "default" }, spec, status }, nowMs)
          ?.crashedRecently,
    ),
    [true, false],
  );
  assert.equal(
    podHealth(
      {
        metadata: { name: "web", uid: "1", namespace: "default" },
        spec: { ...spec, restartPolicy: "Never" },
        status,
      },
      0,
    ),
    undefined,
  );
});

test("a sidecar's restart counts like that of any other container", () => {
  function podsWith(restartCount: number, lastState = {}) {
    const initContainerStatuses = [
      { name: "", image: "", imageID: "", ready: true, restartCount, lastState },
    ];
    const status = { conditions: [{ type: "Ready", status: "True" }], initContainerStatuses };
    const spec = { containers: [], restartPolicy: "Always", nodeName: "a" };
    return [podHealth({ metadata: { uid: "1", namespace: "shop", name: "web" }, spec, status }, 0)!];
  }
  assert.match(findPodRegression(podsWith(0), podsWith(1), "a") ?? "", /shop\/web was restarted/);
  const crashed = { terminated: { exitCode: 1, finishedAt: new Date(0).toISOString() } };
  assert.equal(findPodRegression(podsWith(1, crashed), podsWith(2, crashed), "a"), undefined);
});
