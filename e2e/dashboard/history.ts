/**
 * Tests the dashboard's History page and tab, which undelete objects and roll them back. `alice` is an administrator's
 * browser session, and `fixture.shop` runs kubectl in the sample application's namespace.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  configMaps,
  deployments,
  persistentVolumeClaims,
  persistentVolumes,
  pods,
} from "#kube/kinds/resources.ts";
import { waitFor } from "../harness/harness.ts";
import { Visitor } from "./browser.ts";
import type { DashboardFixture } from "./fixture.ts";
import { deployment, editorToken, object, password, podSpec } from "./shop.ts";

export function historyCases(fixture: DashboardFixture): void {
  const card = (name: string, { page } = fixture.alice) =>
    page.locator(".changed", { hasText: name }).first();

  test("the history shows changes and their authors, rolls back and undeletes", async () => {
    const { alice } = fixture;
    await fixture.shop("label secret database tier=gold");
    await fixture.shop("delete secret database");
    await fixture.shop('patch configmap settings -p {"data":{"size":"12"}}');
    await alice.go("history");
    await card("shop/settings")
      .getByText(/by \S*admin \(field manager kubectl-patch\)/)
      .first()
      .waitFor();
    await card("shop/database")
      .getByText(/by \S*admin/)
      .first()
      .waitFor();
    await alice.inspect("time-travel");
    await alice.page.getByRole("slider").press("End");
    await alice.sees("Nothing has changed since then.");
    await alice.page.getByRole("slider").press("ArrowLeft");
    await alice.sees('data.size: "11" → "12"');
    await alice.undo("Roll back to this point", "1 object rolled back");
    await alice.sees("The object is the same as at the selected time.");
    await alice.page.getByRole("slider").press("ArrowLeft");
    await alice.undo("Undelete", "1 object restored", card("shop/database"));
    assert.equal(atob(await fixture.shop("get secret database -o jsonpath={.data.password}")), password);
    assert.equal(await fixture.shop("get configmap settings -o jsonpath={.data.size}"), "11");

    await fixture.shop("create configmap brief --from-literal=a=b");
    await fixture.shop("annotate configmap brief --field-manager=somebody a=b");
    await fixture.shop("delete configmap brief");
    await alice.page.reload();
    await alice.page.getByLabel("Filter").fill("somebody");
    await alice.sees("3 changes to 1 object");
    await alice.undo("Undelete", "1 object restored");
    assert.equal(await fixture.shop("get configmap brief -o jsonpath={.metadata.annotations.a}"), "b");
  });

  test("a new object's history shows each change, with a button to roll it back", async () => {
    const { alice, kubectl } = fixture;
    for (const level of ["1", "2", "3"])
      await kubectl.api.apply(object("v1", "ConfigMap", "young", { data: { level } }));
    await alice.go("object/configmaps/shop/young/history");
    await alice.sees('data.level: "1" → "2"');
    await alice.sees('data.level: "2" → "3"');
    await alice.inspect();
    await alice.page.getByRole("button", { name: "Roll back", exact: true }).last().click();
    await alice.sees('data.level: "3" → "1"', "dialog");
    await kubectl.api.patch(configMaps, "shop/young", { data: { level: "4" } });
    await alice.press("Roll back");
    await alice.sees("Nothing was restored, because the cluster has changed");
    await alice.sees('data.level: "4" → "1"', "dialog");
    await alice.confirm("1 object rolled back");
    assert.deepEqual((await kubectl.api.get(configMaps, "shop/young")).data, { level: "1" });
  });

  test("Undelete restores the last state and a volume's data, or names the next step", async (t) => {
    const { alice, kubectl } = fixture;
    const { api } = kubectl;
    const [key, claimTitle] = ["shop/ledger", "PersistentVolumeClaim shop/ledger"];
    const selection = { namespace: "shop", labelSelector: "app=ledger" };
    const volumeMounts = [{ name: "data", mountPath: "/data" }];
    // Only the first start writes, so a later pod prints the same name only if it has the old data.
    const script = "test -e /data/owner || hostname > /data/owner; cat /data/owner; exec sleep 3600";
    await api.apply(
      object("v1", "PersistentVolumeClaim", "ledger", {
        spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "16Mi" } } },
      }),
      deployment("ledger", 1, {
        ...podSpec(script, { volumeMounts }),
        volumes: [{ name: "data", persistentVolumeClaim: { claimName: "ledger" } }],
      }),
    );
    async function readOwner(): Promise<{ pod: string; owner: string }> {
      await api.waitForAll(pods, "Ready", selection);
      const pod = (await api.list(pods, selection))[0]!.metadata.name!;
      return {
        pod,
        owner: await waitFor("the log", async () => (await api.logs(`shop/${pod}`)) || undefined),
      };
    }
    const { owner } = await readOwner();
    const volume = (await api.get(persistentVolumeClaims, key)).spec.volumeName!;
    await api.patch(deployments, key, { spec: { revisionHistoryLimit: 3 } });
    await api.delete(deployments, key);
    await api.delete(persistentVolumeClaims, key);
    await api.waitForDeletion(persistentVolumes, volume);

    const editor = await Visitor.of(fixture.browser, fixture.server);
    t.after(() => editor.close());
    await editor.go("history");
    await editor.signIn(await editorToken(kubectl));
    await card(claimTitle, editor).getByRole("button", { name: "Undelete" }).click();
    await editor.sees('ask an administrator to run "trivet undelete pvc ledger -n shop"');
    assert.ok(await editor.page.locator("dialog [type=submit]").isDisabled());
    await editor.inspect();

    await alice.go("history");
    await card(claimTitle).getByRole("button", { name: "Undelete" }).click();
    await alice.sees(`the PVC binds to volume ${volume} again, with its data`);
    await alice.inspect();
    assert.equal(await api.find(persistentVolumeClaims, key), undefined);
    await alice.confirm("2 objects restored");
    await alice.undo("Undelete", "2 objects restored", card("Deployment shop/ledger"));
    assert.equal((await api.get(deployments, key)).spec.revisionHistoryLimit, 3);
    const restored = await readOwner();
    assert.equal(restored.owner, owner);

    await api.delete(persistentVolumeClaims, key, { wait: false });
    await alice.press("Refresh");
    await card(claimTitle).getByRole("button", { name: "Undelete" }).click();
    await alice.sees(`run "kubectl -n shop delete pod ${restored.pod}"`);
    await api.delete(deployments, key);
    await api.waitForDeletion(persistentVolumeClaims, key);
    await alice.confirm("1 object restored");
    assert.equal((await api.waitForPhase(persistentVolumeClaims, key, "Bound")).spec.volumeName, volume);
  });
}
