import assert from "node:assert/strict";
import { test } from "node:test";
import { disabledPlugins, parseFlags } from "./flags.ts";

const parse = (...args: string[]) => parseFlags(args, "/suite");

test("flags may be repeated, relative, without a value, or followed by their value", () => {
  const args = ["--authorization-mode=Node", "", "--authorization-mode", "RBAC", "--cert-dir=certs"];
  args.push("--secure-port=1", "--secure-port=2", "--allow-privileged", "-v=4", "--insecure-port=0");
  args.push("--service-node-port-range=100-200", "--bind-address=::1");
  args.push("--service-cluster-ip-range=10.0.0.0/24", "--service-cluster-ip-range=fd00::/108");
  assert.deepEqual(parse(...args), {
    flags: {
      "authorization-mode": ["Node", "RBAC"],
      "cert-dir": "/suite/certs",
      "secure-port": 2,
      "allow-privileged": true,
      "service-node-port-range": { first: 100, last: 200 },
      "bind-address": "::1",
      "service-cluster-ip-range": "10.0.0.0/24,fd00::/108",
    },
    warnings: [],
  });
});

test("what Trivet cannot honor is never ignored silently", () => {
  const errors = {
    "--token-auth-file=tokens": /--token-auth-file is not supported/,
    "--constructor": /--constructor is not supported/,
    "--insecure-port=8080": /--insecure-port is not supported/,
    "--allow-privileged=false": /--allow-privileged cannot be turned off/,
    "--bind-address=0.0.0.0": /--bind-address must be a loopback address/,
    "--authorization-mode=RBAC,Webhook": /--authorization-mode .*Webhook/,
    "--enable-admission-plugins=AlwaysPullImages": /--enable-admission-plugins .*AlwaysPullImages/,
    "--service-node-port-range=200-100": /--service-node-port-range .*200-100/,
    stray: /"stray" is not a flag/,
  };
  for (const [arg, message] of Object.entries(errors)) assert.throws(() => parse(arg), message);
  assert.match(parse("--feature-gates=A=true").warnings.join(), /--feature-gates=A=true is ignored/);
});

test("admission plugins have kube-apiserver's defaults, and Trivet's own cannot be disabled", () => {
  const disabled = (...args: string[]) => disabledPlugins(parse(...args).flags);
  assert.deepEqual(disabled(), ["NodeRestriction"]);
  assert.deepEqual(disabled("--enable-admission-plugins=NodeRestriction"), []);
  assert.deepEqual(disabled("--disable-admission-plugins=ServiceAccount,TrivetConfigMaps"), [
    "NodeRestriction",
    "ServiceAccount",
  ]);
  assert.throws(
    () => disabled("--enable-admission-plugins=Priority", "--disable-admission-plugins=Priority"),
    /both list Priority/,
  );
});
