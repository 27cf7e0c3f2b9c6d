import assert from "node:assert/strict";
import { test } from "node:test";
import { addressesAnnotation } from "#kube/contracts/registry.ts";
import {
  copied,
  disconnected,
  describePlacement,
  hasCurrentCopy,
  nextPlacement,
  serving,
  servingAddresses,
  withStaleCopy,
} from "./placement.ts";
import type { Nodes } from "./placement.ts";
import { addressesIn } from "./service.ts";

const both = { primary: "a", primaryState: serving, standby: "b", standbyState: copied, currentCopy: "b" };

function nodes(names: string, down = ""): Nodes {
  return new Map(names.split(" ").map((name) => [name, { address: name, isReady: name !== down }]));
}

test("a node takes a vacant role, but not the role of a node that is down", () => {
  assert.deepEqual(nextPlacement({}, nodes("a b"), "a"), { primary: "a" });
  assert.deepEqual(nextPlacement({ primary: "a" }, nodes("a b"), "b"), { primary: "a", standby: "b" });
  const replaced = nextPlacement(both, nodes("a c"), "c");
  assert.deepEqual([replaced.primary, replaced.standby, hasCurrentCopy(replaced)], ["a", "c", false]);
  assert.deepEqual(nextPlacement(both, nodes("a b", "a"), "b"), both);
  assert.deepEqual(nextPlacement(both, nodes("c"), "b"), both);
});

test("the standby replaces a removed primary, and possible data loss is recorded", () => {
  assert.deepEqual(nextPlacement(both, nodes("b c", "b"), "c"), both);
  assert.deepEqual(nextPlacement({ ...both, standbyState: disconnected }, nodes("b c"), "b"), {
    primary: "b",
  });
  assert.deepEqual(nextPlacement(withStaleCopy(both, "1"), nodes("b"), "b"), {
    primary: "b",
    lost: "a",
  });
  assert.match(
    describePlacement(nextPlacement(both, nodes("c"), "c"), nodes("c")).notes.join("\n"),
    /images may be missing/,
  );
});

test("pulls go to the standby first while the primary is down or failing", () => {
  assert.deepEqual(servingAddresses(both, nodes("a b")), ["a", "b"]);
  assert.deepEqual(servingAddresses(both, nodes("a b", "a")), ["b", "a"]);
  assert.deepEqual(servingAddresses({ ...both, primaryState: "port taken" }, nodes("a b")), ["b", "a"]);
});

test("the status reports a copy only if a complete copy is available", () => {
  const full = { ...withStaleCopy(both, "1"), standbyState: "disk full" };
  assert.match(describePlacement(both, nodes("a b", "a")).error!, /b serves pulls.*move" on b/);
  assert.match(
    describePlacement(full, nodes("a b", "a")).error!,
    /no other node has all images.* until a is back/,
  );
  assert.match(describePlacement(full, nodes("a b")).notes[1] ?? "", /no complete copy on b \(disk full\)/);
  assert.match(
    describePlacement(both, nodes("a b", "b")).notes[1] ?? "",
    /not Ready.*losing that node loses the images/,
  );
});

test("nodes accept only IP addresses from the Service's annotation", () => {
  const annotations = { [addressesAnnotation]: '192.0.2.1,name.test,192.0.2.2"\nskip_verify = true' };
  assert.deepEqual(addressesIn({ metadata: { annotations } }), ["192.0.2.1"]);
});
