import assert from "node:assert/strict";
import { test } from "node:test";
import { bootCleanRoots } from "../packages/clean-root.ts";
import { checkDebAsUser } from "./platform-check.ts";

test("the .deb passes the platform check on Debian 12", async (t) => {
  const [root] = await bootCleanRoots(t, "debian-12");
  const output = await checkDebAsUser(root);
  t.diagnostic(output);
  assert.match(output, /^system: Debian GNU\/Linux 12/m);
});
