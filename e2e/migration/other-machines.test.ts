/** Moves a cluster of two nodes to two other machines, while a client keeps writing to its database. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { after, before, describe, it } from "node:test";
import { deployments } from "#kube/kinds/resources.ts";
import { exitCodes } from "#lib/base/errors.ts";
import { launcher, skipUnlessSlow, waitFor } from "../harness/harness.ts";
import { assertExtrasRun, deployExtras, runningExtras, staticPath, staticVolume } from "./extras.ts";
import { assertMigrated, assertSourceDataUnchanged, assertSourceInService } from "./source/assertions.ts";
import { skipUnlessSource, SourceCluster } from "./source/cluster.ts";
import { crd, manifest } from "./source/manifests.ts";
import { runningContainers, startOrdering, watchSingletons } from "./source/observers.ts";
import { readObjects, readSourceData } from "./source/shop-state.ts";
import type { Shop } from "./source/shop-state.ts";
import { deployShop } from "./source/shop.ts";
import { Target } from "./target.ts";

const phases = ["copy", "stop", "sync", "write", "compare"] as const;

for (const distribution of ["k3s", "microk8s"] as const)
  describe(`from ${distribution} to other machines`, { skip: skipUnlessSlow || skipUnlessSource }, () => {
    let source: SourceCluster;
    let shop: Shop;
    let target: Target;
    let worker: string;
    let sourceObjects: Shop["objects"] | undefined;
    const ontoOneNode = () => source.nodes.map(({ name }) => `--node=${name}=${target.host}`);

    before(async () => {
      source = await SourceCluster.start({ distribution, nodes: 2 });
      [shop, target] = await Promise.all([deployShop(source), Target.onNewMachine(source)]);
      [worker] = await Promise.all([target.addWorker(), deployExtras(shop)]);
    });
    after(() => source?.close());

    it("prints the plan, and refuses what cannot work before it changes anything", async () => {
      const containers = runningContainers();
      const plan = await target.migrate("--dry-run");
      assert.match(plan, new RegExp(`PVC shop/uploads .* n2:.* -> ${worker}`));
      assert.match(plan, /registry\.invalid\/shop\/postgres:17 from n1/);
      await target.assertRefuses(["--yes", "--ssh-user=nobody"], /failed to reach node n\d .* --ssh-user/);
      await target.assertRefuses(
        ["--yes", "--from=/var/lib/trivet/kubeconfig"],
        /this Trivet cluster itself/,
      );

      await target.kubectl.ok(["create", "deployment", "scaled", "--image=other", "--replicas=0"]);
      await target.assertRefuses(["--yes"], /already exist in Trivet: Deployment default\/scaled/);
      await target.kubectl.api.delete(deployments, "scaled");

      const policy = "crd.projectcalico.org/v1 GlobalNetworkPolicy";
      await source.apply(crd(policy, "Cluster"));
      await waitFor("the CRD", () => source.apply(manifest(policy, "deny")).then(() => true));
      await target.assertRefuses(["--yes"], /protections of GlobalNetworkPolicy deny/);
      await target.migrate("--dry-run", "--accept-lost-protections");
      await source.kubectl.ok(["delete", "-f", "-"], JSON.stringify(manifest(policy, "deny")));

      await source.mustRun(target.host, ["mkdir", "-p", `${staticPath}/mine`]);
      await target.assertRefuses(["--yes"], /my notes already exists on node/);
      await source.mustRun(target.host, ["rmdir", `${staticPath}/mine`]);

      await source.mustRun(target.host, [
        "mount",
        "--mkdir",
        "-t",
        "tmpfs",
        "-o",
        "size=16m",
        "small",
        "/run/small",
      ]);
      await target.assertRefuses(
        ["--yes", "--volume-parameter=directory=/run/small", ...ontoOneNode()],
        /has space for .* but the volumes need/,
        exitCodes.diskFull,
      );
      assert.equal(target.state, undefined);
      assert.deepEqual(runningContainers(), containers);
    });

    it("reports an unreachable source", async () => {
      const rule = ["OUTPUT", "-d", source.nodes[0]!.address, "-j", "REJECT"];
      await source.mustRun(target.host, ["iptables", "-I", ...rule]);
      await target
        .assertRefuses(["--yes"], /failed to reach the source's API/)
        .finally(() => source.mustRun(target.host, ["iptables", "-D", ...rule]));
    });

    it("reports a disk that fills up during the last copy, and can then abort", async () => {
      await source.mustRun(target.host, [
        "mount",
        "--mkdir",
        "-t",
        "tmpfs",
        "-o",
        "size=340m",
        "disk",
        "/run/disk",
      ]);
      const onDisk = ["directory=/run/disk", "enforcement=none"].map((each) => `--volume-parameter=${each}`);
      await target.assertRefuses([...onDisk, ...ontoOneNode()], /nothing was stopped/);
      await target.killIn("stop");
      await source.run(target.host, ["cp", "/dev/zero", "/run/disk/filler"]);
      await target.assertRefuses(
        [],
        /applications are down[^]*has no space for PVC shop/,
        exitCodes.diskFull,
      );
      await target.migrate("--abort");
      await assertSourceInService(shop);
      await source.mustRun(target.host, ["umount", "/run/disk"]);
    });

    for (const phase of phases)
      it(`aborts after a kill in the phase ${phase}`, async () => {
        using singletons = watchSingletons();
        const volumes = await target.trivet("volumes");
        const mayHaveWritten = phase === "write" || phase === "compare";
        await target.killIn(phase);
        if (mayHaveWritten) {
          await target.assertRefuses(["--abort"], /nothing was changed.*--yes/);
          await target.killWhen(["--abort", "--yes"], () => target.state?.aborting !== undefined);
          await target.assertRefuses(["--yes"], /an abort was interrupted/);
        }
        await target.trivet("migrate", "--abort");
        await assertSourceInService(shop);
        await assertExtrasRun(source.kubectl);
        assert.deepEqual(await runningExtras(target.kubectl), []);
        singletons.assertNeverRanTwice();
        if (!mayHaveWritten) return assert.equal(await target.trivet("volumes"), volumes);
        assert.match(await target.trivet("volumes"), /shop\/data-postgres-0/);
        assert.doesNotMatch(await target.kubectl.ok(["get", "services", "-A"]), /LoadBalancer/);
        await source.mustRun(target.host, ["rm", `${staticPath}/note`]);
      });

    it("aborts with --force while Trivet is shut down, and finishes when it responds", async () => {
      await target.killIn("compare");
      for (const host of [worker, target.host]) await source.mustRun(host, [launcher, "shutdown"]);
      await target.assertRefuses(["--abort", "--yes"], /add --force/);
      const { stdout } = await source.run(target.host, [launcher, "migrate", "--abort", "--yes", "--force"]);
      assert.match(stdout, /THE APPLICATIONS RUN TWICE/);
      await assertSourceInService(shop);
      for (const host of [target.host, worker]) await source.mustRun(host, [launcher, "start"]);
      assert.match(await target.trivet("migrate", "--abort"), /The migration is aborted/);
      assert.deepEqual(await runningExtras(target.kubectl), []);
      await assertExtrasRun(source.kubectl);
      await source.mustRun(target.host, ["rm", `${staticPath}/note`]);
    });

    it("continues after a kill in each phase, and loses nothing", async () => {
      using singletons = watchSingletons();
      await using ordering = startOrdering(shop, [source.nodes[0]!.address, target.address]);
      const containers = runningContainers();
      // No load balancer of the source serves this Service, but Trivet's does.
      const spec = {
        type: "LoadBalancer",
        selector: { app: "web" },
        ports: [{ port: 8099, targetPort: 8080 }],
      };
      await source.apply(manifest("v1 Service", "shop/pending", { spec }));
      sourceObjects = await readObjects(source.kubectl);
      await target.killIn("copy");
      await target.assertRefuses([], /nothing was stopped; confirm with --yes/);
      assert.deepEqual(runningContainers(), containers);

      // The volume outgrows even its enlarged copy.
      await source.mustRun("n2", ["sh", "-c", 'head -c 30M /dev/urandom > "$0/late"', shop.uploads.path]);
      shop.data = await readSourceData(shop);
      for (const phase of phases.slice(1)) {
        await target.killIn(phase);
        await target.assertNotOnDisk(shop.password);
      }
      const differences = await target.differences();
      assert.ok(
        differences.includes("port 8099 on the nodes (IPv4): closed -> open"),
        differences.join("\n"),
      );
      if (distribution === "k3s") {
        assert.equal(differences.length, 1, differences.join("\n"));
        assert.deepEqual(await Promise.all([8099, 80].map((port) => accepts(target.address, port))), [
          false,
          true,
        ]);
        await target.kubectl.ok([
          "patch",
          "service",
          "-n",
          "shop",
          "pending",
          "-p",
          '{"spec": {"type": "NodePort"}}',
        ]);
        assert.match(await target.migrate(), /migration is complete[^]*deletes .* volumes/);
        assert.doesNotMatch(await target.kubectl.ok(["get", "nodes", "-o", "yaml"]), /closed-ports/);
      } else assert.match(await target.migrate("--accept-differences"), /differences that you accepted/);

      await ordering.stop();
      singletons.assertNeverRanTwice();
      await assertMigrated(shop, target);
      await assertExtrasRun(target.kubectl);
      await target.kubectl.ok(["apply", "--server-side", "-f", "-"], JSON.stringify(staticVolume));
      assert.deepEqual(await runningExtras(source.kubectl), []);
      await assertSourceDataUnchanged(shop);
      assert.match(
        await target.migrate(),
        distribution === "k3s" ? /The migration is complete/ : /The migration has ended/,
      );
    });

    it("resumes the source after Trivet's nodes are lost", async () => {
      if (target.state === undefined) await target.migrate("--yes", "--accept-differences");
      const other = await Target.onNewMachine(source);
      await other.assertRefuses(["--yes"], /another migration has stopped the source/);
      for (const host of [target.host, worker]) await source.lab.kill(host);
      await other.assertRefuses(["--abort"], /no record of a migration/);
      await other.migrate("--abort", "--yes");
      await assertSourceInService({ ...shop, orders: [], objects: sourceObjects ?? shop.objects });
      await assertExtrasRun(source.kubectl);
    });
  });

function accepts(host: string, port: number): Promise<boolean> {
  const socket = connect({ host, port, signal: AbortSignal.timeout(3000) });
  return once(socket, "connect")
    .then(
      () => true,
      () => false,
    )
    .finally(() => socket.destroy());
}
