/** Tests how a replicated volume's health is shown. The test writes the nodes' part of the status, so it needs no DRBD. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { replicatedVolumeCrd } from "#storage/replication/plan/crd.ts";
import { replicatedVolume } from "#kube/kinds/storage/replicated-volume.test-support.ts";
import { datastoreIdPath } from "#kube/kinds/storage/replicated-volume.ts";
import { Visitor } from "./browser.ts";
import type { DashboardFixture } from "./fixture.ts";
import { tokenOf } from "./shop.ts";

const crd = "crd/replicatedvolumes.storage.trivet.dev";

export function volumeCases(fixture: DashboardFixture): void {
  test("shows a degraded replicated volume, as status and the metrics do", async (t) => {
    const { kubectl } = fixture;
    await kubectl.api.apply(replicatedVolumeCrd());
    t.after(() => kubectl.ok(["delete", crd]));
    await kubectl.ok(["wait", "--for=condition=Established", crd]);
    const primary = await kubectl.ok(["get", "nodes", "-o", "jsonpath={.items[0].metadata.name}"]);
    const { id } = JSON.parse(await kubectl.api.text(datastoreIdPath)) as { id: string };
    const { spec, status } = replicatedVolume("db", { primary, current: [primary], datastoreId: id });
    await kubectl.api.apply({
      apiVersion: "storage.trivet.dev/v1",
      kind: "ReplicatedVolume",
      metadata: { name: "db" },
      spec,
    });
    await kubectl.ok([
      "patch",
      "rv/db",
      "--subresource=status",
      "--type=merge",
      "-p",
      JSON.stringify({ status }),
    ]);

    const visitor = await Visitor.of(fixture.browser, fixture.server);
    t.after(() => visitor.close());
    await visitor.go();
    await visitor.signIn(await tokenOf(kubectl, "alice"));
    await visitor.page.getByText("replicated volumes healthy").click();
    await visitor.sees("Degraded", "td");
    assert.match((await fixture.trivet("status")).stdout, /replicated volumes: 1 degraded/);
    assert.match(await kubectl.api.text("/metrics/controllers"), /volume="db",phase="Degraded"\} 1/);
  });
}
