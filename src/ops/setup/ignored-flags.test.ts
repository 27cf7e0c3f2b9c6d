import assert from "node:assert/strict";
import { test } from "node:test";
import { defaultPorts, defaultSettings } from "#cluster/state/defaults.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { ignoredFlagWarnings } from "./ignored-flags.ts";

const existing: NodeIdentity = {
  format: 1,
  name: "n1",
  role: "control-plane",
  address: "10.0.0.1",
  failureDomain: "",
  ports: defaultPorts,
  settings: { ...defaultSettings, voters: 5 },
  endpoints: [],
  state: "ready",
};

test("a second up with the same flags, or with none, produces no warning", () => {
  assert.deepEqual(ignoredFlagWarnings(existing, {}), []);
  assert.deepEqual(ignoredFlagWarnings(existing, { voters: 5, name: "n1", "api-port": 16443 }), []);
});

test("each flag that an existing node ignores produces a warning with a hint", () => {
  const lines = ignoredFlagWarnings(
    existing,
    { voters: 7, address: "10.0.0.2", "failure-domain": "rack-b" },
    { endpoints: ["https://e:2379"], prefix: "/trivet/" },
  );
  assert.deepEqual(lines, [
    '--address is ignored: the current value is 10.0.0.1; use "trivet restart --address"',
    "--failure-domain is ignored: the current value is empty; the flag applies only to a new node",
    '--voters is ignored: the cluster already exists; use "trivet settings set voters=7"',
    "--datastore is ignored: an existing cluster cannot change its datastore",
  ]);
});

test("a wrong datastore can be corrected until the first node has started", () => {
  const datastore = { endpoints: ["https://wrong:2379"], prefix: "/trivet/" };
  const creating: NodeIdentity = {
    ...existing,
    state: "creating",
    settings: { ...existing.settings, datastore },
  };
  const right = { ...datastore, endpoints: ["https://right:2379"] };
  assert.deepEqual(ignoredFlagWarnings(creating, {}, right), []);
  assert.equal(ignoredFlagWarnings({ ...creating, state: "ready" }, {}, right).length, 1);
});

test("a certificate flag for the external etcd is not ignored silently", () => {
  assert.deepEqual(ignoredFlagWarnings(existing, { "datastore-ca": "/new.pem" }), [
    "--datastore-ca is ignored: the cluster already exists; declare the datastore in config.yaml",
  ]);
});
