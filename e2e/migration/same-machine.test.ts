/** Replaces a single node with Trivet on the same machine, and then removes the old distribution. */
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { launcher, skipUnlessSlow } from "../harness/harness.ts";
import { assertExtrasRun, assertOwnClassWorks, deployExtras, staticPath } from "./extras.ts";
import {
  assertMigrated,
  assertServes,
  assertSourceDataUnchanged,
  assertSourceInService,
} from "./source/assertions.ts";
import { skipUnlessSource, SourceCluster } from "./source/cluster.ts";
import { startOrdering, watchSingletons } from "./source/observers.ts";
import type { Shop } from "./source/shop-state.ts";
import { deployShop } from "./source/shop.ts";
import { Target } from "./target.ts";

const phases = ["copy", "stop", "sync", "release", "start", "write", "compare"] as const;
const firewallRule = ["INPUT", "-p", "tcp", "--dport", "2323", "-j", "DROP"];
/** A volume that its CSI driver did not unmount, and the link of `snap alias`. */
const leftovers = `for layer in 1 2; do mount --mkdir --bind "$0" /var/lib/kubelet/plugins/left-mounted; done
  [ ! -e /snap/bin/microk8s ] || ln -s microk8s.kubectl /snap/bin/kubectl`;

for (const distribution of ["microk8s", "k3s"] as const)
  describe(
    `from ${distribution} on the same machine`,
    { skip: skipUnlessSource || (distribution === "k3s" && skipUnlessSlow) },
    () => {
      let source: SourceCluster;
      let shop: Shop;
      let target: Target;

      before(async () => {
        source = await SourceCluster.start({ distribution });
        shop = await deployShop(source);
        await deployExtras(shop);
        target = Target.onSameMachine(source);
      });
      after(() => source?.close());

      it("writes nothing in a dry run", async () => {
        const entries = readdirSync(target.dataDir);
        assert.match(await target.migrate("--dry-run"), /space needed for volumes on n1/);
        assert.deepEqual(readdirSync(target.dataDir), entries);
      });

      it("does not store the copies among the source's data", async () => {
        for (const directory of [source.distribution.storage.directory, staticPath])
          await target.assertRefuses(
            ["--dry-run", "--volume-parameter", `directory=${directory}`],
            /belongs to the source/,
          );
      });

      for (const phase of phases)
        it(`aborts after a kill in the phase ${phase}`, { skip: skipUnlessSlow }, async () => {
          using singletons = watchSingletons();
          await target.killIn(phase);
          await target.migrate("--abort", "--yes");
          if (phase === "write" || phase === "compare") {
            assert.notDeepEqual(readdirSync(join(target.dataDir, "storage")), []);
            await target.trivet("reset", "--yes");
          }
          await assertSourceInService(shop);
          await assertExtrasRun(source.kubectl);
          singletons.assertNeverRanTwice();
          assert.deepEqual(readdirSync(target.dataDir), ["ingress"]);
        });

      it("continues after a kill in each phase and a reboot, and survives the uninstaller", async () => {
        using singletons = watchSingletons();
        await using ordering = startOrdering(shop, [target.address]);
        // A reboot after the release would clear MicroK8s' leftover rules, which the migration must do.
        const rebootPhase = distribution === "k3s" ? "start" : "sync";
        for (const phase of phases) {
          await target.killIn(phase);
          await target.assertNotOnDisk(shop.password);
          if (phase === rebootPhase) {
            await source.reboot("n1");
            await source.mustRun("n1", ["iptables", "-A", ...firewallRule]);
          }
          if (phase === "sync") await source.mustRun("n1", ["sh", "-ec", leftovers, staticPath]);
        }
        if (distribution === "microk8s") {
          // Without RBAC, every account could do everything.
          const differences = await target.differences();
          assert.ok(differences.includes("ServiceAccount shop/reporter, list secrets: allowed -> denied"));
          assert.deepEqual(
            differences.filter((each) => !each.startsWith("ServiceAccount")),
            [],
          );
        }
        const output = await target.migrate(...(distribution === "microk8s" ? ["--accept-differences"] : []));

        await ordering.stop();
        singletons.assertNeverRanTwice();
        assert.deepEqual(await source.serviceState("n1"), { isActive: false, isEnabled: false });
        assert.doesNotMatch(await source.mustRun("n1", ["iptables-save"]), /KUBE-/);
        await source.mustRun("n1", ["iptables", "-C", ...firewallRule]);
        assert.doesNotMatch(await source.mustRun("n1", ["cat", "/proc/mounts"]), /left-mounted/);
        await source.mustRun("n1", ["test", "!", "-L", "/snap/bin/kubectl"]);
        await assertMigrated(shop, target);
        await assertExtrasRun(target.kubectl);
        await assertOwnClassWorks(shop, target.kubectl);
        await assertSourceDataUnchanged(shop);
        if (distribution === "microk8s")
          assert.match(
            await source.mustRun("n1", [
              "sh",
              "-c",
              '"$TRIVET_COMMANDS_PREFIX/bin/microk8s" kubectl get pods',
            ]),
            /bare .* Running/,
          );
        await source.mustRun("n1", ["touch", `${staticPath}/from-the-host`]);
        await target.kubectl.ok(["exec", "bare", "--", "cat", "/notes/from-the-host"]);

        const advice = /^ {2}(sudo trivet .*)$/m.exec(output)![1]!;
        await source.mustRun("n1", [
          "sh",
          "-c",
          advice.replaceAll("sudo trivet", launcher).replaceAll("sudo ", ""),
        ]);
        await assert.rejects(target.trivet("migrate", "--abort", "--yes"), /has been removed/);
        await assertServes(shop, target);
      });
    },
  );
