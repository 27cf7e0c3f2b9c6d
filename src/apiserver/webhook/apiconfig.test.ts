import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import type { TLSSocket } from "node:tls";
import { formatExposition } from "#lib/base/exposition.ts";
import { clockWithFastTimers } from "#lib/testing/clocks.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { scratchFiles, startRemote, testReloader } from "#kube/config-file/config-file.test-support.ts";
import { choiceErrors, parseConfig } from "#kube/config-file/config-file.ts";
import { KubeconfigWebhook, withRetries } from "./webhook.ts";

const head = "apiVersion: x/v1\nkind: K\n";

function parse(text: string) {
  return parseConfig(
    { path: "f", text },
    {
      kind: "K",
      apiVersions: ["x/v1"],
      layout: { rules: [{ level: "string", size: "integer", all: "boolean", wait: "duration" }] } as const,
      validate: ({ rules = [] }) =>
        rules.flatMap(({ level }, index) => choiceErrors(`rules[${index}].level`, level, ["A"])),
    },
  );
}

test("YAML and JSON are decoded by their layout", () => {
  const expected = { rules: [{ level: "A", size: 3, all: true, wait: 90_000 }] };
  assert.deepEqual(
    parse(`---\r\n${head}rules:\r\n- {level: A, size: 3, all: yes, wait: 1m30s}\n---\n`),
    expected,
  );
  const json = { apiVersion: "x/v1", kind: "K", rules: [{ ...expected.rules[0], wait: "90s" }] };
  assert.deepEqual(parse(JSON.stringify(json, undefined, "\t")), expected);
});

test("every error is reported with its line", () => {
  for (const [text, message] of [
    ["# nothing", "f:1: the file is empty"],
    ["apiVersion: x/v1\nkind: L", 'f:2: kind: Unsupported value: "L": supported values: "K"'],
    [`${head}kind: K`, "f:3: invalid YAML: Map keys must be unique"],
    [`${head}rule: []`, 'f:3: rule: unknown field; did you mean "rules"?'],
    [`${head}rules: secret`, "f:3: rules: must be a list"],
    [`${head}rules:\n- level: A\n  wait: 3`, "f:5: rules[0].wait: must be a duration such as 30s or 5m"],
    [
      `${head}rules:\n- level: A\n- size: 1\n- {}`,
      "f:5: rules[1].level: Required value: one of A (and 1 more)",
    ],
  ] as const)
    assert.throws(() => parse(text), { message });
});

test("a changed file is applied once it is stable, and an invalid file is reported once and retried", async (t) => {
  const put = scratchFiles(t);
  let nowMs = 0;
  let timer = (): void => {};
  let scheduled = Promise.withResolvers<void>();
  const { reloader, events, errors } = testReloader(t, {
    nowMs: () => nowMs,
    monotonicMs: () => nowMs,
    setTimer(delayMs, callback) {
      if (delayMs === 1000) {
        timer = callback;
        scheduled.resolve();
      }
      return { cancel() {} };
    },
  });
  const applied: string[] = [];
  const path = put("f", "first");
  await reloader.watch({
    path,
    subject: "audit",
    apply({ text }) {
      applied.push(text);
      if (text === "broken") throw new Error("f:1: no");
    },
  });
  for (const text of ["first", "sec", "second", "second", "broken", "broken", "broken"]) {
    put("f", text);
    scheduled = Promise.withResolvers<void>();
    timer();
    await scheduled.promise;
    await setImmediate();
  }
  assert.deepEqual(applied, ["first", "second", "broken"]);
  nowMs += 60_000;
  await reloader.reloadNow();
  assert.equal(applied.length, 4);
  assert.deepEqual(errors, ["failed to reload the audit configuration, keeping the previous one: f:1: no"]);
  assert.deepEqual(events.slice(1), [`Warning ConfigReloadFailed ${errors[0]}`]);
  assert.match(
    formatExposition(reloader.families()),
    /^apiserver_audit_config_controller_automatic_reloads_total.*"failure"} 2$/m,
  );
  rmSync(path);
  await reloader.reloadNow();
  assert.match(events.at(-1)!, /does not exist$/);
  put("f", "second");
  await reloader.reloadNow();
  assert.match(events.at(-1)!, /^Normal ConfigReloaded/);
});

test("a read that hangs is reported, starts no further read, and ends without a reload", async (t) => {
  const put = scratchFiles(t);
  const mount = Promise.withResolvers<void>();
  let reads = 0;
  const { reloader, errors } = testReloader(t, clockWithFastTimers(1000), async (path) => {
    reads++;
    await mount.promise;
    return { path, text: "same" };
  });
  const applied: string[] = [];
  for (const subject of ["audit", "encryption"])
    await reloader.watch({ path: put(subject, "same"), subject, apply: () => void applied.push(subject) });
  await until(() => errors.length === 2, "the failures");
  assert.match(errors[0]!, /keeping the previous one: timed out reading/);
  assert.equal(reads, 1);
  mount.resolve();
  await until(() => !reloader.isFailing, "the recovery");
  assert.deepEqual(applied, ["audit", "encryption"]);
});

test("a webhook gets the kubeconfig's credentials, and must have a trusted certificate", async (t) => {
  const put = scratchFiles(t);
  const remote = await startRemote(t, (body, { headers, socket }) => [
    body,
    headers.authorization,
    (socket as TLSSocket).authorized,
  ]);
  put("c.crt", remote.cert);
  const user = {
    "client-certificate": "c.crt",
    "client-key-data": btoa(remote.key),
    tokenFile: put("t", "a"),
  };
  const open = (config: object) => new KubeconfigWebhook(put("k", config));
  const hook = open(remote.kubeconfig(user));
  put("t", "rotated\n");
  assert.equal(await hook.post("1", 60_000), '["1","Bearer rotated",true]');
  await assert.rejects(open(remote.kubeconfig({}, {})).post("1", 60_000), /signed by unknown authority/);
  assert.throws(
    () => open(remote.kubeconfig({}, { "certificate-authority": "gone" })),
    /k:5: .*gone does not exist/,
  );
  assert.throws(
    () => open({ ...remote.kubeconfig(), "current-context": "x" }),
    /k:14: current-context: Not found/,
  );
});

test("a webhook is called at its cleaned path", async (t) => {
  const remote = await startRemote(t, (_, { url }) => url);
  const cluster = { server: `${remote.url}//a//b/`, "certificate-authority-data": btoa(remote.ca) };
  const hook = new KubeconfigWebhook(scratchFiles(t)("k", remote.kubeconfig({}, cluster)));
  assert.equal(await hook.post("1", 60_000), '"/a/b"');
});

test("calls to a hanging, oversized or failing webhook use bounded time and memory", async (t) => {
  const calls: string[] = [];
  const remote = await startRemote(t, (body, _, response) => {
    if (body === "flood") response.write("x".repeat(2 << 20));
    else if (body !== "hang") response.writeHead(Number(body)).end(String(calls.push(body)));
  });
  const hook = new KubeconfigWebhook(scratchFiles(t)("k", remote.kubeconfig()));
  await assert.rejects(hook.post("hang", 20), /context deadline exceeded/);
  await assert.rejects(hook.post("flood", 60_000), /response exceeds/);
  for (const status of [500, 403])
    await assert.rejects(
      withRetries(systemClock, { initialMs: 0, attempts: 3 }, () => hook.post(String(status), 60_000)),
      { status },
    );
  assert.deepEqual(calls, ["500", "500", "500", "403"]);
});
