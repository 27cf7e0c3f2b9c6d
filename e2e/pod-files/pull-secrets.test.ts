/** Pods pull from private registries of the test's own, through a real containerd. */
import assert from "node:assert/strict";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import type { PodSpec } from "#agent/types.ts";
import { missingContainers } from "../containers.ts";
import { waitFor } from "../harness.ts";
import { startRegistry } from "./registry.ts";
import { startScratchNode } from "./scratch-node.ts";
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
      // containerd 1.6 takes no file without a table of hosts.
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

  /** For each image "runs", or why not. */
  async function pull(name: string, images: string[], spec: Partial<PodSpec>) {
    const containers = images.map((image, index) => ({
      name: `c${index}`,
      image,
      imagePullPolicy: "Always",
    }));
    const { status } = await node.run(name, { ...spec, containers });
    return status!.containerStatuses!.map(({ state }) => (state?.running ? "runs" : JSON.stringify(state)));
  }

  test("by host, with a port and without, over TLS with an own CA and without TLS", async () => {
    const imagePullSecrets = [await secret("port", plain), await secret("host", "registry.test")];
    assert.deepEqual(await pull("hosts", [`${plain}/a:1`, "registry.test/a:1"], { imagePullSecrets }), [
      "runs",
      "runs",
    ]);
  });

  test("from the ServiceAccount, by URL, the second of two for one host", async () => {
    const imagePullSecrets = [
      await secret("expired", "registry.test", "old"),
      await secret("url", "https://registry.test/v1/"),
    ];
    await node.kubectl.apply({
      apiVersion: "v1",
      kind: "ServiceAccount",
      metadata: { name: "puller" },
      imagePullSecrets,
    });
    assert.deepEqual(await pull("account", ["registry.test/b:1"], { serviceAccountName: "puller" }), [
      "runs",
    ]);
  });

  test("not beyond their path, nor for a server of an unknown CA; one that is missing is told", async () => {
    const imagePullSecrets = [await secret("path", "*.test/team"), { name: "absent" }];
    const images = ["registry.test/team/c:1", "registry.test/other/c:1", "untrusted.test/team/c:1"];
    const [team, other, untrusted] = await pull("paths", images, { imagePullSecrets });
    assert.equal(team, "runs");
    assert.match(other!, /401 Unauthorized/);
    assert.match(untrusted!, /unknown authority/);
    await waitFor("the event", async () =>
      (await node.kubectl.ok(["get", "events"])).includes(
        "Unable to retrieve some image pull secrets (absent)",
      ),
    );
  });
});
