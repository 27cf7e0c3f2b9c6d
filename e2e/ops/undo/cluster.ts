/**
 * Provides the fixture for tests of the undo commands, which restore deleted or changed objects from a journal of
 * recent changes. It runs the API server, controllers and journal in this process, with a hook that intercepts the
 * commands' writes.
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { jsonClient, testServer } from "#apiserver/server/server.test-support.ts";
import type { HttpRequest } from "#lib/base/http.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { until } from "#lib/testing/until.test-support.ts";
import type { UndoFlags, Verb } from "#ops/undo/request.ts";
import { buildUndoPlan } from "#ops/undo/request.ts";
import { createClient } from "#kube/client/client.ts";
import { systemClock as clock, systemRandom as random } from "#lib/async/system-clock.ts";
import { startManager } from "#control-plane/manager/manager.ts";
import { executePlan } from "#ops/undo/execute.ts";
import { readJournal } from "#ops/undo/journal/read.ts";
import { Recorder } from "#ops/undo/journal/recorder.ts";
import { dryRunPlan } from "#ops/undo/dry-run.ts";
import { gatherPlanInputs } from "#ops/undo/plan-inputs.ts";

const logger = { debug() {}, info() {}, warn() {}, error() {} };
const user = { name: "admin", groups: ["system:masters"] };

interface UndoOptions extends Partial<UndoFlags> {
  /** Called before each write. If it throws, the write fails with that error. */
  onWrite?: (request: HttpRequest) => unknown;
}

export async function startCluster(t: TestContext) {
  const directory = mkdtempSync(join(tmpdir(), "trivet-undo-"));
  const backend = new MemoryBackend();
  const api = testServer({ backend });
  await api.ready();
  const recorder = new Recorder({ backend, directory, clock, logger });
  const manager = startManager({
    client: createClient({ transport: api.handler, userAgent: "kube-controller-manager", user }),
    onLeadership: (callback) => backend.onLeadership(callback),
    clock,
    random,
    logger,
    nodeName: "n1",
    clusterCidr: "10.32.0.0/12",
    serviceCidr: "10.96.0.0/16",
    trust: { rootCa: () => "a certificate" },
  });
  t.after(async () => {
    for (const each of [manager, recorder, api]) await each.close();
    rmSync(directory, { recursive: true });
  });
  const send = jsonClient(api);
  const read = async (afterRevision?: number) => {
    await recorder.catchUp();
    return (await readJournal(directory, afterRevision))!;
  };

  async function ok(method: string, path: string, body?: unknown) {
    const response = await send(method, path, body);
    assert.ok(response.status < 300, `${method} ${path}: ${response.body.message}`);
    return response.body;
  }

  /** Runs an undo command line. Returns its notes, and the errors of the steps that failed. */
  async function undo(line: string, { onWrite, ...overrides }: UndoOptions = {}) {
    const [verb, ...args] = line.split(" ");
    const flags: UndoFlags = { dataDir: directory, timeout: 60, format: "pretty", ...overrides };
    const transport = async (request: HttpRequest) => {
      if (request.method !== "GET") await onWrite?.(request);
      return api.handler(request);
    };
    const journal = await read();
    const history = { journal, readNewChanges: async () => (await read(journal.end.revision)).changes };
    const planInputs = await gatherPlanInputs(
      createClient({ transport, userAgent: "undo", user }),
      history,
      args,
      flags,
    );
    const steps = await dryRunPlan(
      planInputs,
      buildUndoPlan(verb as Verb, flags, history, planInputs, journal.end).steps,
      flags.force === true,
    );
    const notes = steps.flatMap((step) => step.notes);
    const timeoutMs = flags.timeout * 1000;
    const failures = await executePlan(
      { ...planInputs, clock, timeoutMs, note: (_, text) => notes.push(text), onWait() {} },
      steps,
    );
    return { notes: notes.join("\n"), failed: [...failures.values()] };
  }

  const waitForStatus = (status: number) => (path: string) =>
    until(async () => (await send("GET", path)).status === status, `${status} for ${path}`);
  return { ok, undo, untilThere: waitForStatus(200), untilGone: waitForStatus(404) };
}
