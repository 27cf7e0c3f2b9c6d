import assert from "node:assert/strict";
import { mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { systemClock as clock } from "#lib/async/system-clock.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { watchSettings } from "./watch-settings.ts";
import { parseKubeletConfiguration } from "./kubelet-configuration.ts";
import { LiveSettings } from "./settings.ts";

const header = "apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\n";
const parse = (text: string) => parseKubeletConfiguration({ path: "/etc/k.yaml", text: header + text });

test("parses kubeadm's output and lists the ignored fields", () => {
  const { settings, warning } = parse(
    "cgroupDriver: systemd\nimageMinimumGCAge: 0s\nstaticPodPath: manifests\nlogging: {verbosity: 0}\n" +
      "runtimeRequestTimeout: 0s\ncpuCFSQuota: false\n" +
      "memorySwap: {}\nshutdownGracePeriod: 1m\nkubeReserved: {cpu: 1}\nclusterDNS: [10.96.0.10, 'fd00::a']",
  );
  assert.deepEqual(settings, {
    staticPodPath: "/etc/manifests",
    cpuCFSQuota: false,
    memorySwap: {},
    shutdownGracePeriod: 60_000,
    kubeReserved: { cpu: "1" },
    clusterDNS: ["10.96.0.10", "fd00::a"],
  });
  assert.match(warning ?? "", /are ignored: cgroupDriver, logging$/);
});

test("reports an error with its file and line", () => {
  const expectedErrors = {
    "maxPod: 3": ':3: maxPod: unknown field; did you mean "maxPods"?',
    "maxPods: many": ":3: maxPods: must be an integer",
    "evictionHard:\n  nodefs.available: 5%\n  memory.available: lots":
      ':5: evictionHard[memory.available]: "lots" is not a valid quantity',
    "evictionHard:\n  memory: 1Gi": ':4: evictionHard[memory]: Unsupported value: "memory"',
    "evictionHard: [a]": ":3: evictionHard: must be a map",
    "evictionSoft: {pid.available: 5%}": ":3: evictionSoft[pid.available]: Forbidden: needs a grace period",
    "kubeReserved: {memory: 5%}": ':3: kubeReserved[memory]: "5%" is not a valid quantity',
    "enforceNodeAllocatable: [kube-reserved]": ":1: kubeReservedCgroup: Required value",
    "imageGCLowThresholdPercent: 90": ":3: imageGCLowThresholdPercent: Invalid value: 90: must be less than",
    "shutdownGracePeriodCriticalPods: 5s": ":3: shutdownGracePeriodCriticalPods: Forbidden",
    "reservedSystemCPUs: 3-1": ':3: reservedSystemCPUs: Invalid value: "3-1"',
    "clusterDNS: [10.1]": ':3: clusterDNS[0]: Invalid value: "10.1"',
    "cpuCFSQuotaPeriod: 2s": ":3: cpuCFSQuotaPeriod: Forbidden: must be between 1ms and 1s",
    "runtimeRequestTimeout: -1s": ":3: runtimeRequestTimeout: Forbidden",
    "registerWithTaints: [{key: a, effect: Never}]":
      ':3: registerWithTaints[0].effect: Unsupported value: "Never"',
    "memorySwap: {swapBehavior: UnlimitedSwap}": ":3: memorySwap.swapBehavior: Unsupported value",
  };
  for (const [text, start] of Object.entries(expectedErrors))
    assert.throws(
      () => parse(text),
      ({ message }: Error) => message.startsWith(`/etc/k.yaml${start}`) || assert.fail(message),
    );
});

test("reports an invalid change and keeps the last valid settings, even after a restart", async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "settings-"));
  const [path, lastValidPath] = [join(directory.path, "kubelet.yaml"), join(directory.path, "kept")];
  const events: string[] = [];
  const start = async () => {
    const live = new LiveSettings();
    const reloader = await watchSettings(live, {
      path,
      lastValidPath,
      clock,
      logger: silentLogger,
      node: "n1",
      onEvent: (_type, reason) => events.push(reason),
      check: ({ maxPods }) => assert.ok(maxPods < 1000),
    });
    reloader.close();
    return { live, reloader };
  };
  assert.equal((await start()).live.current.maxPods, 110);
  writeFileSync(path, `${header}maxPods: 7\npodPidsLimit: 9`);
  const { live, reloader } = await start();
  const maxPodsAfter = async (text: string) => {
    writeFileSync(path, header + text);
    await reloader.reloadNow();
    return live.current.maxPods;
  };
  assert.equal(await maxPodsAfter("maxPods: 8"), 8);
  assert.equal(live.current.podPidsLimit, undefined);
  assert.equal(reloader.isFailing, false);
  assert.equal(await maxPodsAfter("maxPods: 1000"), 8);
  assert.equal(reloader.isFailing, true);
  assert.equal(await maxPodsAfter("maxPods: -1"), 8);
  assert.equal((await start()).live.current.maxPods, 8);
  assert.deepEqual(events, [
    "ConfigReloadFailed",
    "ConfigReloaded",
    "ConfigReloaded",
    ...Array(3).fill("ConfigReloadFailed"),
  ]);
});
