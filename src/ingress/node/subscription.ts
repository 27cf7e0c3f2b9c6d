/**
 * Receives the routing table for a node's ingress proxy from a control-plane node, and reconnects after any failure.
 */
import { backoffMs } from "#lib/base/backoff.ts";
import { sleep } from "#lib/async/wait.ts";
import type { HttpHandler } from "#lib/base/http.ts";
import type { Logger } from "#lib/base/ports.ts";
import { lines } from "#kube/client/watch-stream.ts";
import { feedPath } from "../names.ts";
import type { Table } from "../plan/model.ts";
import { heartbeatMs, applyChanges } from "../table-changes.ts";

const backoff = { initialMs: 100, maxMs: 5_000 };

/** Runs until `stop` is aborted. `onDisconnect` is called each time a connection ends. */
export async function watchTable(
  { transport, logger }: { transport: HttpHandler; logger: Logger },
  stop: AbortSignal,
  onTable: (table: Table) => void,
  onDisconnect: () => void,
): Promise<void> {
  for (let failures = 0; !stop.aborted; failures++) {
    const connection = new AbortController();
    const idleTimer = setTimeout(() => connection.abort(), 2.5 * heartbeatMs);
    try {
      const signal = AbortSignal.any([stop, connection.signal]);
      const request = {
        method: "GET",
        path: feedPath,
        query: "watch=true",
        headers: {},
        body: new Uint8Array(),
        signal,
      };
      const { status, body } = await transport(request);
      if (status !== 200 || body instanceof Uint8Array)
        throw new Error(`the API server returned status ${status}`);
      let table: Table = new Map();
      for await (const line of lines(body)) {
        failures = 0;
        idleTimer.refresh();
        if (line !== "[]") onTable((table = applyChanges(table, line)));
      }
    } catch (error) {
      if (!stop.aborted)
        logger[failures === 8 ? "warn" : "debug"]("failed to watch the ingress routing table", {
          error: String(error),
        });
    } finally {
      clearTimeout(idleTimer);
      connection.abort();
    }
    onDisconnect();
    await sleep(backoffMs(backoff, failures), { signal: stop }).catch(() => undefined);
  }
}
