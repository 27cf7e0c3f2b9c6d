import assert from "node:assert/strict";
import { test } from "node:test";
import { encodeFacts, parseFacts } from "./facts-encoding.ts";

test("facts keep the previous release's field names between nodes", () => {
  const host = { architecture: "x64", glibc: "2.36", nodeVersion: "26.0.0", freeBytes: 1 };
  const same = {
    ...host,
    name: "a",
    role: "worker",
    version: "1.0.0",
    installed: { version: "1.0.0" },
    staged: [],
  };
  const boot = { id: "1", isRebootRequired: true };
  const encoded = {
    ...same,
    trouble: "starting",
    hasWayBack: true,
    boot: { ...boot, obstacle: "no systemd" },
  };
  const facts = parseFacts(encoded, "a");
  assert.deepEqual(facts, {
    ...same,
    notReadyReason: "starting",
    canRollBack: true,
    boot: { ...boot, blocker: "no systemd" },
  });
  assert.deepEqual(encodeFacts(facts), encoded);

  const ready = { ...same, trouble: "", hasWayBack: false };
  assert.equal(parseFacts(ready, "a").notReadyReason, undefined);
  assert.deepEqual(encodeFacts(parseFacts(ready, "a")), ready);
});
