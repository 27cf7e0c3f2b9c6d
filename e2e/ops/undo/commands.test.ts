/** Tests the `undelete` and `rollback` commands on a node with real pods. */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, truncateSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { needs } from "#lib/testing/needs.test-support.ts";
import { demoImage } from "#ops/setup/demo.ts";
import { cliTools } from "../../../scripts/test-programs/clients.ts";
import { hasKubectl, must, root, skipUnlessRoot, waitFor } from "../../harness/harness.ts";
import { TestLab } from "../../harness/lab.ts";

const skip = skipUnlessRoot || (hasKubectl ? false : needs.debianPackages);

describe("undo on a node", { skip }, () => {
  let directory: string;
  let lab: TestLab;

  before(async () => {
    directory = mkdtempSync(join(tmpdir(), "trivet-undo-"));
    lab = await TestLab.up(1);
  });
  after(async () => {
    await TestLab.down();
    rmSync(directory, { recursive: true });
  });

  const kubectl = (line: string, input?: string) => lab.kubectl.ok(["-n", "shop", ...line.split(" ")], input);
  async function trivet(line: string, code = 0): Promise<string> {
    const outcome = await lab.exec("n1", ...line.split(" "));
    assert.equal(outcome.code, code, outcome.stdout + outcome.stderr);
    return outcome.stdout + outcome.stderr;
  }

  test("a namespace is restored with its addresses, data and rollout history", async () => {
    const manifest = readFileSync(join(import.meta.dirname, "shop.yaml"), "utf8")
      .replaceAll("IMAGE", demoImage)
      .replace("DIRECTORY", directory);
    await kubectl("apply --server-side -f -", manifest);
    await kubectl("wait --for=condition=Complete job/migrate --timeout=180s");
    await kubectl("set env deploy/web VERSION=2");
    await kubectl("rollout status deploy/web");
    const addresses = "get svc web -o jsonpath={.spec.clusterIP}:{.spec.ports[0].nodePort}";
    const before = await kubectl(addresses);
    await kubectl("delete namespace shop");

    assert.match(await trivet("undelete"), /ago +namespace\/shop +11 objects[^]*history reaches back to 20/);
    const dry = await trivet("undelete namespace shop --dry-run");
    assert.match(dry, /\+ persistentvolumeclaim\/data\n +note: the PVC binds to the retained volume disk/);
    assert.match(
      await trivet("undelete namespace shop", 1),
      /trivet: 12 objects to restore: confirm with "--yes"/,
    );
    assert.match(await trivet("undelete namespace shop --yes"), /12 objects restored/);

    await kubectl("rollout status deploy/web");
    assert.equal(await kubectl(addresses), before);
    assert.equal(await kubectl("exec deploy/web -- cat /data/log"), "migrated\n");
    assert.match(await kubectl("get job migrate"), /Complete +1\/1/);
    assert.match(await kubectl("rollout history deploy/web"), /\n1 .*\n2 /);
    assert.equal(await kubectl("get sa default -o jsonpath={.imagePullSecrets[0].name}"), "pull");
    await waitFor(
      "a new token",
      async () => (await kubectl("get secret token -o jsonpath={.data.token}")) !== "",
    );
    assert.match(await trivet("undelete ns/shop --yes"), /revision \d+\)\.\nNothing to restore/);
    // This apply would conflict if undelete had not restored the field managers.
    await kubectl("apply --server-side -f -", manifest.replace("blue", "red").replace("hunter2", "wrong"));
  });

  test("rollback shows a diff that hides Secret values, and reverts the change", async () => {
    const dry = await trivet("rollback -l app=web -n shop --dry-run");
    assert.match(
      dry,
      /~ configmap\/settings\n +data.colour: "red" -> "blue"\n +~ secret\/database\n +data.password: changed \(value hidden\)\n\n/,
    );
    await trivet("rollback -l app=web -n shop --yes");
    assert.equal(await kubectl("get secret database -o jsonpath={.data.password}"), btoa("hunter2"));
    assert.match(
      await trivet("rollback ns shop --to 2d", 1),
      /^trivet: 2d is too long ago: history reaches back to .*--from BACKUP/,
    );
  });

  test(
    "an uninstalled Helm release can be upgraded again",
    { skip: !cliTools.isInstalled && needs.condaForge },
    async () => {
      const env = { KUBECONFIG: lab.kubectl.kubeconfig, HOME: directory, HELM_NAMESPACE: "charts" };
      const helm = (...args: string[]) => must(cliTools.path("helm"), [...args, "--no-hooks"], { env });
      // Prevent the chart's pods from starting, so that none pulls an image.
      await kubectl("create namespace charts");
      await kubectl("create quota no-pods --hard=pods=0 -n charts");
      await helm("install", "a", `${root}/e2e/clients/helm/chart`);
      await helm("uninstall", "a");
      assert.match(await trivet("undelete all -n charts --yes"), /\+ deployment.apps\/a-web/);
      assert.match(
        await helm("upgrade", "a", `${root}/e2e/clients/helm/chart`, "--set", "extra=false,image=nginx:2"),
        /REVISION: 2/,
      );
    },
  );

  test("objects that are no longer in the history are restored from a backup", async () => {
    const file = join(directory, "backup");
    await trivet(`backup ${file}`);
    await trivet("backups now");
    await kubectl("delete cm/settings secret/database");
    assert.equal(
      await trivet("settings set undo-history=off --yes"),
      "undo-history: 7d -> off\nwarning: this removes all undo history on all nodes\n",
    );
    await trivet("undelete cm/settings secret/database -n shop --from latest --yes");
    assert.equal(await kubectl("get secret database -o jsonpath={.data.password}"), btoa("hunter2"));
    assert.equal(await kubectl("get cm settings -o jsonpath={.data.colour}"), "blue");
    truncateSync(file, 20_000);
    assert.match(await trivet(`undelete ns shop --from ${file} --yes`, 1), /^trivet: .*invalid backup.*\n$/);
  });
});
