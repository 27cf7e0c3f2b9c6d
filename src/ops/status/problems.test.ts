import assert from "node:assert/strict";
import { test } from "node:test";
import type { HttpHandler } from "#lib/base/http.ts";
import { readReport } from "#control-plane/manager/resilience-report.ts";
import { readVolumeProblems } from "#storage/local/problems.ts";
import { readProblems, createListCachingClients } from "./problems.ts";

test("problems and risks together read each list once", async () => {
  const paths: string[] = [];
  const transport: HttpHandler = async ({ path }) => {
    paths.push(path);
    const items = path.endsWith("/nodes") ? ["a", "b"].map((name) => ({ metadata: { name } })) : [];
    return { status: 200, headers: {}, body: Buffer.from(JSON.stringify({ items })) };
  };
  const clients = createListCachingClients({ transport, userAgent: "test" });
  const [problems, report] = await Promise.all([
    readProblems(clients, [readVolumeProblems]),
    readReport(clients, false),
  ]);
  assert.deepEqual([problems, report.nodes, report.incomplete], [[], 2, undefined]);
  assert.ok(paths.includes("/api/v1/pods"));
  assert.deepEqual(paths, [...new Set(paths)]);
});
