/**
 * Serves a watch on an external etcd whose start revision is no longer buffered. It reads etcd's history until the feed
 * (this node's shared watch on Trivet's key prefix, `client-feed.ts`) can take over. The end of the history, `upTo`, is
 * a revision at which a key under the prefix is known to have changed.
 */
import type { Watch, WatchRequest, WatchSink } from "#lib/backend/backend.ts";
import { inKeyRange } from "#lib/backend/key-range.ts";
import { compactedError } from "#lib/backend/transaction.ts";
import type { EtcdConnection } from "./client-connection.ts";
import { clientError } from "./client-errors.ts";
import type { WireWatchResponse } from "./client-feed.ts";
import { takeWholeRevisions, watchRequest } from "./client-feed.ts";
import type { KeySpace, WireEvent } from "./client-messages.ts";

/**
 * `join` moves the watch to the feed at revision `next`, or returns a new `upTo` if more history must be read first.
 */
export function watchFromHistory(
  options: {
    connection: EtcdConnection;
    keys: KeySpace;
    request: WatchRequest & { fromRevision: number };
    upTo: number;
    join(next: number): Watch | { upTo: number };
  },
  sink: WatchSink,
): Watch {
  const { connection, keys, request } = options;
  let { upTo } = options;
  let joined: Watch | undefined;
  let ended = false;
  const fragments: WireEvent[] = [];
  const stream = new AbortController();
  const end = (error: Error | undefined): void => {
    if (ended) return;
    ended = true;
    stream.abort();
    sink.onEnd(error);
  };
  const onResponse = (response: WireWatchResponse): void => {
    if (response.canceled) {
      end(response.compact_revision === "0" ? new Error(response.cancel_reason) : compactedError());
      return;
    }
    const wire = takeWholeRevisions(fragments, response);
    if (wire.length === 0) return;
    const revision = Number(wire.at(-1)?.kv.mod_revision);
    const events = wire
      .filter(({ kv }) => keys.key(kv.key) !== undefined)
      .map((each) => keys.event(each))
      .filter(({ kv }) => inKeyRange(kv.key, request.key, request.end));
    if (events.length > 0 || revision >= upTo) sink.onEvents(events, revision);
    if (ended || revision < upTo) return;
    const next = options.join(revision + 1);
    if ("upTo" in next) upTo = next.upTo;
    else {
      joined = next;
      stream.abort();
    }
  };
  const onClosed = (error: unknown = new Error("the external datastore closed the watch stream")): void => {
    if (joined === undefined) end(clientError(error, "read"));
  };
  connection
    .stream("Watch", "Watch", watchRequest(keys, request.fromRevision), { onResponse, signal: stream.signal })
    .then(onClosed, onClosed);
  return {
    cancel: () => {
      if (joined === undefined) end(undefined);
      else joined.cancel();
    },
  };
}
