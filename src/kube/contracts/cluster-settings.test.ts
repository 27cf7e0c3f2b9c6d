import assert from "node:assert/strict";
import { test } from "node:test";
import { clusterSettings, settingsRules } from "./cluster-settings.ts";
import { valueIn } from "./config-key.ts";
import type { ConfigKey } from "./config-key.ts";
import { disabledLoops } from "./controller-selection.ts";

const rules = settingsRules(() => false);
const all: ConfigKey[] = Object.values(clusterSettings);

test("every default can be stored and read back, and applies instead of a missing or invalid value", () => {
  for (const setting of all) {
    const { key, type, default: value } = setting;
    if (value !== undefined) assert.equal(type.parse(type.format(value!)), value, key);
    // Any word is a valid name.
    const invalid = ["", "OFF", ...(setting === clusterSettings.clusterName ? ["a.b"] : ["true", "0s"])];
    for (const data of [undefined, ...invalid.map((text) => ({ [key]: text }))])
      assert.equal(valueIn(data, setting), value, key);
  }
});

test("canonicalizes the API address, and drops an invalid one so that it cannot end up in a certificate", () => {
  assert.deepEqual(
    ["2001:DB8:0::7", "192.0.2.7", "fe80::7%eth0", ""].map((text) =>
      valueIn({ "api-address": text }, clusterSettings.apiAddress),
    ),
    ["2001:db8::7", "192.0.2.7", undefined, undefined],
  );
});

test("controllers takes upstream's names and aliases, and warns about what Trivet depends on", () => {
  assert.deepEqual(disabledLoops("*"), []);
  assert.deepEqual(disabledLoops("*, -nodelifecycle,-scheduler,job,-job"), ["node-controller", "scheduler"]);
  assert.ok(!disabledLoops("job").includes("job-controller"));
  assert.ok(disabledLoops("job").includes("cronjob-controller"));
  for (const text of ["", "*,-jobs", "-*", "*,-fencing-controller"])
    assert.match(rules.errorsOf("controllers", text)!.join(), /NAME is one of .*, job-controller, /);
  assert.deepEqual(rules.warningsOf!({ controllers: "*,-job,-nodeipam" }), [
    "node-ipam-controller is disabled, so new nodes get no pod addresses",
  ]);
});
