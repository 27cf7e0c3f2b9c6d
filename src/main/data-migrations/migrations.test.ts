import assert from "node:assert/strict";
import { existsSync, mkdirSync, rmSync } from "node:fs";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import { identityOf } from "#cluster/membership/join.ts";
import { defaultPorts } from "#cluster/state/defaults.ts";
import { readIdentity, writeIdentity } from "#cluster/state/identity.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { nodePaths } from "#cluster/state/paths.ts";
import { writeStored } from "#cluster/state/stored-json.ts";
import type { MemberRecord } from "#datastore/replica/types.ts";
import { mayRollBackAnnotation } from "#kube/contracts/rollback.ts";
import { Lifecycle } from "#lib/async/lifecycle.ts";
import { kubernetesVersion } from "#lib/base/version.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { clusterMigrations } from "./cluster.ts";
import type { ClusterMigrationContext } from "./cluster.ts";
import { findNodeBlocker, findServerBlocker, finishMigrations } from "./finish.ts";
import { migrateCluster } from "./migrate-cluster.ts";
import { openNodeMigrations } from "./migrate-node.ts";
import { nodeMigrations } from "./node.ts";

const previousVersion = "v1.37.0+trivet.0.5.0";
const newIdentity = identityOf(
  { dataDir: "", name: "n1", address: "192.0.2.1", failureDomain: "", ports: defaultPorts },
  {
    clusterCidr: "10.42.0.0/16",
    serviceCidr: "10.43.0.0/16",
    clusterDomain: "cluster.local",
    nodePortRange: "30000-32767",
  },
);

function dataDirOf(t: TestContext, changes: Partial<NodeIdentity> = {}): string {
  const dataDir = temporaryDirectory(t);
  writeIdentity(dataDir, { ...newIdentity, ...changes });
  return dataDir;
}

test("only a new node without kept volumes starts at the last number", (t) => {
  const [fresh, old, withVolumes] = [dataDirOf(t), dataDirOf(t, { state: "ready" }), dataDirOf(t)];
  mkdirSync(nodePaths(withVolumes).storage);
  const recorded = [fresh, old, withVolumes].map((dataDir) => {
    openNodeMigrations(dataDir, silentLogger);
    return readIdentity(dataDir)?.migrations;
  });
  assert.deepEqual(recorded, [nodeMigrations.length, undefined, undefined]);
});

test("a new cluster starts at the last number, and the data of a newer release is refused", async (t) => {
  const { backend, client } = new TestApi();
  const context = { identity: newIdentity, replica: { backend }, backend, client, logger: silentLogger };
  const start = () => migrateCluster(context as unknown as ClusterMigrationContext);
  assert.ok((await start()).isFinished);

  const refusal = { kind: "unsupported", message: /^a newer release of Trivet has migrated/ };
  await writeStored(backend, "/trivet/migrations", clusterMigrations.length + 1);
  await assert.rejects(start(), refusal);
  const dataDir = dataDirOf(t, { migrations: nodeMigrations.length + 1 });
  assert.throws(() => openNodeMigrations(dataDir, silentLogger), refusal);
});

test("the cluster waits for each node that runs an earlier release or can return to one", async () => {
  const api = new TestApi();
  const members = [
    { name: "n1", witness: false },
    { name: "n2", witness: false },
    { name: "n3", witness: true },
  ] as MemberRecord[];
  const blocker = () => findNodeBlocker("n1", api.client, { members: async () => members });
  const putNode = (name: string, kubeletVersion: string, annotations = {}) =>
    api.put("nodes", { metadata: { name, annotations }, status: { nodeInfo: { kubeletVersion } } });

  assert.equal(await blocker(), "node n2 has not reported its release");
  putNode("n2", kubernetesVersion);
  putNode("upstream", "v1.30.0");
  putNode("worker", previousVersion);
  assert.equal(await blocker(), "node worker runs 0.5.0");
  putNode("worker", kubernetesVersion, { [mayRollBackAnnotation]: "true" });
  assert.equal(await blocker(), "node worker can still roll back its upgrade");
  putNode("worker", "v1.99.0+trivet.99.0.0");
  assert.equal(await blocker(), undefined);
});

test("a worker waits for its API server's release", async () => {
  const blocker = (gitVersion: string) => findServerBlocker({ getPath: async () => ({ gitVersion }) });
  assert.equal(await blocker(previousVersion), "the API server runs 0.5.0");
  assert.equal(await blocker(kubernetesVersion), undefined);
});

test("migrations finish without a restart, once neither the node nor the cluster can roll back", async (t) => {
  const dataDir = dataDirOf(t);
  const { previousRelease } = nodePaths(dataDir);
  mkdirSync(previousRelease, { recursive: true });
  const lifecycle = new Lifecycle(silentLogger);
  t.after(() => lifecycle.close());
  const steps: unknown[] = [];
  const info = (_: string, fields?: Record<string, unknown>) => void steps.push(fields?.["reason"]);
  const list = { finish: async () => void steps.push(`finished, with link: ${existsSync(previousRelease)}`) };
  const blockers = ["an old node"];
  finishMigrations({ dataDir, lifecycle, logger: { ...silentLogger, info } }, [list], async () =>
    blockers.pop(),
  );
  await until(() => steps.length === 1, "the first check");
  rmSync(previousRelease, { recursive: true });
  await until(() => steps.length === 3, "the last pass");
  assert.deepEqual(steps, [
    "this node can still roll back its upgrade",
    "an old node",
    "finished, with link: false",
  ]);
});
