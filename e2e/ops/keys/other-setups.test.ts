/** Rotates the keys of a cluster that uses WireGuard, and of one that uses an external etcd. */
import { mkdtempSync, rmSync } from "node:fs";
import { after, before, describe, test } from "node:test";
import { startProgram } from "../../../scripts/test-programs/conda.ts";
import type { RunningProgram } from "../../../scripts/test-programs/conda.ts";
import { skipUnlessSlow } from "../../harness/harness.ts";
import { TestLab } from "../../harness/lab.ts";
import { Cluster, skipUnlessPrograms } from "./cluster.ts";
import { verifyLockOut } from "./lock-out.ts";
import { rotateUnnoticed, rotateWithout } from "./rotations.ts";
import { startWorkloads, waitForWorkloads } from "./workloads.ts";

const skip = skipUnlessSlow || skipUnlessPrograms;

describe("key rotation with WireGuard", { skip }, () => {
  let cluster: Cluster;
  before(async () => {
    cluster = await Cluster.up(3, 1, 1, ["--wireguard", "--etcd-api"]);
    await startWorkloads(cluster);
  });
  after(() => TestLab.down());

  test("a routine rotation disturbs nothing", (t) => rotateUnnoticed(t, cluster));

  test("nodes that were off return", async (t) => {
    await rotateWithout(t, cluster, ["n5", "n4", "n3"]);
    await waitForWorkloads(cluster);
  });

  test("a running node is locked out", (t) =>
    verifyLockOut(t, cluster, "n3", () => cluster.trivet("n1", "remove-node", "n3", "--lock-out", "--yes")));
});

describe("key rotation with an external etcd", { skip }, () => {
  let directory: string;
  let etcd: RunningProgram;
  let cluster: Cluster;
  before(async () => {
    const url = "http://10.66.0.1:23790";
    directory = mkdtempSync("/var/tmp/trivet-keys-etcd-");
    // Listen on all addresses of the test host, because the lab network does not exist yet.
    etcd = startProgram("etcd", directory, {
      "data-dir": `${directory}/data`,
      "listen-client-urls": "http://0.0.0.0:23790",
      "advertise-client-urls": url,
    });
    cluster = await Cluster.up(2, 1, 0, ["--datastore", url]);
    await startWorkloads(cluster);
  });
  after(async () => {
    await etcd.close();
    rmSync(directory, { recursive: true });
    await TestLab.down();
  });

  test("a routine rotation disturbs nothing", (t) => rotateUnnoticed(t, cluster));

  test("nodes that were off return", async (t) => {
    await rotateWithout(t, cluster, ["n3", "n2"]);
    await waitForWorkloads(cluster);
  });
});
