/**
 * A pre-upgrade check: finds the Ingresses and routes of a running cluster for which this release would fail closed
 * instead of serving them. It computes the routing table once (`plan`) and writes nothing.
 */
import { isAddonEnabled } from "#addons/manager/state.ts";
import { systemClock as clock } from "#lib/async/system-clock.ts";
import type { Client } from "#kube/client/types.ts";
import { plan } from "../plan/plan.ts";
import { keyOf } from "../plan/view.ts";
import { TrackingView } from "./tracking-view.ts";
import { storedSeniority } from "./seniority-record.ts";
import { ObjectCache } from "./object-cache.ts";

const timeoutMs = 60_000;

/** Returns one "KIND NAMESPACE/NAME (causes)" per object. Rejects if the objects cannot be read. */
export async function findClosedRoutes(client: Client): Promise<string[]> {
  if (!(await isAddonEnabled(client, "ingress"))) return [];
  let change = Promise.withResolvers<void>();
  let cause = "timed out";
  const warn = (_message: string, fields?: object): void => void (cause = JSON.stringify(fields));
  const logger = { debug() {}, info() {}, warn, error: warn };
  const cache = new ObjectCache({ client, clock, logger }, () => change.resolve());
  const timer = clock.setTimer(timeoutMs, () =>
    change.reject(new Error(`failed to read the Ingresses and routes: ${cause}`)),
  );
  try {
    for (;;) {
      await change.promise;
      change = Promise.withResolvers();
      if (!cache.isSynced) continue;
      const view = new TrackingView(cache, () => false);
      const { closed } = plan(view, { seniority: storedSeniority(view) });
      // The plan may have started to watch another kind.
      if (cache.isSynced)
        return [...closed].map(
          ([object, causes]) => `${object.kind} ${keyOf(object)} (${[...causes].join("; ")})`,
        );
    }
  } finally {
    timer.cancel();
    cache.stop();
  }
}
