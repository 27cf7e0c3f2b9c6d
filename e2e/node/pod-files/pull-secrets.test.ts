/** Tests pulls from private test registries through a real containerd. */
import assert from "node:assert/strict";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { digestsInArchive } from "#node/kubelet/images/archive-file.ts";
import { exportImages, importArchive } from "#node/kubelet/images/images.ts";
import { stageImage } from "#node/kubelet/image-sharing/staging.ts";
import type { PodSpec } from "#node/kubelet/types.ts";
import { missingContainers } from "../../harness/containers.ts";
import { must } from "../../harness/harness.ts";
import { startRegistry } from "./registry.ts";
import { shell, startScratchNode } from "./scratch-node.ts";
import type { ScratchNode } from "./scratch-node.ts";

describe("pull secrets", { skip: missingContainers, concurrency: true }, () => {
  const stack = new AsyncDisposableStack();
  const rightPassword = "open:sesame";
  let node: ScratchNode;
  let plain: string;

  before(async () => {
    node = await startScratchNode(stack, "10.199.92.0/24");
    plain = await startRegistry(stack, `me:${rightPassword}`);
    const secure = await startRegistry(stack, `me:${rightPassword}`, node.tls);
    const hosts = {
      [plain]: `server = "http://${plain}"`,
      "registry.test": `server = "https://${secure}"\nca = "ca.crt"`,
      "untrusted.test": `server = "https://${secure}"`,
    };
    for (const [host, settings] of Object.entries(hosts)) {
      const directory = join(node.directory, "containerd/certs.d", host);
      await mkdir(directory, { recursive: true });
      // containerd 1.6 rejects a file without a [host] table.
      await writeFile(join(directory, "hosts.toml"), `${settings}\n[host]\n`);
      await writeFile(join(directory, "ca.crt"), node.tls.ca);
    }
  });

  after(() => stack.disposeAsync());

  async function secret(name: string, server: string, password = rightPassword) {
    const flags = [`--docker-server=${server}`, "--docker-username=me", `--docker-password=${password}`];
    await node.kubectl.ok(["create", "secret", "docker-registry", name, ...flags]);
    return { name };
  }

  /** Returns "runs" or the container's state for each image. */
  async function pull(name: string, images: string[], spec: Partial<PodSpec>) {
    const containers = images.map((image, index) => ({
      name: `c${index}`,
      image,
      imagePullPolicy: "Always",
    }));
    const { status } = await node.run(name, { ...spec, containers });
    return status!.containerStatuses!.map(({ state }) => (state?.running ? "runs" : JSON.stringify(state)));
  }

  test("match a host with or without a port, over plain HTTP and over TLS with a private CA", async () => {
    const imagePullSecrets = [await secret("port", plain), await secret("host", "registry.test")];
    assert.deepEqual(await pull("hosts", [`${plain}/a:1`, "registry.test/a:1"], { imagePullSecrets }), [
      "runs",
      "runs",
    ]);
  });

  test("apply to image volumes", async () => {
    const { status } = await node.run("volume", {
      imagePullSecrets: [await secret("volume", plain)],
      volumes: [plain, "registry.test"].map((host, index) => ({
        name: `v${index}`,
        image: { reference: `${host}/volume:1`, pullPolicy: "Always" },
      })),
      containers: [
        shell({ volumeMounts: [{ name: "v0", mountPath: "/image" }] }),
        shell({ name: "other", volumeMounts: [{ name: "v1", mountPath: "/image" }] }),
      ],
    });
    assert.equal(await node.sh("volume", "ls /image"), "pause\n");
    assert.match(JSON.stringify(status?.containerStatuses?.[1]?.state), /ErrImagePull.*401 Unauthorized/);
  });

  test("protect pulled images from being shared, unless a complete archive is imported", async () => {
    const name = `${plain}/private:1`;
    await pull("private", [name], { imagePullSecrets: [await secret("private", plain)] });
    const at = (path: string) => join(node.directory, path);
    const location = {
      nodeName: "n1",
      dir: at("shared"),
      containerdDir: at("containerd"),
      socket: at("containerd/c.sock"),
    };
    await assert.rejects(
      stageImage(location, name, async () => new Set()),
      /pulled from a registry/,
    );
    const archive = at("private.tar");
    await exportImages(location.socket, archive, [name]);
    const stage = () => stageImage(location, name, () => digestsInArchive(archive));
    assert.equal((await stage()).name, name);
    const [{ Layers }] = JSON.parse(await must("tar", ["-xOf", archive, "manifest.json"])) as [
      { Layers: string[] },
    ];
    await must("tar", ["--delete", "-f", archive, ...Layers]);
    assert.deepEqual(await importArchive(location.socket, archive), [name]);
    await assert.rejects(stage(), /pulled from a registry/);
  });

  test("come from the ServiceAccount, match by URL, and are tried in turn", async () => {
    const imagePullSecrets = [
      await secret("expired", "registry.test", "old"),
      await secret("url", "https://registry.test/v1/"),
    ];
    await node.kubectl.api.apply({
      apiVersion: "v1",
      kind: "ServiceAccount",
      metadata: { name: "puller" },
      imagePullSecrets,
    });
    assert.deepEqual(await pull("account", ["registry.test/b:1"], { serviceAccountName: "puller" }), [
      "runs",
    ]);
  });

  test("are not used outside their path or with an untrusted server, and are reported if missing", async () => {
    const imagePullSecrets = [await secret("path", "*.test/team"), { name: "absent" }];
    const images = ["registry.test/team/c:1", "registry.test/other/c:1", "untrusted.test/team/c:1"];
    const [team, other, untrusted] = await pull("paths", images, { imagePullSecrets });
    assert.equal(team, "runs");
    assert.match(other!, /401 Unauthorized/);
    assert.match(untrusted!, /unknown authority/);
    await node.kubectl.api.waitForEvent(/Unable to retrieve some image pull secrets \(absent\)/);
  });
});
