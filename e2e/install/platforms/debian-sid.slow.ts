/** Imitates Ubuntu 26.04, which replaces GNU coreutils with uutils, and sudo with sudo-rs. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { bootCleanRoots } from "../packages/clean-root.ts";
import { checkDebAsUser } from "./platform-check.ts";

test("the .deb passes the platform check on Debian sid with uutils and sudo-rs", async (t) => {
  const [root] = await bootCleanRoots(t, "debian-sid");
  await root.must(`
    apt-get install -qq rust-coreutils sudo sudo-rs
    ln -sf /usr/lib/cargo/bin/sudo /usr/lib/cargo/bin/coreutils/* /usr/bin`);
  t.diagnostic(await checkDebAsUser(root));
  assert.match(await root.must("dd --version"), /uutils/);
  assert.match(await root.must("sudo --version 2>&1"), /sudo-rs/);
});
