/**
 * Each commit that CONTRIBUTING.md lists writes a data directory and a backup, and the current source must open both.
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { needs } from "#lib/testing/needs.test-support.ts";
import { supportedFormats } from "#datastore/store/format.ts";
import { readStoredFormat } from "#datastore/store/stored-format.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { hasKubectl, Kubectl, launcher, must, root, skipUnlessRoot, waitFor } from "../harness/harness.ts";
import { serveApi, serveApiWith } from "../harness/api-node.ts";
import { checkOut, earlierCommits, skipUnlessCommit } from "./upgrade/releases.ts";

const files = ["e2e/ops/undo/shop.yaml", "e2e/clients/helm/chart/crds"].map(
  (each) => `--filename=${join(root, each)}`,
);
const offer = { apiVersion: "shop.example/v1", kind: "Offer", metadata: { name: "a" }, spec: { percent: 5 } };

async function objectsOf(kubectl: Kubectl): Promise<KubeObject[]> {
  const listed = await kubectl.json<{ items: KubeObject[] }>(["get", ...files, "--show-managed-fields"]);
  return [...listed.items, await kubectl.json<KubeObject>(["get", "offer", "a", "--show-managed-fields"])];
}

/** New keys re-encrypt the Secrets, which gives them new resource versions. */
function withoutSecretVersions(objects: KubeObject[]): unknown[] {
  return objects.map((each) =>
    each.kind === "Secret" ? { ...each, metadata: { ...each.metadata, resourceVersion: "" } } : each,
  );
}

test("CONTRIBUTING.md lists the current format", () => {
  assert.equal(earlierCommits.at(-1)?.format, supportedFormats.max);
});

for (const { commit, format } of earlierCommits) {
  const skip = skipUnlessRoot || skipUnlessCommit(commit) || (!hasKubectl && needs.debianPackages);
  test(`data and a backup in format ${format} (${commit}) open without loss`, { skip }, async () => {
    await using stack = new AsyncDisposableStack();
    const directory = mkdtempSync("/var/tmp/trivet-formats-");
    stack.defer(() => rmSync(directory, { recursive: true }));
    const [kept, restored, rekeyed, backup] = ["kept", "restored", "rekeyed", "backup"].map((name) =>
      join(directory, name),
    );
    const earlier = await checkOut(commit, join(directory, "source"));

    const writing = stack.adopt(await serveApiWith(earlier, kept!), (node) => node.stop());
    const writer = new Kubectl(join(kept!, "kubeconfig"));
    await writer.ok(["apply", ...files]);
    await writer.ok(["wait", "--for=condition=Established", "crd", "--all"]);
    await writer.apply(offer);
    const written = await objectsOf(writer);
    const address = await writer.ok(["-n", "shop", "get", "service", "web", "-o=jsonpath={.spec.clusterIP}"]);
    await must(earlier, ["backup", backup!, "--data-dir", kept!]);
    await writing.stop();
    assert.equal(readStoredFormat(join(kept!, "replica/state.db")), format);

    await must(launcher, ["restore", backup!, "--data-dir", restored!, "--no-start"]);
    await must(launcher, ["restore", backup!, "--data-dir", rekeyed!, "--no-start", "--new-keys"]);
    for (const dataDir of [kept!, restored!, rekeyed!]) {
      const node = stack.adopt(await serveApi(dataDir), (each) => each.stop());
      const kubectl = new Kubectl(join(dataDir, "kubeconfig"));
      const opened = await objectsOf(kubectl);
      if (dataDir === rekeyed)
        assert.deepEqual(withoutSecretVersions(opened), withoutSecretVersions(written));
      else assert.deepEqual(opened, written);
      await kubectl.ok(["annotate", ...files, "opened=yes"]);
      await waitFor("the Service's IPAddress", async () =>
        (await kubectl.ok(["get", "ipaddress", address])).includes("services/shop/web"),
      );
      await node.stop();
    }
  });
}
