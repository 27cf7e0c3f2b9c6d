/**
 * Denies a node with all add-ons each resource in turn, under a mixed load. The node must refuse work with a clear error,
 * still delete, and recover without a restart. FUZZ_SEED selects the order and the moments. The slow tier repeats each
 * shortage, and lets some outlast the timers that run once a minute.
 */
import assert from "node:assert/strict";
import { cpSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { addonsPath } from "#addons/manager/route.ts";
import { updateEnabledAddons } from "#addons/manager/state.ts";
import { binaryName, findRegistryBinary } from "#addons/registry/binary.ts";
import { updateNodeSettings } from "#cluster/state/node-settings.ts";
import { providedRoot } from "#ingress/node/installation.ts";
import { addonNames } from "#kube/contracts/addons.ts";
import { pods } from "#kube/kinds/resources.ts";
import { nodeService, openLab } from "#lab/lab.ts";
import { sleep } from "#lib/async/wait.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { readStat } from "#lib/host/processes.ts";
import { seed } from "#lib/testing/fast-check.test-support.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { readPidAvailability } from "#node/kubelet/node/machine.ts";
import { SeededRandom } from "#sim/seeded-random.ts";
import { ingressPrograms } from "../../../scripts/test-programs/ingress.ts";
import { registryCache } from "../../../scripts/test-programs/registry.ts";
import { isSlowTier, skipUnlessRoot, waitFor } from "../../harness/harness.ts";
import { TestLab } from "../../harness/lab.ts";
import { skipUnlessNginx } from "../../ingress/stage.ts";
import { Application, clearError, ObjectLoad } from "./load.ts";
import { shortages, tenantPod } from "./shortages.ts";
import type { Scene } from "./shortages.ts";

type ShortageName = keyof typeof shortages;

const registryBinary = findRegistryBinary(registryCache);
const skip = skipUnlessRoot || skipUnlessNginx || (registryBinary === undefined && needs.debianPackages);
const kubeletConfig = {
  apiVersion: "kubelet.config.k8s.io/v1beta1",
  kind: "KubeletConfiguration",
  evictionPressureTransitionPeriod: "1s",
};

test(`a node survives each shortage (seed ${seed})`, { skip }, async (t) => {
  const registry = join("/usr/local/bin", binaryName);
  t.after(async () => {
    await TestLab.down();
    for (const path of [providedRoot, registry]) rmSync(path, { recursive: true, force: true });
  });
  // Lab hosts share /usr/local.
  cpSync(ingressPrograms.nginxTree, providedRoot, { recursive: true, verbatimSymlinks: true });
  if (registryBinary !== registry) cpSync(registryBinary!, registry);
  const { api, nodes } = await TestLab.up(1, 0, 0, [], ["--disk-size", "2048"]);
  const { address, dataDir } = nodes[0]!;
  const lab = await openLab();
  writeFileSync(join(dataDir, "kubelet.json"), JSON.stringify(kubeletConfig), { mode: 0o600 });
  updateNodeSettings(dataDir, { "kubelet-config": "/var/lib/trivet/kubelet.json" });
  await lab.stop("n1");
  await lab.start("n1");
  await waitFor("the node", () => api.text("/api/v1/nodes/n1/proxy/healthz").catch(() => undefined));
  const { pid } = lab.host("n1").services[nodeService]!.process!;

  const random = new SeededRandom(seed);
  const names = Object.keys(shortages) as ShortageName[];
  const order = new Map(names.map((name) => [name, name === "descriptors" ? 0 : random.fraction()]));
  // Descriptors come first, while most code has yet to be loaded.
  const rounds = names.toSorted((a, b) => order.get(a)! - order.get(b)!);
  if (isSlowTier) rounds.push(...Array.from({ length: 15 }, () => random.pick(names)!));
  await api.withClient(async (client) => {
    for (const [round, name] of rounds.entries()) {
      const load = new ObjectLoad(client, new SeededRandom(seed, `load ${round}`));
      let hasPassed = false;
      await t.test(`round ${round}: ${name}`, async (each) => {
        each.after(() => load.stop());
        await runRound({ lab, api, client, load, address, pid }, name, round, random);
        hasPassed = true;
      });
      assert.ok(readStat(pid), "the node has exited");
      if (!hasPassed) break;
    }
  });
});

async function runRound(
  scene: Scene,
  name: ShortageName,
  round: number,
  random: SeededRandom,
): Promise<void> {
  const { api, client, load, address } = scene;
  const shortage = shortages[name];
  if (shortage.tenant !== undefined) await startTenant(scene, shortage.tenant);
  await load.write("old", 100_000);
  const restarted = random.pick(["dashboard", "ingress", "mdns", "metrics", "pod-certificates", "registry"]);
  await updateEnabledAddons(client, (enabled) => enabled.difference(new Set([restarted])));
  const applications = [0, 1].map((at) => new Application(`web-${round}-${at}`, 9000 + 2 * round + at));
  const submit = async (): Promise<void> => {
    await updateEnabledAddons(client, () => new Set(addonNames));
    for (const each of applications) await each.create(client);
  };

  // The shortage interrupts the start of one application, and precedes that of the other.
  await applications[0]!.create(client);
  await sleep(random.between(0, 2000));
  {
    await using stack = new AsyncDisposableStack();
    await shortage.deny(scene, stack);
    await submit().catch((error: unknown) => assert.match(errorMessage(error), clearError));
    await sleep(isSlowTier && random.chance(0.2) ? 65_000 : random.between(2000, 11_000));
    await shortage.check(scene);
    await load.delete("old");
  }

  await waitFor("the node to accept work", () =>
    submit().then(
      () => true,
      () => false,
    ),
  );
  for (const each of applications) await each.waitUntilServed(api, address);
  let states = "";
  await waitFor("all add-ons to run", async () => {
    states = await api.text(addonsPath);
    return !/"running":false|"error":/.test(states);
  }).catch((cause: unknown) => assert.fail(new Error(states, { cause })));
  await load.stop();
  await load.verify();
  for (const each of applications) await each.delete(client);
  if (await api.find(pods, "tenant")) await client.delete(pods, "default", "tenant");
  await api.waitForDeletion(pods, {});
}

async function startTenant({ api, lab }: Scene, script: string): Promise<void> {
  await waitFor("the default ServiceAccount", () => api.apply(tenantPod(script)).catch(() => undefined));
  const { uid } = (await api.waitForReadyPod("tenant")).metadata;
  const limit = await lab.mustRun("n1", [
    "sh",
    "-c",
    `find /sys/fs/cgroup -path '*/pod${uid}/pids.max' -exec cat {} +`,
  ]);
  assert.equal(Number(limit), Math.floor((await readPidAvailability()).capacity / 2));
}
