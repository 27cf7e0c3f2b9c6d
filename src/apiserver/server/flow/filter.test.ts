/** Tests the flow control filter with a real server's caches, a simulated clock and fake request handlers. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { parseRequestInfo } from "#apiserver/auth/request-info.ts";
import type { StatusError } from "#lib/base/errors.ts";
import { formatExposition } from "#lib/base/exposition.ts";
import type { HttpResponse } from "#lib/base/http.ts";
import { eventRate } from "#apiserver/flowcontrol/event-rate.ts";
import { SimulatedClock } from "#sim/control-plane/simulated-clock.ts";
import { SeededRandom } from "#sim/seeded-random.ts";
import { StreamedList } from "#apiserver/codec/list-body.ts";
import { jsonClient, testServer } from "../server.test-support.ts";
import { FlowControlFilter } from "./filter.ts";

const flowControl = "/apis/flowcontrol.apiserver.k8s.io/v1";
const objectPath = "/api/v1/namespaces/default";
const listPath = "/api/v1/namespaces";
const never = new Promise<never>(() => undefined);
const empty: HttpResponse = { status: 200, headers: {}, body: new Uint8Array() };

interface Call {
  method?: string;
  group?: string;
  isRemote?: boolean;
  signal?: AbortSignal;
  work?: () => Promise<HttpResponse>;
}

async function start(t: TestContext, isEnforced = true) {
  const clock = new SimulatedClock();
  const api = testServer({ clock });
  t.after(() => api.close());
  await api.ready();
  const core = { clock, random: new SeededRandom(1, "gate"), registry: api.registry };
  const filter = new FlowControlFilter(core, { maxInFlight: { reading: 400, writing: 200 }, isEnforced });
  const send = jsonClient(api);
  function submit(
    name: string,
    target: string,
    { method = "GET", group = "", isRemote = true, signal, work = async () => empty }: Call = {},
  ) {
    const [path = "", text = ""] = target.split("?");
    const query = new URLSearchParams(text);
    const info = parseRequestInfo(method, path, query);
    const resource = api.registry.find(info.group, info.version, info.resource);
    const http = {
      method,
      path,
      query: text,
      headers: {},
      body: new Uint8Array(),
      signal: signal ?? new AbortController().signal,
    };
    const user = { name, groups: [group, "system:authenticated"] };
    const call = { outcome: "pending", headers: {}, response: empty };
    filter
      .run(
        { http, query, user, info, resource, isUpgrade: false, warnings: [] },
        isRemote,
        call.headers,
        work,
      )
      .then(
        (response) => Object.assign(call, { outcome: "served", response }),
        (error: StatusError) =>
          (call.outcome = `${error.code}, retry after ${error.details?.retryAfterSeconds} s`),
      );
    return call;
  }
  return {
    clock,
    filter,
    send,
    submit,
    advance: (ms: number) => clock.runUntil(clock.monotonicMs() + ms, () => 0),
    /** Limits the user "ann" to one seat and a queue of two. Returns the expected response headers. */
    async limitAnn() {
      const limitResponse = { type: "Queue", queuing: { queues: 1, handSize: 1, queueLengthLimit: 2 } };
      const limited = { nominalConcurrencyShares: 0, borrowingLimitPercent: 0, limitResponse };
      const metadata = { name: "narrow" };
      const level = await send("POST", `${flowControl}/prioritylevelconfigurations`, {
        metadata,
        spec: { type: "Limited", limited },
      });
      const resourceRules = [
        { verbs: ["*"], apiGroups: ["*"], resources: ["*"], namespaces: ["*"], clusterScope: true },
      ];
      const rules = [{ subjects: [{ kind: "User", user: { name: "ann" } }], resourceRules }];
      const schema = await send("POST", `${flowControl}/flowschemas`, {
        metadata,
        spec: { priorityLevelConfiguration: metadata, rules },
      });
      return {
        "x-kubernetes-pf-flowschema-uid": schema.body.metadata.uid,
        "x-kubernetes-pf-prioritylevel-uid": level.body.metadata.uid,
      };
    },
  };
}

const rejected = "429, retry after 1 s";

test("a full priority level queues and rejects network requests, and reports them in metrics", async (t) => {
  const { filter, submit, advance, limitAnn } = await start(t);
  const headers = await limitAnn();
  const abort = new AbortController();
  submit("ann", objectPath, { work: () => never });
  const calls = [
    submit("ann", objectPath),
    submit("ann", objectPath, { signal: abort.signal }),
    submit("ann", objectPath),
    submit("ann", objectPath, { isRemote: false }),
  ];
  const outcomes = () => calls.map(({ outcome }) => outcome);
  await advance(14_000);
  assert.deepEqual(outcomes(), ["pending", "pending", rejected, "served"]);
  assert.deepEqual(calls[2]?.headers, headers);
  const dump = async (name: string) => {
    const request = {
      path: `${filter.debugRoute.path.slice(0, -1)}dump_${name}`,
      query: "includeRequestDetails=1",
    };
    return Buffer.from((await filter.debugRoute.handler(request as never)).body as Uint8Array).toString();
  };
  assert.match(
    await dump("requests"),
    /^narrow, +narrow, +0, +1, +, +2030-01-01T00:00:00.000Z, 1, +ann, +get, /m,
  );
  assert.match(await dump("queues"), /^narrow, +0, +2, /m);
  abort.abort();
  await advance(1000);
  assert.deepEqual(outcomes(), [rejected, rejected, rejected, "served"]);
  assert.match(await dump("priority_levels"), /^narrow, +0, +false, +false, +0, +1, +1, +3, +1, +1$/m);
  const metrics = formatExposition(filter.families());
  const labels = 'flow_schema="narrow",priority_level="narrow"';
  for (const line of [
    ...["queue-full", "cancelled", "time-out"].map(
      (reason) => `rejected_requests_total{${labels},reason="${reason}"} 1`,
    ),
    `current_executing_requests{${labels}} 1`,
    `current_inqueue_requests{${labels}} 0`,
    'nominal_limit_seats{priority_level="workload-low"} 245',
  ])
    assert.ok(metrics.includes(`\napiserver_flowcontrol_${line}\n`), line);
});

test("a large list holds its seat until it is read, aborted or times out", async (t) => {
  const { submit, advance, limitAnn } = await start(t);
  await limitAnn();
  const work = async () => ({ ...empty, body: new StreamedList(chunks(1, () => undefined)) });
  for (const scenario of ["read", "abort", "ignore"]) {
    const abort = new AbortController();
    const first = submit("ann", listPath, { work, signal: abort.signal });
    const second = submit("ann", objectPath);
    await advance(4000);
    assert.deepEqual([first.outcome, second.outcome], ["served", "pending"]);
    if (scenario === "read") await Array.fromAsync(first.response.body as StreamedList);
    if (scenario === "abort") abort.abort();
    await advance(scenario === "ignore" ? 1000 : 0);
    assert.equal(second.outcome, "served", scenario);
  }
});

test("a heavy user's lists get a quarter of the time under contention, and all of it otherwise", async (t) => {
  const { clock, submit, advance } = await start(t);
  let workedMs = 0;
  const work = async () => {
    await clock.sleep(10);
    workedMs += 10;
    return empty;
  };
  for (let count = 0; count < 64; count++)
    submit("root", listPath, { group: "system:masters", work: () => never });
  for (let count = 0; count < 200; count++) submit("root", listPath, { group: "system:masters", work });
  const others = [submit("n1", objectPath), submit("bob", listPath)];
  await advance(0);
  assert.deepEqual(
    others.map(({ outcome }) => outcome),
    ["served", "served"],
  );
  await advance(1000);
  assert.equal(workedMs, 250);
  await advance(500);
  assert.equal(workedMs, 750);
});

test("a heavy user's lists are sent completely in small chunks, and its rejections are delayed", async (t) => {
  const { submit, advance } = await start(t);
  let isClosed = false;
  const long = submit("ann", listPath, {
    work: async () => ({ ...empty, body: new StreamedList(chunks(2, () => (isClosed = true))) }),
  });
  const calls = Array.from({ length: 400 }, () => submit("ann", listPath, { work: () => never }));
  await advance(0);
  const sizes = Array.fromAsync(long.response.body as StreamedList, ({ length }) => length / 1024);
  const rejections = () => calls.filter(({ outcome }) => outcome === rejected).length;
  await advance(100);
  assert.ok(rejections() < 10, `${rejections()} rejections`);
  await advance(3200);
  assert.equal(rejections(), 401 - 39 - 300);
  assert.deepEqual([await sizes, isClosed], [[128, 72, 128, 72], true]);
});

test("light load sets no timer", async (t) => {
  const { clock, submit, advance } = await start(t);
  const { timers } = clock;
  const calls = [objectPath, listPath, `${listPath}?watch=1`].flatMap((path) =>
    Array.from({ length: 10 }, () => submit("ann", path)),
  );
  await advance(0);
  assert.deepEqual(
    [new Set(calls.map(({ outcome }) => outcome)), clock.timers],
    [new Set(["served"]), timers],
  );
});

test("the max-in-flight limits apply until flow control is enabled", async (t) => {
  const { send, submit, advance, limitAnn } = await start(t, false);
  await limitAnn();
  const held = Array.from({ length: 400 }, () => submit("ann", objectPath, { work: () => never }));
  const calls = [
    submit("bob", objectPath),
    submit("bob", objectPath, { isRemote: false }),
    submit("bob", `${listPath}?watch=1`),
  ];
  const settings = { metadata: { name: "trivet-settings" }, data: { "priority-and-fairness": "on" } };
  await send("POST", "/api/v1/namespaces/kube-system/configmaps", settings);
  calls.push(submit("bob", objectPath));
  await advance(0);
  assert.deepEqual(
    [held.at(-1), ...calls].map((each) => each?.outcome),
    ["pending", rejected, "served", "served", "served"],
  );
});

async function* chunks(count: number, onClose: () => void): AsyncGenerator<Uint8Array> {
  for (let each = 0; each < count; each++) yield new Uint8Array(200 * 1024);
  onClose();
}

test("Event writes are rate limited per user across both API groups", async (t) => {
  const { submit, advance } = await start(t);
  async function served(count: number, name: string, target = `${objectPath}/events`, call: Call = {}) {
    let sum = 0;
    for (let sent = 0; sent < count; sent += 100) {
      const calls = Array.from({ length: 100 }, () => submit(name, target, { method: "POST", ...call }));
      await advance(0);
      sum += calls.filter(({ outcome }) => outcome === "served").length;
    }
    return sum;
  }
  const { burst, perSecond } = eventRate;
  assert.equal(await served(burst + 100, "ann"), burst);
  assert.equal(
    await served(100, "ann", "/apis/events.k8s.io/v1/namespaces/a/events/b", { method: "PATCH" }),
    0,
  );
  assert.equal(await served(100, "ann", `${objectPath}/configmaps`), 100);
  assert.equal(await served(100, "ann", `${objectPath}/events/b`, { method: "GET" }), 100);
  assert.equal(await served(100, "ann", undefined, { group: "system:masters" }), 100);
  assert.equal(await served(100, "ann", undefined, { isRemote: false }), 100);
  assert.equal(await served(100, "bob"), 100);
  await advance(1000);
  assert.equal(await served(2 * perSecond, "ann"), perSecond);
});

test("with flow control enforced, network requests time out after a minute, except for watches", async (t) => {
  const infoOf = (text: string) => parseRequestInfo("GET", listPath, new URLSearchParams(text));
  const [{ filter }, { filter: old }] = [await start(t), await start(t, false)];
  assert.equal(filter.timeoutMs(infoOf(""), true), 60_000);
  assert.equal(filter.timeoutMs(infoOf("watch=1"), true), undefined);
  assert.equal(filter.timeoutMs(infoOf(""), false), undefined);
  assert.equal(old.timeoutMs(infoOf(""), true), undefined);
});
