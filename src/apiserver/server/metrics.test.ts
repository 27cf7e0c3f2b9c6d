import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import type { HttpRequest, HttpUser } from "#lib/base/http.ts";
import { until } from "#lib/testing/until.test-support.ts";
import type { ApiServer } from "./server.ts";
import { jsonClient, testServer, untilServed } from "./server.test-support.ts";

let api: ApiServer;

before(async () => {
  api = testServer({ extraMetrics: async () => "etcd_server_has_leader 1\n" });
  await api.ready();
});

after(() => api.close());

test("/metrics includes the API server's metrics and the injected ones", async () => {
  const { status, text } = await get({ name: "admin", groups: ["system:masters"] });
  assert.equal(status, 200);
  assert.match(
    text,
    /^apiserver_request_total\{code="201",component="apiserver",dry_run="",group="",resource="namespaces",scope="resource",subresource="",verb="POST",version="v1"\} [1-9]/m,
  );
  assert.match(
    text,
    /^apiserver_request_duration_seconds_bucket\{component="apiserver",.*resource="namespaces",.*,le="\+Inf"\} [1-9]/m,
  );
  assert.match(text, /^apiserver_request_total\{code="500",.*resource="namespaces".*\} 0$/m);
  for (const name of ["adds_total", "queue_duration_seconds_count"])
    assert.match(text, new RegExp(`^workqueue_${name}\\{name="crd-controller"\\} [1-9]`, "m"));
  assert.match(text, /^apiserver_current_inflight_requests\{request_kind="readOnly"\} 1\n/m);
  assert.match(text, /^apiserver_storage_objects\{resource="namespaces"\} 4\n/m);
  assert.match(
    text,
    /^apiserver_admission_step_admission_duration_seconds_count\{operation="CREATE",.*"admit"\} [1-9]/m,
  );
  assert.match(text, /^kubernetes_build_info\{.*git_version="v1\.37/m);
  for (const name of ["cpu_seconds_total", "max_fds", "open_fds", "start_time_seconds"])
    assert.ok(Number(new RegExp(`^process_${name} (\\S+)$`, "m").exec(text)?.[1]) > 0, name);
  assert.match(
    text,
    /^# TYPE apiserver_watch_cache_revision gauge\napiserver_watch_cache_revision [1-9]\d*\n/m,
  );
  assert.match(text, /^process_resident_memory_bytes [1-9]\d+\n/m);
  assert.match(text, /\netcd_server_has_leader 1\n$/);
});

test("open watches and their events are counted", async () => {
  const abort = new AbortController();
  /** Opens a watch and reads the events of the four initial namespaces. */
  const watch = async (): Promise<AsyncIterator<Uint8Array>> => {
    const { body } = await api.handler({
      ...request("/api/v1/namespaces", "watch=1&resourceVersion=0"),
      signal: abort.signal,
    });
    const reading = (body as AsyncIterable<Uint8Array>)[Symbol.asyncIterator]();
    let seen = "";
    while (seen.split('"type":"ADDED"').length <= 4)
      seen += Buffer.from((await reading.next()).value as Uint8Array).toString();
    return reading;
  };
  await (await watch()).return?.();
  const second = await watch();
  const labels =
    'component="apiserver",group="",resource="namespaces",scope="cluster",subresource="",verb="WATCH",version="v1"';
  const { text } = await get({ name: "admin", groups: ["system:masters"] });
  assert.ok(text.includes(`apiserver_longrunning_requests{${labels}} 1\n`));
  assert.match(text, /^apiserver_watch_events_total\{group="",kind="Namespace",version="v1"\} 8\n/m);
  abort.abort();
  while ((await second.next()).done !== true);
  assert.ok(!(await get({ name: "admin", groups: ["system:masters"] })).text.includes("longrunning"));
});

test("only requests for resources count towards the latency objective", async (t) => {
  const handler = async () => ({ status: 200, headers: {}, body: Buffer.alloc(0) });
  t.after(api.addRoute({ path: "/long-poll", methods: ["POST"], access: "anyone", handler }));
  await api.handler({ ...request("/long-poll", ""), method: "POST" });
  const { text } = await get({ name: "admin", groups: ["system:masters"] });
  assert.match(text, /^apiserver_request_duration_seconds_count\{.*scope="",.*verb="POST"/m);
  assert.match(text, /^apiserver_request_sli_duration_seconds_count\{.*scope="resource"/m);
  assert.doesNotMatch(text, /^apiserver_request_sli_duration_seconds_count\{.*scope=""/m);
});

test("a request that times out is counted as terminated", async () => {
  const late = await api.handler(request("/api/v1/namespaces", "resourceVersion=999999&timeout=1ms"));
  assert.equal(late.status, 504);
  const { text } = await get({ name: "admin", groups: ["system:masters"] });
  assert.match(text, /^apiserver_request_terminations_total\{code="504",.*verb="LIST".*\} 1$/m);
});

test("unknown paths do not appear in metric labels", async () => {
  await api.handler(request("/apis/made.up/v1/things", ""));
  const { text } = await get({ name: "admin", groups: ["system:masters"] });
  assert.ok(!text.includes("made.up"));
});

test("the series of a CRD continue across its updates and are dropped with it", async () => {
  const send = jsonClient(api);
  const group = "metered.example.com";
  const crds = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
  const widgets = `/apis/${group}/v1/widgets`;
  const versions = (properties: object) => [
    { name: "v1", served: true, storage: true, schema: { openAPIV3Schema: { type: "object", properties } } },
  ];
  const watchOneEvent = async (): Promise<void> => {
    const { body } = await api.handler(request(widgets, "watch=1"));
    const events = (body as AsyncIterable<Uint8Array>)[Symbol.asyncIterator]();
    await events.next();
    await events.return?.();
  };
  const series = async (prefix: string): Promise<string[]> => {
    const { text } = await get({ name: "admin", groups: ["system:masters"] });
    return text.split("\n").filter((line) => line.startsWith(prefix) && line.includes(`group="${group}"`));
  };

  await send("POST", crds, {
    metadata: { name: `widgets.${group}` },
    spec: { group, scope: "Cluster", names: { kind: "Widget", plural: "widgets" }, versions: versions({}) },
  });
  await untilServed(send, group);
  await send("POST", widgets, { apiVersion: `${group}/v1`, kind: "Widget", metadata: { name: "a" } });
  await watchOneEvent();
  await send("PATCH", `${crds}/widgets.${group}`, {
    spec: { versions: versions({ size: { type: "integer", default: 1 } }) },
  });
  await until(async () => (await send("GET", `${widgets}/a`)).body.size === 1, "the new schema is served");
  await watchOneEvent();
  assert.deepEqual(await series("apiserver_watch_events_total"), [
    `apiserver_watch_events_total{group="${group}",kind="Widget",version="v1"} 2`,
  ]);

  await send("DELETE", `${crds}/widgets.${group}`);
  await until(async () => (await api.handler(request(widgets, ""))).status === 404, "the CRD is deleted");
  assert.deepEqual(await series(""), []);
});

test("/metrics requires authorization", async () => {
  const { status } = await get({ name: "somebody", groups: ["system:authenticated"] });
  assert.equal(status, 403);
});

async function get(user: HttpUser): Promise<{ status: number; text: string }> {
  const response = await api.handler({ ...request("/metrics", ""), user });
  return { status: response.status, text: Buffer.from(response.body as Uint8Array).toString("utf8") };
}

function request(path: string, query: string): HttpRequest {
  return {
    method: "GET",
    path,
    query,
    headers: { accept: "*/*", "user-agent": "unit/1" },
    body: new Uint8Array(),
    signal: new AbortController().signal,
    user: { name: "admin", groups: ["system:masters"] },
  };
}
