/**
 * Tests the dashboard's object page with its actions, and the YAML editor. `alice` is an administrator's browser
 * session, and `fixture.shop` runs kubectl in the sample application's namespace.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { configMaps } from "#kube/kinds/resources.ts";
import { waitFor } from "../harness/harness.ts";
import type { Visitor } from "./browser.ts";
import type { DashboardFixture } from "./fixture.ts";
import { deployment, object, podSpec } from "./shop.ts";

/** Replaces the editor line that begins with `start`. */
export async function retype({ page }: Visitor, start: string, line: string): Promise<void> {
  await page.locator(".cm-line", { hasText: new RegExp(`^\\s*${start}`) }).click();
  for (const key of ["End", "Shift+Home"]) await page.keyboard.press(key);
  await page.keyboard.insertText(line);
}

export function editingCases(fixture: DashboardFixture): void {
  const waitForOutput = (args: string, expected: string) =>
    waitFor(args, async () => (await fixture.shop(args)) === expected);
  const patchSettings = (data: object) => fixture.kubectl.api.patch(configMaps, "shop/settings", { data });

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
    const replicas = alice.page.getByLabel("Replicas");
    await replicas.fill("99999999999");
    assert.match(await replicas.evaluate((input) => input.validationMessage), /2147483647\.$/);
    // The server's error for this value quotes the whole patched object.
    await replicas.evaluate((input) => input.removeAttribute("max"));
    await alice.page.keyboard.press("Enter");
    await alice.sees(/^[^{]{1,50}cannot unmarshal number 99999999999[^{]{1,99}$/, "[role=alert]");
    await replicas.fill("2");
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
    await patchSettings({ colour: "purple" });
    await alice.press("Save");
    await alice.sees("Nothing was saved, because another client has changed the object");
    await alice.sees('data.colour: "purple" → "green"');
    assert.equal((await fixture.kubectl.api.get(configMaps, "shop/settings")).data?.["colour"], "purple");
    await alice.press("Save");
    await waitForOutput("get configmap settings -o jsonpath={.data}", '{"colour":"green","size":"11"}');
  });

  test("Ctrl+Z undoes only the user's own typing", async () => {
    const { alice } = fixture;
    await alice.go("object/configmaps/shop/settings/yaml");
    await alice.sees("colour: green", ".cm-line");
    await patchSettings({ theirs: "new" });
    await alice.sees("theirs: new", ".cm-line");
    await retype(alice, "colour", "colour: mine");
    await alice.sees("Unsaved changes.");
    for (const key of ["Control+z", "Control+z"]) await alice.page.keyboard.press(key);
    assert.match(await alice.page.locator(".cm-content").innerText(), /colour: green.*theirs: new/s);
    await alice.sees("The manifest updates live");
    await patchSettings({ theirs: null });
  });

  test("objects are created from a file and from the clipboard, and edits survive the object's deletion", async () => {
    const { alice } = fixture;
    const manifest = (name: string) =>
      `apiVersion: v1\nkind: ConfigMap\nmetadata: {name: ${name}, namespace: shop}\ndata:\n  note: first\n  dot: .\n  word: e1\n  hash: 12e4567\n  place: café\n`;
    const pickFile = (buffer: Buffer) =>
      alice.page.locator("input[type=file]").setInputFiles({ name: "a.yaml", mimeType: "text/yaml", buffer });
    await alice.go("create");
    await pickFile(Buffer.from(manifest("notes"), "latin1"));
    await alice.sees("UTF-8", "[role=alert]");
    await pickFile(Buffer.from(`\ufeff${manifest("notes")}`, "utf16le"));
    await alice.sees("name: notes");
    await alice.page.context().grantPermissions(["clipboard-read", "clipboard-write"]);
    await alice.page.evaluate(`navigator.clipboard.writeText(${JSON.stringify(manifest("Bad_Name"))})`);
    await alice.press("From the clipboard");
    await alice.sees("name: Bad_Name");
    await alice.press("Create objects");
    await alice.sees(/Failed ConfigMap Bad_Name: .*is invalid/);
    await alice.inspect("create");
    assert.deepEqual((await fixture.kubectl.api.get(configMaps, "shop/notes")).data, {
      note: "first",
      dot: ".",
      word: "e1",
      hash: "12e4567",
      place: "café",
    });
    await alice.page.getByRole("textbox", { name: "Manifest" }).clear();

    await alice.go("object/configmaps/shop/notes/yaml");
    await alice.sees("resourceVersion");
    await retype(alice, "note:", "note: second");
    await fixture.shop("delete configmap notes");
    await alice.sees("The object was deleted while you were editing it");
    await alice.page.reload();
    await alice.sees("Object not found.");
    await alice.undo("Undelete", "1 object restored");
    await alice.press("Review changes");
    await alice.sees('data.note: "first" → "second"');
    await alice.press("Save");
    await waitForOutput("get configmap notes --ignore-not-found -o jsonpath={.data.note}", "second");
  });
}
