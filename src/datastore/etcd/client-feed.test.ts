import assert from "node:assert/strict";
import { test } from "node:test";
import type { EtcdConnection } from "./client-connection.ts";
import type { WireWatchResponse } from "./client-feed.ts";
import type { WireEvent } from "./client-messages.ts";
import { Feed, takeWholeRevisions } from "./client-feed.ts";
import { KeySpace } from "./client-messages.ts";

test("the buffer keeps its capacity after it evicts a revision with several events", () => {
  let respond: (response: object) => void;
  const stream: EtcdConnection["stream"] = (_service, _method, _request, options) => {
    respond = (response) => options.onResponse(response as never);
    return new Promise(() => {});
  };
  const connection = { stream } as EtcdConnection;
  const keys = new KeySpace("/trivet/");
  const feed = new Feed(connection, keys, {
    onChanges() {},
    onMeta() {},
    onLost() {},
    onDisconnectTimeout() {},
  });
  feed.start(0);
  const value = Buffer.alloc(1 << 20);
  for (let revision = 1; revision <= 10; revision++) {
    const events = Array.from({ length: revision === 1 ? 30 : 1 }, (_, index) => ({
      type: "PUT",
      kv: { key: keys.wireKey(`/${index}`), value, mod_revision: String(revision) },
      prev_kv: null,
    }));
    respond!({ events });
  }
  // Only the first revision had to leave the 32 MiB buffer.
  assert.equal(feed.oldest, 2);
});

test("the fragments of a response are passed on in whole revisions, before the last one arrives", () => {
  const pending: WireEvent[] = [];
  const take = (fragment: boolean, ...revisions: string[]): string => {
    const events = revisions.map((each) => ({ kv: { mod_revision: each } }));
    const taken = takeWholeRevisions(pending, { events, fragment } as WireWatchResponse);
    return taken.map(({ kv }) => kv.mod_revision).join();
  };
  assert.deepEqual([take(true, "1", "2"), take(true, "2"), take(false, "2", "3")], ["1", "", "2,2,2,3"]);
});
