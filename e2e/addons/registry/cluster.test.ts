/** Tests the registry add-on on two control-plane nodes and a worker, with skopeo as an external client. */
import assert from "node:assert/strict";
import { existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { dockerArchive } from "#node/kubelet/images/docker-archive.ts";
import { hostArchitecture } from "#node/kubelet/images/images.ts";
import { pauseProgram } from "#node/kubelet/images/pause-program.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { findExecutable } from "#lib/host/paths.ts";
import { hasKubectl, must, waitFor } from "../../harness/harness.ts";
import { TestLab } from "../../harness/lab.ts";
import { skip as lacksRegistry } from "./site.ts";

const skip = lacksRegistry || (hasKubectl && findExecutable("skopeo") ? false : needs.debianPackages);

test(
  "a pushed image runs on a worker, also after the registry's node has failed",
  { skip },
  async (context) => {
    const dir = mkdtempSync(join(tmpdir(), "trivet-workstation-"));
    context.after(async () => {
      rmSync(dir, { recursive: true });
      await TestLab.down();
    });
    const lab = await TestLab.up(2, 1);
    async function trivet(node: string, args: string): Promise<string> {
      const { code, stdout, stderr } = await lab.exec(node, ...args.split(" "));
      assert.equal(code, 0, stderr);
      return stdout;
    }
    async function runsOnWorker(name: string): Promise<void> {
      const spec = {
        nodeName: "n3",
        containers: [{ name, image: "localhost:32000/shop", imagePullPolicy: "Always" }],
      };
      await lab.api.apply({ apiVersion: "v1", kind: "Pod", metadata: { name }, spec });
      await lab.api.waitForReadyPod(name);
    }

    assert.match(await trivet("n2", "enable registry"), /docker push localhost:32000/);
    const hosting = ["get", "configmap", "local-registry-hosting", "-n", "kube-public", "-o", "yaml"];
    assert.match(await lab.kubectl.ok(hosting), /localRegistryHosting\.v1: \|\s+host: "localhost:32000"/);
    const login = JSON.parse(await trivet("n2", "registry credentials --format json")) as Record<
      "address" | "username" | "password" | "ca",
      string
    >;
    assert.equal(login.address, `${lab.node("n2").address}:32000`);
    writeFileSync(join(dir, "ca.crt"), login.ca);
    const architecture = hostArchitecture();
    const entries = [{ path: "pause", type: "file", mode: 0o755, data: pauseProgram(architecture) }] as const;
    writeFileSync(
      join(dir, "shop.tar"),
      await dockerArchive({ name: "shop:1", architecture, entries, config: { Cmd: ["/pause"] } }),
    );
    const copy = ["copy", `--dest-cert-dir=${dir}`, `docker-archive:${dir}/shop.tar`];
    const credentials = `--dest-creds=${login.username}:${login.password}`;
    await assert.rejects(
      must("skopeo", [...copy, `docker://${login.address}/shop`]),
      /authentication required/,
    );
    await must("skopeo", [...copy, credentials, `docker://${login.address}/shop`]);
    await runsOnWorker("first");
    const tag = "registry/store/docker/registry/v2/repositories/shop/_manifests/tags/latest/current/link";
    await waitFor("the copy", () => existsSync(join(lab.node("n1").dataDir, tag)));
    await waitFor("the status", async () =>
      /stored on n2 .*\nregistry: n1 has a copy/.test(await trivet("n1", "status")),
    );
    assert.match((await lab.exec("n2", "leave")).stderr, /"trivet registry move"/);

    await lab.do("kill", "n2");
    await runsOnWorker("second");
    await trivet("n1", "remove-node n2 --force");
    await waitFor("the takeover", async () =>
      /stored on n1 .*\nregistry: no copy/.test(await trivet("n1", "status")),
    );
    await lab.do("exec", "n3", "--", "skopeo", ...copy, credentials, "docker://localhost:32000/other:1");
    await trivet("n1", "registry remove localhost:32000/shop");
    assert.match(await trivet("n1", "registry gc"), /untagged manifests: 0/, "pods still use the image");

    await trivet("n1", "disable registry");
    await waitFor(
      "the worker to remove the registry's configuration",
      () => readdirSync(join(lab.node("n3").dataDir, "containerd/certs.d")).length === 0,
    );
    await trivet("n1", "enable registry");
    assert.match(
      await trivet("n1", "registry list"),
      /^IMAGE +DIGEST\nlocalhost:32000\/other:1 +sha256:\w+\n$/,
    );
    await trivet("n1", "disable registry");
    await trivet("n1", "registry purge --yes");
    assert.deepEqual(readdirSync(join(lab.node("n1").dataDir, "registry")), []);
  },
);
