/**
 * Deletes events an hour after their last write. Events are not cached. The controller lists them only when the oldest
 * can have expired, or after an hour if there are none.
 */
import { StatusError } from "#lib/base/errors.ts";
import { eventTtlMs } from "#kube/contracts/event-ttl.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { events, namespaces } from "#kube/kinds/resources.ts";
import { listPage, on, remove, requeueAfter } from "./controller.ts";
import type { Controller, Page, Plan, View } from "./controller.ts";
import { collectErrors } from "./independently.ts";

/** A page bounds the memory. Its events are deleted one at a time, so other writers are not starved. */
const pageSize = 500;
/** Expired events may remain this much longer, so that each expensive list finds several to delete. */
const slackMs = 300_000;
const key = "events";

export const eventExpiryController: Controller = {
  name: "event-expiry-controller",
  // The "default" namespace exists in every cluster and triggers the first plan. Each plan then schedules the next.
  triggers: [
    on(
      namespaces,
      () => [key],
      (object, old) => old === undefined && object?.metadata.name === "default",
    ),
  ],
  writes: [events],
  // Each retry reads all events again.
  backoff: { backoffFirstMs: 2000, backoffLimitMs: slackMs },
  plan: planExpiry,
};

export function* planExpiry(_view: View, _key: string, nowMs: number): Plan {
  let nextMs = nowMs + eventTtlMs;
  let failure: unknown;
  for (let token: string | undefined = ""; token !== undefined;) {
    const { items, next }: Page = yield* listPage(events, { limit: pageSize, continue: token });
    const expired: KubeObject[] = [];
    for (const event of items) {
      const expiresMs = lastWrittenMs(event) + eventTtlMs;
      if (expiresMs > nowMs) nextMs = Math.min(nextMs, expiresMs);
      else expired.push(event);
    }
    const [error] = yield* collectErrors(expired, deleteIfUnchanged);
    failure ??= error;
    token = next;
  }
  if (failure !== undefined) throw failure;
  yield* requeueAfter(nextMs - nowMs + slackMs);
}

function* deleteIfUnchanged(event: KubeObject): Plan {
  try {
    // The precondition keeps an event that has recurred since it was listed.
    const { resourceVersion } = event.metadata;
    yield* remove(events, event, resourceVersion === undefined ? {} : { resourceVersion });
  } catch (error) {
    if (!(error instanceof StatusError && (error.code === 404 || error.code === 409))) throw error;
  }
}

/** Returns the time of the last write. An update records it in the event's own fields, or at least in managedFields. */
function lastWrittenMs(event: KubeObject): number {
  const { lastTimestamp, series } = event as {
    lastTimestamp?: string;
    series?: { lastObservedTime?: string };
  };
  const times = [
    event.metadata.creationTimestamp,
    lastTimestamp,
    series?.lastObservedTime,
    ...(event.metadata.managedFields ?? []).map((each) => each.time),
  ];
  return Math.max(0, ...times.map((each) => Date.parse(each ?? "") || 0));
}
