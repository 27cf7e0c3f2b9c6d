/** Tests `trivet backups restore-volumes --replace` on a replicated volume, in three guests. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { needs } from "#lib/testing/needs.test-support.ts";
import { postgresPrograms } from "../../../scripts/test-programs/clients.ts";
import { GuestCluster } from "../../guests/cluster.ts";
import { skipUnlessRoot } from "../../harness/harness.ts";
import { Scenario } from "./scenario.ts";
import { enableReplication } from "./volume.ts";

const skip = skipUnlessRoot || (!postgresPrograms.isInstalled && needs.condaForge);
const cluster = new GuestCluster();
const trivet = (args: string): Promise<string> => cluster.guest("n1").must(`trivet ${args}`);

test("a backup replaces a replicated volume, and the previous one is kept", { skip }, () =>
  cluster.use(async () => {
    await enableReplication(cluster);
    await new Scenario(cluster).run(async (app) => {
      await app.start();
      const previousId = await app.volumeId();
      const source = await app.backUp();
      await app.write("second");
      await app.stop();

      await trivet(`backups restore-volumes latest ${source} --pvc ${app.namespace}/data --replace`);
      assert.notEqual(await app.volumeId(), previousId);
      await app.deploy(["data"]);
      assert.equal(await app.read(), "first");
      assert.match(await trivet("volumes"), new RegExp(`${previousId} .* orphaned`));

      // The new PersistentVolume is named after the previous volume, whose removal must not affect it.
      await trivet(`volumes remove ${previousId} --yes`);
      for (const guest of cluster.guests) await guest.must(`test ! -e /var/lib/trivet/storage/${previousId}`);
      await app.switchOver();
      assert.equal(await app.read(), "first");
    });
  }),
);
