import assert from "node:assert/strict";
import { test } from "node:test";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import type { ConfigData, ConfigKey } from "#kube/contracts/config-key.ts";
import { type ClusterState, findSetting, liveSettings } from "./settings.ts";

const declared = Object.values<ConfigKey>(clusterSettings);

function cluster(data: ConfigData): ClusterState {
  return { data, status: { highAvailability: { voterTarget: 3 } } } as ClusterState;
}

test("every declared key is a setting, whose default can be set and applies without the key", () => {
  for (const each of declared) assert.equal(findSetting(each.key).configKey, each);
  for (const setting of liveSettings) {
    assert.match(setting.name, /^[a-z-]+$/);
    assert.equal(setting.parse(setting.default), setting.default, setting.name);
    assert.equal(setting.read(cluster({})), setting.default, setting.name);
    assert.throws(() => setting.parse("nonsense!"), /nonsense/, setting.name);
  }
});

test("values are accepted as in config.yaml, and another name gets advice", () => {
  assert.equal(findSetting("audit-log").parse("true"), "on");
  assert.equal(findSetting("pod-failover").parse("2m"), "120s");
  assert.throws(() => findSetting("daily-backup"), /did you mean "daily-backups"/);
  assert.throws(() => findSetting("apiAddress"), /was renamed to api-address/);
  assert.throws(() => findSetting("coredns-custom"), /was removed, and its behavior is always on/);
  assert.throws(() => findSetting("mtu"), /with --mtu/);
  assert.throws(() => findSetting("ingress"), /is an add-on/);
  assert.throws(() => findSetting("constructor"), /unknown setting/);
});
