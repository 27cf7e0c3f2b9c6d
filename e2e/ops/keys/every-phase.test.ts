/** Interrupts a key rotation in each of its phases, on three control-plane nodes, a worker and a witness. */
import { after, before, describe, test } from "node:test";
import { phases } from "#cluster/pki/phases.ts";
import { skipUnlessSlow } from "../../harness/harness.ts";
import { ownDisks, TestLab } from "../../harness/lab.ts";
import { Cluster, skipUnlessPrograms } from "./cluster.ts";
import { faults, interruptRotation } from "./interruptions.ts";
import { startWorkloads, waitForWorkloads } from "./workloads.ts";

for (const fault of faults)
  describe(`a key rotation completes if ${fault}`, { skip: skipUnlessSlow || skipUnlessPrograms }, () => {
    let cluster: Cluster;
    before(async () => {
      cluster = await Cluster.up(3, 1, 1, ["--etcd-api"], ownDisks);
      await cluster.trivet("n1", "enable", "registry");
      await startWorkloads(cluster);
    });
    after(() => TestLab.down());

    for (const phase of phases.filter((each) => each !== "done"))
      test(`in the phase ${phase}`, (t) => interruptRotation(t, cluster, fault, phase));

    test("and the pods work afterwards", () => waitForWorkloads(cluster));
  });
