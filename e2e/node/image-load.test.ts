/** Tests the path from a build to a pod with the real Docker, rootless Podman, Buildah and Tilt. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { daemonSets, deployments } from "#kube/kinds/resources.ts";
import { findRegistryBinary } from "#addons/registry/binary.ts";
import type { Pod } from "#kube/kinds/resources.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { hasImageBuilders, tilt } from "../../scripts/test-programs/image-builders.ts";
import { registryCache } from "../../scripts/test-programs/registry.ts";
import { deploymentOf, startDeveloper } from "../harness/developer.ts";
import type { Developer } from "../harness/developer.ts";
import { Kubectl, launcher, must, run, skipUnlessSlow, waitFor } from "../harness/harness.ts";
import type { Outcome } from "../harness/harness.ts";
import { TestLab } from "../harness/lab.ts";

const skip = skipUnlessSlow || (!hasImageBuilders() && needs.debianPackages);
const skipTilt = !tilt.isInstalled && needs.condaForge;
/** The base layer has 8 MiB, and the page a few bytes. */
const onlyThePage = /: 0\.0 of \d\d?\.\d MiB\n/;

describe("from a build to a pod", { skip }, () => {
  const stack = new AsyncDisposableStack();
  let developer: Developer;
  let kubectl: Kubectl;
  before(async () => (developer = await startDeveloper(stack, 8 << 20)));
  after(() => stack.disposeAsync());

  const sudo = (...args: string[]): Promise<Outcome> => run(launcher, args, { env: developer.sudoEnv });
  async function trivet(...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await sudo(...args);
    assert.equal(code, 0, stdout + stderr);
    return stdout + stderr;
  }

  /** Runs a command in each pod of the application that is not being deleted. */
  async function inPods(app: string, ...command: string[]): Promise<string[]> {
    const { items } = await kubectl.json<{ items: Pod[] }>(["get", "pods", "-l", `app=${app}`]);
    const names = items.flatMap(({ metadata }) => (metadata.deletionTimestamp ? [] : metadata.name));
    return Promise.all(names.map((name) => kubectl.ok(["exec", name, "--", ...command])));
  }
  const pagesOf = (app: string) => inPods(app, "cat", "/www/index.html");

  async function assertReachesThisMachine(app: string): Promise<void> {
    await using server = createServer((_request, response) => response.end("the workstation"));
    await once(server.listen(0, "0.0.0.0"), "listening");
    const url = `http://host.trivet.internal:${(server.address() as AddressInfo).port}`;
    assert.deepEqual([...new Set(await inPods(app, "wget", "-qO-", url))], ["the workstation"]);
  }

  describe("on a node", () => {
    before(async () => {
      await trivet("up");
      kubectl = new Kubectl("/var/lib/trivet/kubeconfig");
    });
    after(() => trivet("reset", "--yes"));

    for (const engine of ["docker", "podman", "buildah"])
      test(`${engine} sends only the changed layer, and the restarted pod serves it`, async () => {
        const image = `${engine}-app:dev`;
        const from = engine === "buildah" ? ["--from", engine] : [];
        await developer.build(engine, image, `${engine} 1`);
        assert.match(await trivet("images", "load", image, ...from), new RegExp(`from ${engine} \\(user`));
        await kubectl.api.apply(deploymentOf(engine, image));
        await kubectl.api.waitForRollout(deployments, engine);
        await developer.build(engine, image, `${engine} 2`);
        assert.match(await trivet("images", "load", image, "--restart", ...from), onlyThePage);
        assert.deepEqual(await pagesOf(engine), [`${engine} 2`]);
        assert.doesNotMatch(await must(...developer.command(engine, "images")), /127\.0\.0\.1/);
      });

    test("pods reach the host by name", () => assertReachesThisMachine("docker"));

    test("pods may use Podman's prefix and the latest tag, and a pod that keeps the old image fails the command", async () => {
      await developer.build("podman", "web", "web 1");
      assert.match(await trivet("images", "load", "web", "--restart"), /no Deployment.* uses/);
      await kubectl.api.apply(deploymentOf("short", "web"), deploymentOf("prefixed", "localhost/web"));
      await kubectl.ok(["run", "bare", "--image=web", "--image-pull-policy=Never"]);
      await kubectl.api.waitForReadyPod("bare");
      await developer.build("podman", "web", "web 2");
      const { code, stderr } = await sudo("images", "load", "web", "--restart");
      assert.match(stderr, /imagePullPolicy Always[^]*previous image still runs in pod default\/bare:/);
      assert.equal(code, 1);
      assert.deepEqual([await pagesOf("short"), await pagesOf("prefixed")], [["web 2"], ["web 2"]]);
    });

    test("the newest of several images is loaded, and a missing image is an error", async () => {
      await developer.build("docker", "podman-app:dev", "from Docker");
      assert.match(await trivet("images", "load", "podman-app:dev", "--restart"), /older image .* in podman/);
      assert.deepEqual(await pagesOf("podman"), ["from Docker"]);
      const { code, stderr } = await sudo("images", "load", "missing:1");
      assert.match(stderr, /failed to find image missing:1[^]*docker[^]*podman/);
      assert.equal(code, 1);
    });

    test("tilt up deploys each change after one step", { skip: skipTilt }, async () => {
      await using cleanup = new AsyncDisposableStack();
      for (const source of [tilt.path("tilt"), findRegistryBinary(registryCache)!]) {
        const target = join("/usr/local/bin", source.split("/").at(-1)!);
        cpSync(source, target);
        cleanup.defer(() => rmSync(target));
      }
      const tiltfile = join(developer.project, "Tiltfile");
      await must(...developer.command("touch", tiltfile));
      const sharedName = "allow_k8s_contexts('kubernetes-admin@trivet')";
      writeFileSync(tiltfile, `${sharedName}\ndocker_build('shop', '.')\nk8s_yaml('shop.json')\n`);
      writeFileSync(join(developer.project, "shop.json"), JSON.stringify(deploymentOf("shop", "shop")));
      developer.edit("tilt 1");
      const tiltCommand = (...args: string[]) =>
        developer.command("TILT_DISABLE_ANALYTICS=1", "tilt", ...args, "--port=0");
      const refused = await run(...tiltCommand("ci"));
      assert.match(refused.stdout + refused.stderr, /might be production/);

      const { uid, mode } = statSync(tiltfile);
      for (let time = 0; time < 2; time++) await trivet("images", "setup-tilt", tiltfile);
      assert.match(readFileSync(tiltfile, "utf8"), /^allow_k8s_contexts\(.*\)\ndocker_build/);
      assert.partialDeepStrictEqual(statSync(tiltfile), { uid, mode });
      const child = spawn(...tiltCommand("up", "--stream"), { stdio: ["ignore", "inherit", "inherit"] });
      const exited = once(child, "exit");
      cleanup.defer(async () => {
        child.kill();
        await exited;
      });
      await waitFor("the first page", async () => (await pagesOf("shop")).join() === "tilt 1");
      developer.edit("tilt 2");
      await waitFor("the second page", async () => (await pagesOf("shop")).join() === "tilt 2");
    });

    test("a pod that pulls another image with the name fails the command", { skip: skipTilt }, async () => {
      const image = "localhost:32000/pulled:latest";
      await developer.build("docker", image, "in the registry");
      await must(...developer.command("docker", "push", image));
      await kubectl.api.apply(deploymentOf("pulled", image));
      await kubectl.api.waitForRollout(deployments, "pulled");
      await trivet("images", "load", image, "--restart");
      await developer.build("docker", image, "only in Docker");
      const { code, stderr } = await sudo("images", "load", image, "--restart");
      assert.match(stderr, /is shared[^]*pulled the registry's image instead/);
      assert.equal(code, 1);
    });
  });

  describe("in a lab", () => {
    before(async () => ({ kubectl } = await TestLab.up(1, 1)));
    after(() => TestLab.down());

    test("all nodes run the changed image, and pods reach the machine by name", async () => {
      await developer.build("podman", "lab-app:dev", "lab 1");
      await trivet("lab", "load", "lab-app:dev");
      const { spec, ...deployment } = deploymentOf("lab", "lab-app:dev");
      await kubectl.api.apply({ ...deployment, kind: "DaemonSet", spec: { ...spec, replicas: undefined } });
      await kubectl.api.waitForRollout(daemonSets, "lab");
      await developer.build("podman", "lab-app:dev", "lab 2");
      assert.match(await trivet("lab", "load", "lab-app:dev", "--restart"), onlyThePage);
      assert.deepEqual(await pagesOf("lab"), ["lab 2", "lab 2"]);
      await assertReachesThisMachine("lab");
    });

    test("an engine in another network namespace sends all layers", async () => {
      await developer.build("docker", "remote:dev", "remote");
      const docker = `DOCKER_HOST=${developer.sudoEnv["DOCKER_HOST"]}`;
      const load = [launcher, "images", "load", "--from=docker", "remote:dev"];
      assert.match(await trivet("lab", "exec", "n1", "--", "env", docker, ...load), /on n1, n2\n/);
    });
  });
});
