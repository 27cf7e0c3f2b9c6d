/** Starts an audit log in a temporary directory and reads its events. */
import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { TestContext } from "node:test";
import { scratchFiles, testReloader } from "#kube/config-file/config-file.test-support.ts";
import { systemClock as clock } from "#lib/async/system-clock.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { startAudit } from "./audit.ts";
import type { AuditSettings } from "./audit.ts";
import type { EventHead } from "./event.ts";

export interface LoggedEvent extends EventHead {
  requestObject?: unknown;
  responseObject?: unknown;
  annotations?: Record<string, string>;
}

export function eventsIn(path: string): LoggedEvent[] {
  const lines = existsSync(path) ? readFileSync(path, "utf8").split("\n").slice(0, -1) : [];
  return lines.map((line) => JSON.parse(line) as LoggedEvent);
}

/** Uses the default policy if none is given. The returned `nodeEvents` lists the Events recorded for the Node. */
export async function testAudit(t: TestContext, policy?: object, settings: Partial<AuditSettings> = {}) {
  const running = new AsyncDisposableStack();
  // Registered first, so that the log is closed before its directory is removed.
  t.after(() => running.disposeAsync());
  const write = scratchFiles(t);
  const setPolicy = (rest?: object) =>
    write("policy.yaml", { apiVersion: "audit.k8s.io/v1", kind: "Policy", ...rest });
  const policyFile = setPolicy(policy);
  const directory = dirname(policyFile);
  const { reloader, events: nodeEvents } = testReloader(t, clock);
  const audit = await startAudit(
    { directory, policyFile: policy && policyFile, ...settings },
    {
      reloader,
      clock,
      logger: silentLogger,
      onEvent: (...all) => nodeEvents.push(all.join(" ")),
      isEnabled: () => true,
    },
  );
  running.defer(() => audit.auditor.close());
  const events = () => eventsIn(join(directory, "audit.log"));
  return { ...audit, directory, policyFile, setPolicy, reloader, nodeEvents, events };
}
