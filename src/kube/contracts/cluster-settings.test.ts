import assert from "node:assert/strict";
import { test } from "node:test";
import { clusterSettings, settingsRules } from "./cluster-settings.ts";
import { valueIn } from "./config-key.ts";
import type { ConfigKey } from "./config-key.ts";
import { disabledLoops } from "./controller-selection.ts";

const all: ConfigKey[] = Object.values(clusterSettings);

test("every declared value can be stored and read back", () => {
  for (const { key, type, ...values } of all)
    for (const value of [values.default, values.initial, values.safe].flatMap((each) => each ?? []))
      assert.equal(type.parse(type.format(value)), value, key);
});

test("an invalid value leaves protections on, and everything else at its default", () => {
  for (const text of ["true", "", "OFF", "0s"]) {
    const changed = all.flatMap((each) => {
      const value = valueIn({ [each.key]: text }, each);
      return value === each.default ? [] : [[each.key, value]];
    });
    assert.deepEqual(Object.fromEntries(changed), {
      "audit-log": true,
      "priority-and-fairness": true,
      "private-images": true,
      "vxlan-filter": true,
      "volume-trash": "24h",
      "undo-history": "7d",
    });
  }
});

test("canonicalizes the API address, and drops an invalid one so that it cannot end up in a certificate", () => {
  assert.deepEqual(
    ["2001:DB8:0::7", "192.0.2.7", "fe80::7%eth0", ""].map((apiAddress) =>
      valueIn({ apiAddress }, clusterSettings.apiAddress),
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
    assert.match(settingsRules.errorsOf("controllers", text)!.join(), /NAME is one of .*, job-controller, /);
  assert.deepEqual(settingsRules.warningsOf!({ controllers: "*,-job,-nodeipam" }), [
    "node-ipam-controller is disabled, so new nodes get no pod addresses",
  ]);
});
