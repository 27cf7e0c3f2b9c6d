import assert from "node:assert/strict";
import { test } from "node:test";
import { clusterSettings } from "#kube/contracts/cluster-settings.ts";
import type { ConfigData, ConfigKey } from "#kube/contracts/config-key.ts";
import { hostTimeZone } from "#lib/host/time-zone.ts";
import { type ClusterState, findSetting, liveSettings } from "./settings.ts";

const declared = Object.values<ConfigKey>(clusterSettings);
const newData: ConfigData = {
  ...Object.fromEntries(
    declared.flatMap(({ key, type, initial }) => (initial ? [[key, type.format(initial)]] : [])),
  ),
  podFailoverSeconds: "20",
  "cronjob-time-zone": hostTimeZone(),
};

function cluster(data: ConfigData): ClusterState {
  return { data, status: { highAvailability: { voterTarget: 3 } } } as ClusterState;
}

test("every declared key is a setting, whose default can be set and is the value in a new cluster", () => {
  for (const each of declared) assert.equal(findSetting(each.key).configKey, each);
  for (const setting of liveSettings) {
    assert.match(setting.name, /^[a-z-]+$/);
    assert.equal(setting.parse(setting.initial), setting.initial, setting.name);
    assert.equal(setting.read(cluster(newData)), setting.initial, setting.name);
    assert.throws(() => setting.parse("nonsense"), /nonsense/, setting.name);
  }
});

test("values are accepted as in config.yaml, and another name gets advice", () => {
  assert.equal(findSetting("audit-log").parse("true"), "on");
  assert.equal(findSetting("pod-failover").parse("2m"), "120s");
  assert.throws(() => findSetting("daily-backup"), /did you mean "daily-backups"/);
  assert.throws(() => findSetting("mtu"), /with --mtu/);
  assert.throws(() => findSetting("ingress"), /is an add-on/);
  assert.throws(() => findSetting("constructor"), /unknown setting/);
});
