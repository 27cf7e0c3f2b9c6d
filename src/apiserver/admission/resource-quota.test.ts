import assert from "node:assert/strict";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { setImmediate } from "node:timers/promises";
import { ownedBy } from "#kube/kinds/resource/claim-consumers.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { jsonClient, testServer } from "#apiserver/server/server.test-support.ts";

const path = "/api/v1/namespaces/default";

/** Starts a server without a quota controller. `count` writes the initial quota status in its place. */
async function start(
  t: TestContext,
  resource: string,
  limits: Record<string, string>,
  hasControllers = false,
) {
  const clock = new SimulatedClock();
  const api = testServer({ clock, bootstrap: false, hasControllers });
  t.after(() => api.close());
  const send = jsonClient(api);
  await send("POST", "/api/v1/namespaces", { metadata: { name: "default" } });
  for (const [name, limit] of Object.entries(limits))
    await send("POST", `${path}/resourcequotas`, {
      metadata: { name },
      spec: { hard: { [resource]: limit } },
    });
  const quota = async (name: string) => (await send("GET", `${path}/resourcequotas/${name}`)).body;
  return {
    api,
    clock,
    send,
    quota,
    used: async (name: string) => (await quota(name)).status.used[resource] as string,
    create: (name: string) => send("POST", `${path}/configmaps`, { metadata: { name } }),
    count: async () => {
      for (const [name, limit] of Object.entries(limits))
        await send("PATCH", `${path}/resourcequotas/${name}/status`, {
          status: { hard: { [resource]: limit }, used: { [resource]: "0" } },
        });
    },
  };
}

test("quota usage is stored atomically with the object", async (t) => {
  const { count, create, quota, used } = await start(t, "configmaps", { a: "90", b: "60" });
  await count();
  const { body } = await create("first");
  assert.equal((await quota("a")).metadata.resourceVersion, body.metadata.resourceVersion);
  assert.equal((await create("first")).status, 409);
  const responses = await Promise.all(Array.from({ length: 80 }, (_, index) => create(`c${index}`)));
  const countWithStatus = (status: number) => responses.filter((each) => each.status === status).length;
  assert.deepEqual(
    [countWithStatus(201), countWithStatus(403), await used("a"), await used("b")],
    [59, 21, "60", "60"],
  );
});

test("concurrent identical updates are charged once", async (t) => {
  const { count, send, used } = await start(t, "services.nodeports", { a: "1" });
  await count();
  await send("POST", `${path}/services`, { metadata: { name: "s" }, spec: { ports: [{ port: 80 }] } });
  const responses = await Promise.all(
    [1, 2, 3].map(() => send("PATCH", `${path}/services/s`, { spec: { type: "NodePort" } })),
  );
  assert.deepEqual([responses.map((each) => each.status), await used("a")], [[200, 200, 200], "1"]);
});

test("a write right after a quota's creation waits for its initial status, up to a timeout", async (t) => {
  const counted = await start(t, "configmaps", { a: "0" }, true);
  const rejected = counted.create("c");
  await setImmediate();
  await counted.clock.runUntil(20_000, () => 0);
  await setImmediate();
  await counted.count();
  assert.equal((await rejected).status, 403);

  const uncounted = await start(t, "configmaps", { a: "0" });
  const accepted = uncounted.create("c");
  await setImmediate();
  await uncounted.clock.runUntil(3001, () => 0);
  assert.equal((await accepted).status, 201);
});

test("a watch reports every quota that one write changes, in replayed and live events", async (t) => {
  const { api, count, create, quota } = await start(t, "configmaps", { a: "9", b: "9" });
  await count();
  const query = `watch=1&resourceVersion=${(await quota("b")).metadata.resourceVersion}`;
  await create("past");
  const user = { name: "admin", groups: ["system:masters"] };
  const request = { method: "GET", headers: {}, body: new Uint8Array(), signal: t.signal, user };
  const { body } = await api.handler({ ...request, path: `${path}/resourcequotas`, query });
  await create("present");
  await api.close();
  const events = await text(body as AsyncIterable<Uint8Array>);
  assert.deepEqual(events.match(/(?<="name":")\w/g), ["a", "b", "a", "b"]);
});

test("a quota does not limit Events or reviews, which the controller never counts", async (t) => {
  const { send } = await start(t, "configmaps", { a: "1" });
  const names = ["events", "events.events.k8s.io", "localsubjectaccessreviews.authorization.k8s.io"];
  const hard = Object.fromEntries(names.map((name) => [`count/${name}`, "0"]));
  await send("PATCH", `${path}/resourcequotas/a/status`, { status: { hard } });
  const responses = [
    await send("POST", `${path}/events`, {
      metadata: { name: "e" },
      involvedObject: { namespace: "default" },
    }),
    await send("POST", "/apis/authorization.k8s.io/v1/namespaces/default/localsubjectaccessreviews", {
      spec: { user: "u", resourceAttributes: { namespace: "default" } },
    }),
  ];
  assert.deepEqual(
    responses.map(({ status }) => status),
    [201, 201],
  );
});

test("a second extended resource claim of a pod is charged, whatever its name", async (t) => {
  const resource = "requests.deviceclass.resource.kubernetes.io/gpu";
  const { count, send, used } = await start(t, resource, { a: "1" });
  await count();
  await send("POST", `${path}/serviceaccounts`, { metadata: { name: "default" } });
  const limits = { "deviceclass.resource.kubernetes.io/gpu": "1" };
  const { body: pod } = await send("POST", `${path}/pods`, {
    metadata: { name: "p" },
    spec: { containers: [{ name: "c", image: "i", resources: { limits } }] },
  });
  const annotations = { "resource.kubernetes.io/extended-resource-claim": "true" };
  const create = (name: string) =>
    send("POST", "/apis/resource.k8s.io/v1/namespaces/default/resourceclaims", {
      metadata: { name, annotations, ownerReferences: ownedBy(pod) },
      spec: { devices: { requests: [{ name: "r", exactly: { deviceClassName: "gpu" } }] } },
    });
  assert.deepEqual(
    [(await create("b")).status, (await create("a")).status, await used("a")],
    [201, 403, "1"],
  );
});
