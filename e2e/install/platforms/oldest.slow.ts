import assert from "node:assert/strict";
import { test } from "node:test";
import { hostPackages } from "#lib/host/programs.ts";
import { bootCleanRoots } from "../packages/clean-root.ts";
import { checkDebAsUser } from "./platform-check.ts";

/** The oldest supported glibc and nftables are between those of Debian 11 and 12. The .deb brings containerd and runc. */
const unavailable = new Set(["libc-bin", "nftables", "containerd", "runc"]);

test("the .deb passes the platform check with the oldest supported programs", async (t) => {
  const [root] = await bootCleanRoots(t, "oldest");
  t.diagnostic(await checkDebAsUser(root));

  for (const { debian, need, oldest, programs, versionFlag } of hostPackages) {
    const [name] = debian;
    if (oldest === undefined || unavailable.has(name) || !["required", "default", "base"].includes(need))
      continue;
    const installed = await root.must(
      versionFlag ? `${programs[0]} ${versionFlag}` : `dpkg-query --show ${name}`,
    );
    assert.match(installed, new RegExp(`(?<![\\d.])${RegExp.escape(oldest)}\\b`));
  }
});
