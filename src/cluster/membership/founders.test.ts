/** Tests the founders' exchange between loopback addresses. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:net";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { meetFounders } from "./founders.ts";
import type { FounderOptions } from "./founders.ts";
import { deriveSharedToken } from "./shared-token.ts";

const founders = ["127.0.0.1", "127.0.0.2"];
const token = deriveSharedToken("the token of the image");

/** Returns the first founder's decision, or why it still waits after several rounds beside the second. */
async function firstFounderBeside(second: Partial<FounderOptions>): Promise<string> {
  const reserved = createServer().listen(0);
  await once(reserved, "listening");
  const { port } = reserved.address() as AddressInfo;
  await once(reserved.close(), "close");
  const [stop, isListening] = [new AbortController(), Promise.withResolvers<void>()];
  const other = meetFounders({
    founders,
    port,
    token,
    hostAddresses: () => ["127.0.0.2"],
    pause() {
      isListening.resolve();
      return delay(10, undefined, { signal: stop.signal });
    },
    ...second,
  });
  await Promise.race([isListening.promise, other]);
  let rounds = 0;
  const pause = (reason: string) => (++rounds < 3 ? Promise.resolve() : Promise.reject(new Error(reason)));
  const outcome = await meetFounders({
    founders,
    port,
    token,
    hostAddresses: () => ["127.0.0.1"],
    pause,
  }).then(({ action }) => action, String);
  stop.abort();
  await assert.rejects(other, { name: "AbortError" });
  return outcome;
}

test("the first founder creates the cluster once the other has confirmed that it has no node", async () => {
  assert.equal(await firstFounderBeside({}), "create");
});

test("a machine with another token or another order of founders confirms nothing", async () => {
  for (const second of [
    { token: deriveSharedToken("the token of another site") },
    { founders: founders.toReversed() },
  ])
    assert.match(await firstFounderBeside(second), /no answer from 127\.0\.0\.2/);
});
