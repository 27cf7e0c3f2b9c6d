/** Runs the storage version migrator against the real API server, and checks the stored bytes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import * as fc from "#lib/testing/fast-check.test-support.ts";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import { storageMigrationController } from "#control-plane/controllers/storage-migration.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { customResourceDefinitions, deployments, storageVersionMigrations } from "#kube/kinds/resources.ts";
import type { CustomResourceDefinition, StorageVersionMigration } from "#kube/kinds/resources.ts";
import { timestamp } from "#kube/kinds/time.ts";
import { systemClock, systemRandom } from "#lib/async/system-clock.ts";
import { StatusError } from "#lib/base/errors.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { discover } from "./discovery.ts";
import { Executor } from "./executor.ts";
import { SharedView } from "./shared-view.ts";

const crdName = "widgets.example.com";
const widgets = { group: "example.com", version: "v1", plural: "widgets" };
const prefix = "/registry/example.com/widgets/";
const schema = { openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true } };
const versions = (storage: string, names = ["v1", "v2"]) =>
  names.map((name) => ({ name, served: true, storage: name === storage, schema }));
const completed = "Running False: Migration completed";

/** Runs one plan at a time, so that a test decides what happens between two requests. */
class Cluster {
  readonly api = new TestApi();
  readonly client = this.api.client;
  /** Runs before each patch of the controller. It can change the cluster, or throw the API's answer. */
  beforePatch: (name: string) => unknown = () => {};
  nowMs = Date.now();
  #controller = storageMigrationController();
  readonly #view = new SharedView({
    client: this.client,
    clock: systemClock,
    random: systemRandom,
    logger: silentLogger,
  });
  #discovered: ReturnType<typeof discover> | undefined;
  readonly #executor = new Executor({
    client: this.client,
    view: this.#view,
    clock: systemClock,
    logger: silentLogger,
    fenceTerm: this.api.backend.term,
    discover: () => (this.#discovered ??= discover(this.client)),
  });

  /** With `count`, stores that many widgets as v1, and then makes v2 the storage version. */
  static async start(t: TestContext, count?: number): Promise<Cluster> {
    const cluster = new Cluster();
    t.after(() => cluster.#view.stop());
    cluster.#view.ensure(storageVersionMigrations);
    await cluster.#view.whenSynced([storageVersionMigrations]);
    if (count !== undefined) await cluster.addWidgets(count);
    return cluster;
  }

  async addWidgets(count: number): Promise<void> {
    const names = { plural: "widgets", kind: "Widget" };
    const spec = { group: widgets.group, scope: "Namespaced", names, versions: versions("v1") };
    await this.client.create<KubeObject>(customResourceDefinitions, { metadata: { name: crdName }, spec });
    await until(() => this.client.list(widgets).then(Boolean, () => false), "the CRD");
    for (let index = 0; index < count; index++) await this.createWidget(`w${index}`);
    const discovery = async () => JSON.stringify(await this.client.getPath("/apis/example.com/v1"));
    const before = await discovery();
    await this.storeAs("v2");
    await until(async () => (await discovery()) !== before, "the new storage version hash");
    this.#discovered = undefined;
  }

  createWidget(name: string): Promise<KubeObject> {
    const metadata = { name, namespace: "default" };
    return this.client.create<KubeObject>(widgets, {
      apiVersion: "example.com/v1",
      kind: "Widget",
      metadata,
      size: 1,
    });
  }

  storeAs(version: string, names?: string[]): Promise<unknown> {
    const patch = { spec: { versions: versions(version, names) } };
    return this.client.patch(customResourceDefinitions, undefined, crdName, "merge", patch);
  }

  async migrate(name: string, resource = "widgets", group = "example.com", status = {}): Promise<void> {
    const metadata = { name, uid: crypto.randomUUID(), creationTimestamp: timestamp(this.nowMs) };
    this.api.put("storageversionmigrations", { metadata, spec: { resource: { group, resource } }, status });
    await this.#synced();
  }

  async remove(name: string): Promise<void> {
    await this.client.delete(storageVersionMigrations, undefined, name);
    await this.#synced();
  }

  changeLeader(): void {
    this.#controller = storageMigrationController();
  }

  /** Runs plans. A plan that fails with an API error would be retried. */
  async run(plans: number, key = crdName): Promise<void> {
    for (let count = 0; count < plans; count++) {
      await this.#synced();
      await this.#runPlan(key).catch((error: unknown) =>
        assert.ok(error instanceof StatusError, error as Error),
      );
    }
  }

  async #runPlan(key: string): Promise<void> {
    const plan = this.#controller.plan(this.#view, key, this.nowMs, 0);
    for (let step = plan.next(); !step.done;) {
      const action = step.value;
      const execute = async (): Promise<unknown> => {
        if (action.type === "patch") await this.beforePatch(action.name);
        return this.#executor.execute(action, this.#controller, () => {});
      };
      step = await execute().then(
        (result) => plan.next(result),
        (error: unknown) => plan.throw(error),
      );
    }
  }

  async #synced(): Promise<void> {
    const { items } = await this.client.list(storageVersionMigrations);
    const state = (list: KubeObject[]) => list.map(({ metadata }) => metadata.resourceVersion).join();
    const cached = () =>
      this.#view.list(storageVersionMigrations).sort((a, b) => (a.metadata.name < b.metadata.name ? -1 : 1));
    while (state(cached()) !== state(items)) await new Promise(setImmediate);
  }

  status(name: string): NonNullable<StorageVersionMigration["status"]> {
    return (this.api.get("storageversionmigrations", name) as StorageVersionMigration).status ?? {};
  }

  conditions(name: string): string[] {
    return (this.status(name).conditions ?? []).map(
      ({ type, status, message }) => `${type} ${status}: ${message}`,
    );
  }

  crd(): { storedVersions: string; condition: string } {
    const { status } = this.api.get("customresourcedefinitions", crdName) as CustomResourceDefinition;
    const found = status?.conditions?.find(({ type }) => type === "StorageMigrating");
    return {
      storedVersions: String(status?.storedVersions),
      condition: `${found?.status} ${found?.reason}: ${found?.message}`,
    };
  }

  /** Returns the version in each widget's stored bytes. */
  async stored(): Promise<string[]> {
    const { kvs } = await this.api.backend.range({ key: prefix, end: `${prefix.slice(0, -1)}0` });
    return kvs.map(
      ({ value }) => /"apiVersion":"example.com\/(\w+)"/.exec(Buffer.from(value).toString())![1]!,
    );
  }
}

test("a migration stores all objects in the storage version, unchanged, and trims storedVersions", async (t) => {
  const cluster = await Cluster.start(t, 3);
  const list = async () => (await cluster.client.list(widgets)).items;
  const content = (items: KubeObject[]) =>
    items.map((each) => ({ ...each, metadata: { ...each.metadata, resourceVersion: "" } }));
  const before = await list();
  assert.deepEqual(await cluster.stored(), ["v1", "v1", "v1"]);
  await assert.rejects(cluster.storeAs("v2", ["v2"]), /must remain in spec.versions/);
  const marks = new Set<string>();
  cluster.beforePatch = () => marks.add(cluster.crd().condition);
  await cluster.migrate("a");
  await cluster.run(1);
  assert.deepEqual([...marks], ["True MigrationRunning: Migration a is running"]);
  assert.deepEqual(cluster.conditions("a"), [
    "Running True: The migration is running, 3 objects verified migrated",
    "Succeeded True: Migration completed",
  ]);
  await cluster.run(1);
  assert.equal(cluster.conditions("a")[0], completed);
  assert.deepEqual(cluster.crd(), {
    storedVersions: "v2",
    condition:
      "False MigrationSucceeded: The migration has succeeded and the stored versions have been updated",
  });
  assert.deepEqual(await cluster.stored(), ["v2", "v2", "v2"]);
  const after = await list();
  assert.deepEqual(content(after), content(before));

  await cluster.migrate("again");
  await cluster.run(2);
  assert.deepEqual(cluster.conditions("again"), [completed, "Succeeded True: Migration completed"]);
  assert.deepEqual(await list(), after);
  await cluster.storeAs("v2", ["v2"]);
});

test("a concurrent update is kept, and a deleted object stays deleted", async (t) => {
  const cluster = await Cluster.start(t, 3);
  cluster.beforePatch = async (name) => {
    if (name !== "w0") return;
    await cluster.client.patch(widgets, "default", "w1", "merge", { size: 2 });
    await cluster.client.delete(widgets, "default", "w2");
  };
  await cluster.migrate("a");
  await cluster.run(1);
  assert.deepEqual(
    (await cluster.client.list(widgets)).items.map((each) => each["size"]),
    [1, 2],
  );
  assert.deepEqual([await cluster.stored(), cluster.crd().storedVersions], [["v2", "v2"], "v2"]);
});

test("a transient error, a conflict or an unserved version is reported, and the object is tried again", async (t) => {
  const cluster = await Cluster.start(t, 3);
  await cluster.migrate("a");
  for (const reason of ["ServiceUnavailable", "Conflict", "NotFound"] as const) {
    cluster.beforePatch = (name) => name === "w1" && Promise.reject(new StatusError(reason, reason));
    await cluster.run(1);
    assert.deepEqual(cluster.conditions("a"), [
      `Running True: The migration is running, 2/3 objects not yet migrated; transient error: ${reason}`,
    ]);
  }
  cluster.beforePatch = () => {};
  await cluster.run(1);
  assert.deepEqual([await cluster.stored(), cluster.crd().storedVersions], [["v2", "v2", "v2"], "v2"]);
});

test("nothing is trimmed if the CRD changes during the migration, even under a new leader", async (t) => {
  const cluster = await Cluster.start(t, 3);
  cluster.beforePatch = (name) => name === "w1" && cluster.storeAs("v2", ["v1", "v2", "v3"]);
  await cluster.migrate("a");
  await cluster.run(1);
  cluster.changeLeader();
  await cluster.run(2);
  assert.deepEqual(cluster.conditions("a"), [completed, "Succeeded True: Migration completed"]);
  assert.equal(cluster.crd().storedVersions, "v1,v2");
  assert.match(cluster.crd().condition, /^False MigrationSucceeded: .* due to a generation mismatch$/);
});

test("migrations of one resource take turns, and one that is deleted or finished by hand trims nothing", async (t) => {
  const cluster = await Cluster.start(t, 1);
  cluster.beforePatch = () => Promise.reject(new StatusError("ServiceUnavailable", "busy"));
  await cluster.migrate("b");
  await cluster.migrate("a");
  await cluster.migrate("c", "secrets", "");
  await cluster.run(2);
  await cluster.run(2, "secrets");
  assert.match(cluster.conditions("a").join(), /^Running True/);
  assert.deepEqual([cluster.status("b"), cluster.conditions("c")[0]], [{}, completed]);

  const setCondition = (name: string, type: string) => {
    const conditions = [
      { type, status: "True", reason: "Test", message: "by hand", lastTransitionTime: timestamp(0) },
    ];
    return cluster.client.patch(
      storageVersionMigrations,
      undefined,
      name,
      "merge",
      { status: { conditions } },
      { subresource: "status" },
    );
  };
  await setCondition("a", "Foreign");
  await cluster.run(1);
  assert.match(cluster.conditions("a").join(), /^Foreign True: by hand,Running True/);
  await cluster.remove("a");
  await cluster.run(1);
  assert.equal(cluster.crd().condition, "True MigrationRunning: Migration b is running");
  await setCondition("b", "Succeeded");
  await cluster.run(1);
  assert.deepEqual(cluster.crd(), {
    storedVersions: "v1,v2",
    condition: "False MigrationStopped: The migration was stopped before it finished",
  });
});

test("a target is found by its exact group and plural, even if its CRD is created later", async (t) => {
  const cluster = await Cluster.start(t);
  const unknown = ["secret", "deployments"];
  for (const name of unknown) await cluster.migrate(name, name, "");
  await cluster.migrate("late");
  await cluster.run(1);
  await cluster.addWidgets(1);
  cluster.nowMs += 60_000;
  for (const key of [...unknown, crdName]) await cluster.run(2, key);
  for (const name of unknown) assert.match(cluster.conditions(name)[1]!, /^Failed True: resource does not/);
  assert.equal(cluster.crd().storedVersions, "v2");
});

test("a plan reads one page, and a new leader keeps the checkpoint", async (t) => {
  const cluster = await Cluster.start(t, 403);
  await cluster.migrate("a");
  await cluster.run(2);
  const { resourceVersion } = cluster.status("a");
  assert.deepEqual(cluster.conditions("a"), [
    "Running True: The migration is running, 3/403 objects not yet migrated",
  ]);
  cluster.changeLeader();
  await cluster.run(4);
  assert.deepEqual(
    [cluster.conditions("a")[0], cluster.status("a").resourceVersion],
    [completed, resourceVersion],
  );
  assert.deepEqual([new Set(await cluster.stored()), cluster.crd().storedVersions], [new Set(["v2"]), "v2"]);
});

test("a checkpoint from another history skips no object", async (t) => {
  for (const resourceVersion of ["1", "999999999"]) {
    const cluster = await Cluster.start(t, 2);
    await cluster.migrate("a", "widgets", "example.com", { resourceVersion });
    await cluster.run(2);
    assert.deepEqual([cluster.conditions("a")[0], await cluster.stored()], [completed, ["v2", "v2"]]);
  }
});

test("migrating a workload does not change it", async (t) => {
  const cluster = await Cluster.start(t);
  const labels = { app: "a" };
  const template = { metadata: { labels }, spec: { containers: [{ name: "c", image: "i" }] } };
  const created = await cluster.client.create<KubeObject>(deployments, {
    metadata: { name: "a", namespace: "default" },
    spec: { selector: { matchLabels: labels }, template },
  });
  await cluster.migrate("a", "deployments", "apps");
  await cluster.run(1, "deployments.apps");
  assert.match(cluster.conditions("a").join(), /1 objects verified/);
  assert.deepEqual(await cluster.client.get(deployments, "default", "a"), created);
});

test("a write in the old version that was delayed until after a migration is not stored", async (t) => {
  const cluster = await Cluster.start(t, 0);
  await cluster.storeAs("v1");
  await until(async () => {
    await cluster.createWidget("probe");
    const [version] = await cluster.stored();
    await cluster.client.delete(widgets, "default", "probe");
    return version === "v1";
  }, "the storage version");
  const { backend } = cluster.api;
  const transact = backend.transact.bind(backend);
  const [encoded, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  backend.transact = async (transaction) => {
    if (transaction.compare[0]?.key !== `${prefix}default/late`) return transact(transaction);
    encoded.resolve();
    await released.promise;
    return transact(transaction);
  };
  const late = cluster.createWidget("late");
  await encoded.promise;
  await cluster.storeAs("v2");
  await cluster.migrate("a");
  await cluster.run(2);
  released.resolve();
  await assert.rejects(late, /the storage version of widgets.example.com is changing/);
  assert.deepEqual([await cluster.stored(), cluster.crd().storedVersions], [[], "v2"]);
});

test("storedVersions always has the version of every stored object", async (t) => {
  const events = fc.array(
    fc.constantFrom("v1", "v2", "create", "busy", "refuse", "leader", "delete", "none"),
    { maxLength: 12 },
  );
  const property = fc.property(events, async (planned) => {
    const cluster = await Cluster.start(t, 2);
    const pending = [...planned];
    const check = async (): Promise<void> => {
      const { storedVersions } = cluster.crd();
      for (const version of await cluster.stored()) assert.ok(storedVersions.includes(version));
    };
    let round = 0;
    cluster.beforePatch = async () => {
      const event = pending.shift();
      if (event === "v1" || event === "v2") await cluster.storeAs(event);
      if (event === "create") await cluster.createWidget(`a${pending.length}`);
      if (event === "delete") await cluster.remove(`m${round}`);
      if (event === "leader") cluster.changeLeader();
      if (event === "busy" || event === "leader") throw new StatusError("ServiceUnavailable", "busy");
      if (event === "refuse") throw new StatusError("Forbidden", "no");
    };
    for (; round < 3; round++) {
      await cluster.migrate(`m${round}`);
      for (let plan = 0; plan < 3; plan++) await cluster.run(1).then(check);
    }
  });
  await fc.assert(property, { numRuns: 20 });
});
