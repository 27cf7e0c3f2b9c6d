/** Tests custom add-ons through the CLI: each source type against one API server, and a leader failover. */
import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { after, test } from "node:test";
import { configMaps, customResourceDefinitions } from "#kube/kinds/resources.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { startMirror } from "#release/tools/mirror.test-support.ts";
import { cliTools } from "../../scripts/test-programs/clients.ts";
import { Kubectl, launcher, must, root, skipUnlessSlow, waitFor } from "../harness/harness.ts";
import { TestLab } from "../harness/lab.ts";
import { serveApi } from "../harness/api-node.ts";

const skip = cliTools.isInstalled ? false : needs.condaForge;
const home = mkdtempSync(join(tmpdir(), "trivet-custom-addons-"));
after(() => rmSync(home, { recursive: true }));

function write(files: Record<string, string>): void {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(home, path)), { recursive: true });
    writeFileSync(join(home, path), text);
  }
}

function configMap(name: string, value = "a"): string {
  return `apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: ${name}\ndata:\n  key: ${value}\n`;
}

test("manifests, a kustomization and charts", { skip }, async (context) => {
  const serving = await serveApi(`${home}/data`);
  context.after(() => serving.stop());
  const kubectl = new Kubectl(`${home}/data/kubeconfig`);
  const env = { HOME: home, TRIVET_DATA_DIR: `${home}/data` };
  const trivet = (line: string) => must("sh", ["-c", `cd && "$0" ${line} 2>&1`, launcher], { env });
  const valueOf = (name: string, namespace = "default") =>
    kubectl.ok(["get", "cm", name, "-n", namespace, "--ignore-not-found", "-o", "jsonpath={.data.key}"]);

  await context.test(
    "a directory is applied, pruned and removed, and invalid input changes nothing",
    async () => {
      write({ "site/a.yaml": configMap("a"), "site/more/b.yml": configMap("b"), "site/README.md": "text" });
      assert.match(await trivet("enable ./site"), /add ConfigMap default\/b\nsite is enabled/);
      assert.match(await trivet("addons"), /^site +enabled +Manifests from \/.*site$/m);
      write({
        "site/a.yaml": configMap("a", "new"),
        "site/more/b.yml": "a: b: c",
        "other/site/c.yaml": configMap("c"),
      });
      await assert.rejects(trivet("enable ./site"), /trivet: site\/more\/b.yml, line 1: /);
      await assert.rejects(trivet("enable other/site"), /add-on "site" was installed from/);
      assert.equal(await valueOf("a"), "a");
      write({ "site/kustomization.yaml": "resources: [a.yaml]" });
      assert.match(
        await trivet("enable ./site"),
        /change ConfigMap default\/a\n +remove ConfigMap default\/b/,
      );
      assert.deepEqual([await valueOf("a"), await valueOf("b")], ["new", ""]);
      const finalizers = (list: string) =>
        kubectl.ok(["patch", "cm", "a", "-p", `{"metadata": {"finalizers": ${list}}}`]);
      await finalizers('["example.com/slow"]');
      await assert.rejects(trivet("disable site --timeout 0"), /site is still waiting/);
      await waitFor("the reason", async () =>
        /site is waiting for the deletion of/.test(await trivet("status || true")),
      );
      await finalizers("null");
      await waitFor("the removal", async () => !(await trivet("addons")).includes("/site"));
      await trivet("enable ./site");
      assert.equal(await trivet("disable ./site"), "site is disabled\n");
      assert.equal(await valueOf("a"), "");
    },
  );

  await context.test("a chart from a repository, a registry and a file is the same add-on", async () => {
    const stableRandomValue = '{{ lookup "v1" "ConfigMap" "shop" "drawn" | dig "data" "key" (randAlpha 9) }}';
    write({
      "shop/Chart.yaml": "{apiVersion: v2, name: shop, version: 1.0.0, kubeVersion: ~1.37}",
      "shop/crds/offers.yaml": readFileSync(`${root}/e2e/clients/helm/chart/crds/offers.yaml`, "utf8"),
      "shop/templates/a.yaml": configMap("{{ .Release.Name }}", "{{ .Values.colour }}"),
      "shop/templates/b.yaml": configMap("drawn", stableRandomValue),
      "shop/templates/c.yaml": "{apiVersion: shop.example/v1, kind: Offer, metadata: {name: a}}",
      "red.yaml": "{colour: red, unused: true}",
      "size.yaml": "size: large",
    });
    await trivet("helm package shop");
    const { url, files } = await startMirror(context);
    const blob = (type: string, content: Buffer) => {
      const digest = `sha256:${hash("sha256", content)}`;
      files.set(`${url}/v2/shop/blobs/${digest}`, content);
      return { mediaType: `application/vnd.cncf.helm.${type}`, digest, size: content.length };
    };
    const layer = blob("chart.content.v1.tar+gzip", readFileSync(`${home}/shop-1.0.0.tgz`));
    const entry = {
      apiVersion: "v2",
      name: "shop",
      version: "1.0.0",
      urls: [`${url}/v2/shop/blobs/${layer.digest}`],
    };
    files.set(`${url}/index.yaml`, JSON.stringify({ apiVersion: "v1", entries: { shop: [entry] } }));
    const config = blob("config.v1+json", Buffer.from(JSON.stringify(entry)));
    const manifest = JSON.stringify({ schemaVersion: 2, config, layers: [layer] });
    const headers = {
      "content-type": "application/vnd.oci.image.manifest.v1+json",
      "content-length": manifest.length,
    };
    files.set(`${url}/v2/shop/manifests/1.0.0`, (_, response) =>
      response.writeHead(200, headers).end(manifest),
    );

    await trivet(`enable shop --repo ${url} --version 1.0.0 -n shop -f red.yaml`);
    assert.equal(await valueOf("shop", "shop"), "red");
    const generated = await valueOf("drawn", "shop");
    assert.equal(await trivet("enable shop-1.0.0.tgz -f red.yaml"), "shop is enabled\n");
    assert.match(
      await trivet(
        `enable ${url.replace("http", "oci")}/shop --plain-http --version 1.0.0 -f size.yaml --set colour=blue`,
      ),
      /reset the value unused\n/,
    );
    assert.deepEqual([await valueOf("shop", "shop"), await valueOf("drawn", "shop")], ["blue", generated]);
    rmSync(`${home}/size.yaml`);
    write({
      "shop/templates/a.yaml": configMap("shop", "{{ .Values.colour }}-{{ .Values.size }}"),
      "shop/templates/d.yaml": `{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data},
        spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}`,
    });
    await trivet("enable ./shop");
    assert.equal(await valueOf("shop", "shop"), "blue-large");
    assert.match(
      await trivet("disable shop"),
      /Namespace shop is kept: PersistentVolumeClaim shop\/data would be deleted.*shop\/data is kept: it holds data/s,
    );
  });

  await context.test("charts share the CRDs in crds/, and leave an existing one unchanged", async () => {
    const crd = readFileSync(`${root}/e2e/clients/helm/chart/crds/offers.yaml`, "utf8").replaceAll(
      "shop.example",
      "shared.example",
    );
    const [name, chart] = [
      "offers.shared.example",
      (id: string) => `{apiVersion: v2, name: ${id}, version: 1.0.0}`,
    ];
    write({
      "one/Chart.yaml": chart("one"),
      "one/crds/offers.yaml": crd,
      "two/Chart.yaml": chart("two"),
      "two/charts/sub/Chart.yaml": chart("sub"),
      "two/charts/sub/crds/offers.yaml": crd,
    });
    const read = (path: string) =>
      kubectl.ok(["get", "crd", name, "--ignore-not-found", "-o", `jsonpath={${path}}`]);
    await kubectl.ok(["create", "-f", `${home}/one/crds/offers.yaml`]);
    const uid = await read(".metadata.uid");
    assert.match(await trivet("enable ./one"), /use CustomResourceDefinition offers/);
    assert.equal(await read(".metadata.labels"), "");
    await trivet("disable one");
    assert.equal(await read(".metadata.uid"), uid);

    await kubectl.api.delete(customResourceDefinitions, name);
    assert.match(await trivet("enable ./one"), /add CustomResourceDefinition offers/);
    assert.match(await trivet("enable ./two"), /use CustomResourceDefinition offers/);
    await trivet("disable one");
    await waitFor("the second chart's CRD", async () => (await read(".metadata.labels")).includes('"two"'));
  });
});

test(
  "a new leader repairs an add-on after the installing node and the source directory are gone",
  { skip: skipUnlessSlow || skip },
  async (context) => {
    context.after(() => TestLab.down());
    const lab = await TestLab.up(3);
    const leader = await lab.leader();
    const other = lab.nodes.find(({ name }) => name !== leader)!.name;
    const trivet = (node: string, ...args: string[]) => lab.do("exec", node, "--", launcher, ...args);
    write({ "kept/a.yaml": configMap("a") });
    await trivet(leader, "enable", `${home}/kept`, "-n", "kept");
    rmSync(`${home}/kept`, { recursive: true });
    await lab.do("kill", leader);
    await lab.leader([leader]);
    lab.useApiServer(other);
    await lab.api.delete(configMaps, "kept/a");
    await waitFor("the repair", () => lab.kubectl.ok(["get", "configmap", "a", "-n", "kept"]));
    assert.ok((await lab.status(other)).addons.enabled.includes("kept"));
    await trivet(other, "disable", "kept");
    await waitFor(
      "the namespace's deletion",
      async () => !(await lab.kubectl.ok(["get", "ns"])).includes("kept"),
    );
  },
);
