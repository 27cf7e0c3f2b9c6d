import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { configuredSysctl } from "./sysctl-config.ts";

test("the last assignment applies, in the order of the files' names", (t) => {
  const root = temporaryDirectory(t);
  const after = (path: string, text: string) => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
    return configuredSysctl(["net.ipv4.ip_forward"], root);
  };
  assert.equal(
    after("etc/sysctl.conf", "#net.ipv4.ip_forward=1\nnet.ipv4.ip_forward_use_pmtu=1\n"),
    undefined,
  );
  assert.equal(after("usr/lib/sysctl.d/50-vpn.conf", "-net/ipv4/ip_forward = 1\n"), "1");
  assert.equal(after("etc/sysctl.d/10-early.conf", "net.ipv4.ip_forward=0\n"), "1");
  assert.equal(after("etc/sysctl.d/50-vpn.conf", ""), "0");
  assert.equal(after("etc/sysctl.d/60-old.conf.bak", "net.ipv4.ip_forward=1\n"), "0");
});
