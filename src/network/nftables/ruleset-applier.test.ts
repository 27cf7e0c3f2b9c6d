import assert from "node:assert/strict";
import { test } from "node:test";

import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { compileIPv6Ban } from "#network/policy/compile-policies.ts";
import { ProcessError, run as runProcess } from "#lib/host/subprocess.ts";
import type { Runner } from "#network/kernel/tools.ts";
import { RulesetApplier } from "./ruleset-applier.ts";
import { emptyRuleset, renderRuleset } from "./ruleset.ts";
import type { Ruleset } from "./ruleset.ts";
import { Quarantine } from "./quarantine.ts";

const table = "ip test";

function withRule(rule: string): Ruleset {
  return { ...emptyRuleset(table), chains: new Map([["all", { rules: [rule] }]]) };
}

/** A fake nft that tracks only whether the table exists and which scripts were applied. */
function fakeNft() {
  const nft = { exists: false, fails: false, applied: [] as string[] };
  const run = async (_command: string, _args: readonly string[], { input = "" } = {}) => {
    if (nft.fails) throw new Error("rejected");
    nft.applied.push(input);
    nft.exists = true;
    return "";
  };
  return { nft, applier: new RulesetApplier(run, silentLogger, () => (nft.exists ? 1n : undefined)) };
}

test("the first apply writes the whole table, and later ones write only differences", async () => {
  const { nft, applier } = fakeNft();
  await applier.apply(withRule("accept"));
  await applier.apply(withRule("drop"));
  await applier.apply(withRule("drop"));
  assert.equal(nft.applied.length, 2);
  assert.match(nft.applied[0]!, /delete table ip test/);
  assert.equal(nft.applied[1], "flush chain ip test all\nadd rule ip test all drop\n");
});

test("the whole table is rewritten after a failure, or after another process removed it", async () => {
  const { nft, applier } = fakeNft();
  await applier.apply(withRule("accept"));
  nft.fails = true;
  await assert.rejects(applier.apply(withRule("drop")));
  nft.fails = false;
  await applier.apply(withRule("drop"));
  assert.match(nft.applied.at(-1)!, /delete table ip test/);
  nft.exists = false;
  await applier.apply(withRule("drop"));
  assert.equal(nft.applied.length, 3);
});

test("the IPv6 table is not considered lost after the last NetworkPolicy is deleted", async () => {
  let desired = compileIPv6Ban(true);
  let written: Ruleset | undefined;
  const run = async () => {
    written = desired;
    return "";
  };
  const readHandle = (_table: string, chain: string) =>
    written?.chains.get(chain)?.rules.length ? 1n : undefined;
  const applier = new RulesetApplier(run, silentLogger, readHandle);
  await applier.apply(desired);

  desired = compileIPv6Ban(false);
  assert.equal(await applier.apply(desired), "changed");
  assert.equal(applier.isLost(), false);
  assert.doesNotMatch(renderRuleset(desired), /drop/);
});

test("an object is quarantined if nft rejects its rules, but not if nft fails to start", async () => {
  const quarantinedWith = (shell: string) => {
    const failingScript = 'printf "/dev/stdin:1:1: Error: syntax error\\nthe rule\\n" >&2; exit 1';
    const run: Runner = async (_program, _args, { input = "" } = {}) =>
      input.includes("bad") ? runProcess(shell, ["-c", failingScript]) : "";
    return new Quarantine(run, { monotonicMs: () => 0 }).apply({
      apply: async (quarantined) =>
        quarantined.has("bad") ? [...quarantined] : Promise.reject(new Error("rejected")),
      keys: () => ["good", "bad"],
      compile: (keys) => withRule(keys.join()),
    });
  };
  assert.deepEqual(await quarantinedWith("/bin/sh"), [["bad", "nftables rejected its rules: syntax error"]]);
  await assert.rejects(quarantinedWith("/nonexistent"), ProcessError);
});
