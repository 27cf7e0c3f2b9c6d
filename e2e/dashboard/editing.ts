/**
 * Tests the dashboard's object page with its actions, the YAML editor, and the history page, which reverts recent
 * changes. `alice` is an administrator's browser session, and `fixture.shop` runs kubectl in the sample application's
 * namespace.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { waitFor } from "../harness/harness.ts";
import type { Visitor } from "./browser.ts";
import type { DashboardFixture } from "./fixture.ts";
import { deployment, object, password, podSpec } from "./shop.ts";

/** Replaces the editor line that begins with `start`. */
export async function retype({ page }: Visitor, start: string, line: string): Promise<void> {
  await page.locator(".cm-line", { hasText: new RegExp(`^\\s*${start}`) }).click();
  for (const key of ["End", "Shift+Home"]) await page.keyboard.press(key);
  await page.keyboard.insertText(line);
}

export function editingCases(fixture: DashboardFixture): void {
  const waitForOutput = (args: string, expected: string) =>
    waitFor(args, async () => (await fixture.shop(args)) === expected);

  test("an object page shows related objects, conditions and events", async () => {
    const { alice } = fixture;
    await alice.go("object/deployments.apps/shop/web");
    for (const name of [
      /^ReplicaSet/,
      /^Pod Running/,
      /^Service web/,
      /^EndpointSlice/,
      /^Ingress shop/,
      /^Secret database/,
    ])
      await alice.page.getByRole("link", { name }).first().waitFor();
    await alice.sees("Available: True");
    await alice.sees("ScalingReplicaSet");
    await alice.inspect("object");
  });

  test("scale, restart, roll back, run a Job, delete", async () => {
    const { alice, kubectl } = fixture;
    const waiting = { ...podSpec("true"), schedulerName: "nobody" };
    const jobTemplate = { spec: { template: { spec: { ...waiting, restartPolicy: "Never" } } } };
    await kubectl.api.apply(
      deployment("idle", 0, waiting),
      object("batch/v1", "CronJob", "report", { spec: { schedule: "@yearly", jobTemplate } }),
    );
    await alice.go("object/deployments.apps/shop/idle");
    await alice.press("Scale");
    await alice.page.getByLabel("Replicas").fill("2");
    await alice.inspect();
    await alice.page.keyboard.press("Enter");
    await alice.sees("Scaled idle to 2.");
    await alice.press("Restart");
    await alice.press("Restart");
    const revision =
      "get deployment idle -o jsonpath={.spec.replicas},{.metadata.annotations.deployment\\.kubernetes\\.io/revision}";
    await waitForOutput(revision, "2,2");
    await alice.press("Roll back");
    await alice.sees("Revision 1");
    await alice.inspect();
    await alice.press("Roll back");
    await waitForOutput(`${revision},{.spec.template.metadata.annotations}`, "2,3,");
    await fixture.shop("rollout pause deployment idle");
    await alice.press("Resume rollout");
    await alice.sees("idle is no longer paused.");
    await alice.page.getByLabel("Views of this object").getByRole("link", { name: "History" }).click();
    await alice.page.getByRole("slider").waitFor();
    await alice.sees("shop/idle", ".changed");
    await alice.inspect();
    await alice.press("Delete");
    await alice.press("Delete");
    await waitForOutput("get deployment idle --ignore-not-found", "");
    await alice.go("object/cronjobs.batch/shop/report");
    await alice.press("Suspend");
    await alice.sees("Resume", "button");
    await alice.press("Run now");
    await alice.page.getByRole("heading", { name: /^report-manual-/, level: 1 }).waitFor();
  });

  test("a StatefulSet is rolled back, a node is cordoned, and the server's warnings are shown", async () => {
    const { alice, kubectl } = fixture;
    const { spec } = deployment("db", 0, podSpec("true")) as { spec: object };
    await kubectl.api.apply(object("apps/v1", "StatefulSet", "db", { spec }));
    await waitForOutput("get statefulset db -o jsonpath={.status.observedGeneration}", "1");
    await fixture.shop("set env statefulset/db A=b");
    await waitForOutput("get statefulset db -o jsonpath={.status.observedGeneration}", "2");
    await kubectl.ok(["label", "namespace", "shop", "pod-security.kubernetes.io/warn=restricted"]);
    await alice.go("object/statefulsets.apps/shop/db");
    await alice.press("Roll back");
    await alice.sees("Revision 1");
    await alice.press("Roll back");
    await waitForOutput("get statefulset db -o jsonpath={.spec.template.spec.containers[0].env}", "");
    await alice.sees('Warning: would violate PodSecurity "restricted:latest"');
    await alice.page.getByRole("status").getByRole("button", { name: "Close" }).click();
    await kubectl.ok(["label", "namespace", "shop", "pod-security.kubernetes.io/warn-"]);
    await fixture.shop("delete statefulset db");

    await alice.go("list/nodes");
    await alice.page.locator("tbody a").click();
    await alice.press("Cordon");
    await waitForOutput("get nodes -o jsonpath={.items[0].spec.unschedulable}", "true");
    await alice.press("Uncordon");
    await waitForOutput("get nodes -o jsonpath={.items[0].spec.unschedulable}", "");
  });

  test("the editor validates and completes fields, shows a diff, and keeps concurrent changes", async () => {
    const { alice } = fixture;
    await alice.go("object/configmaps/shop/settings/yaml");
    await alice.page.getByRole("textbox", { name: "Manifest" }).press("Control+End");
    await alice.page.keyboard.type("immutible: true");
    await alice.page.locator(".cm-lintRange-error", { hasText: "immutible" }).waitFor();
    await alice.press("Review changes");
    await alice.sees('unknown field "immutible"');
    await retype(alice, "immutible", "");
    await alice.page.keyboard.type("immu");
    await alice.page.getByRole("option", { name: "immutable" }).click();
    await alice.sees("ConfigMap.immutable");
    await alice.press("Discard");

    await retype(alice, "colour", "colour: green");
    await alice.inspect("editor");
    await fixture.shop('patch configmap settings -p {"data":{"colour":"red","size":"11"}}');
    await alice.page.reload();
    await alice.press("Review changes");
    await alice.sees("Another client changed data.colour while you were editing");
    await alice.sees('data.colour: "red" → "green"');
    await alice.inspect("difference");
    await alice.press("Save");
    await waitForOutput("get configmap settings -o jsonpath={.data}", '{"colour":"green","size":"11"}');
  });

  test("objects are created from a file and from the clipboard, and edits survive the object's deletion", async () => {
    const { alice } = fixture;
    const manifest = (name: string) =>
      `apiVersion: v1\nkind: ConfigMap\nmetadata: {name: ${name}, namespace: shop}\ndata:\n  note: first\n`;
    await alice.go("create");
    await alice.page
      .locator("input[type=file]")
      .setInputFiles({ name: "a.yaml", mimeType: "text/yaml", buffer: Buffer.from(manifest("notes")) });
    await alice.sees("name: notes");
    await alice.page.context().grantPermissions(["clipboard-read", "clipboard-write"]);
    await alice.page.evaluate(`navigator.clipboard.writeText(${JSON.stringify(manifest("Bad_Name"))})`);
    await alice.press("From the clipboard");
    await alice.sees("name: Bad_Name");
    await alice.press("Create objects");
    await alice.sees(/Failed ConfigMap Bad_Name: .*is invalid/);
    await alice.inspect("create");

    await alice.go("object/configmaps/shop/notes/yaml");
    await alice.sees("resourceVersion");
    await retype(alice, "note:", "note: second");
    await fixture.shop("delete configmap notes");
    await alice.sees("The object was deleted while you were editing it");
    await alice.page.reload();
    await alice.sees("Object not found.");
    await alice.press("Recreate");
    await waitForOutput("get configmap notes --ignore-not-found -o jsonpath={.data.note}", "second");
  });

  test("the history shows changes and their authors, rolls back and undeletes", async () => {
    const { alice } = fixture;
    await fixture.shop("label secret database tier=gold");
    await fixture.shop("delete secret database");
    await fixture.shop('patch configmap settings -p {"data":{"size":"12"}}');
    await alice.go("history");
    const card = (name: string) => alice.page.getByRole("listitem").filter({ hasText: name }).first();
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
    await alice.press("Roll back to this point");
    await alice.sees("1 object rolled back");
    await alice.sees("The object is the same as at the selected time.");
    await alice.page.getByRole("slider").press("ArrowLeft");
    await card("shop/database").getByRole("button", { name: "Undelete" }).click();
    await alice.sees("1 object restored");
    assert.equal(atob(await fixture.shop("get secret database -o jsonpath={.data.password}")), password);
    assert.equal(await fixture.shop("get configmap settings -o jsonpath={.data.size}"), "11");

    await fixture.shop("create configmap brief --from-literal=a=b");
    await fixture.shop("annotate configmap brief --field-manager=somebody a=b");
    await fixture.shop("delete configmap brief");
    await alice.page.reload();
    await alice.page.getByLabel("Filter").fill("somebody");
    await alice.sees("3 changes to 1 object");
    await alice.press("Undelete");
    await waitForOutput("get configmap brief --ignore-not-found -o jsonpath={.metadata.annotations.a}", "b");
  });
}
