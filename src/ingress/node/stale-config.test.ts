import assert from "node:assert/strict";
import { test } from "node:test";
import { defaultHeaderLimits, frameIn } from "../plan/model.ts";
import type { Candidate, Frame, Port, Table } from "../plan/model.ts";
import { tableForStaleConfig } from "./stale-config.ts";

const profile = { transport: { isHttp2: false } };
const port: Port = { port: 443, isTls: true, takesH2c: false, streams: [], httpsHostnames: [] };

function frameOf(ports: Port[], ...profiles: string[]): Frame {
  return {
    ports,
    profiles: Object.fromEntries(profiles.map((name) => [name, profile])),
    headerLimits: defaultHeaderLimits,
  };
}

function tableOf(frame: Frame, ...profiles: (string | undefined)[]): Table {
  const candidates = profiles.map((name) => ({
    rule: { targets: [{ weight: 1, backend: "b", profile: name }] },
  }));
  return new Map([
    ["frame", JSON.stringify(frame)],
    ["site 443 a.test", JSON.stringify(candidates)],
  ]);
}

test("only the routes whose profile nginx lacks are closed, and they keep their precedence", () => {
  const served = frameOf([port], "old");
  const table = tableForStaleConfig(tableOf(frameOf([port], "old", "new"), "new", "old", undefined), served)!;
  assert.deepEqual(
    (JSON.parse(table.get("site 443 a.test")!) as Candidate[]).map(({ rule }) => rule.targets),
    [
      [{ weight: 1, filters: [{ type: "answer", status: 503 }] }],
      [{ weight: 1, backend: "b", profile: "old" }],
      [{ weight: 1, backend: "b" }],
    ],
  );
  assert.deepEqual(frameIn(table), served);
});

test("nginx must stop if it would keep a stream or a protocol that has changed", () => {
  const stream = { id: "1", hostname: "*.test", endpoints: [] };
  const streaming = { ...port, streams: [stream] };
  const canContinue = (served: Port, ...desired: Port[]): boolean =>
    tableForStaleConfig(tableOf(frameOf(desired)), frameOf([served])) !== undefined;
  assert.ok(canContinue(port, streaming) && canContinue(port) && canContinue(streaming, streaming));
  assert.ok(!canContinue({ ...port, isTls: false }, port));
  assert.ok(!canContinue(streaming));
  assert.ok(!canContinue(streaming, { ...port, streams: [{ ...stream, tls: {} }] }));
  assert.ok(!canContinue(streaming, { ...streaming, httpsHostnames: ["a.test"] }));
});
