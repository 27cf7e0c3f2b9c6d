/** Runs the manual's example of mutual TLS with nginx and curl on one node, through rotations and restores. */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { pods } from "#kube/kinds/resources.ts";
import { findExecutable } from "#lib/host/paths.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { dockerArchive } from "#node/kubelet/images/docker-archive.ts";
import type { LayerEntry } from "#node/kubelet/images/docker-archive.ts";
import { demoLayer, hostArchitecture } from "#node/kubelet/images/images.ts";
import { sharedLibraries } from "#node/kubelet/images/shared-libraries.ts";
import { hasKubectl, Kubectl, launcher, must, root, skipUnlessSlow, waitFor } from "../harness/harness.ts";

const programs = ["nginx", "curl"].flatMap((name) => findExecutable(name) ?? []);
const skip = skipUnlessSlow || (!(hasKubectl && programs.length === 2) && needs.debianPackages);
const page = readFileSync(join(root, "docs/security/pod-certificates.md"), "utf8");
const block = (language: string): string => page.split("```" + `${language}\n`)[1]!.split("```")[0]!;

describe("pod certificates", { skip }, () => {
  const directory = skip ? "" : mkdtempSync("/tmp/trivet-e2e-pod-certificates-");
  const env = { TRIVET_DATA_DIR: "/var/lib/trivet-e2e", HOME: directory, SUDO_USER: "root" };
  const kubectl = new Kubectl(join(env.TRIVET_DATA_DIR, "kubeconfig"));
  const backup = join(directory, "backup");
  const trivet = (...args: string[]) => must(launcher, args, { env, timeoutMs: 600_000 });
  const inPod = (pod: string, script: string) => kubectl.ok(["exec", pod, "--", "sh", "-c", script]);
  const curl = (host = "server.default.svc", certificate = "/tls/tls.pem") =>
    `curl -sS -m 20 --cert ${certificate} --cacert /tls/ca.pem https://${host}`;
  const isGreeted = async (command = curl()) => (await inPod("client", command)) === block("text");
  const readBundle = () => inPod("client", "cat /tls/ca.pem");

  /** Runs a command that replaces the CA, and waits until the server rejects the client's earlier certificate. */
  async function expectNewAuthority(...command: string[]): Promise<void> {
    await inPod("client", "cp /tls/tls.pem /tmp/earlier.pem");
    assert.ok(await isGreeted(curl(undefined, "/tmp/earlier.pem")));
    await trivet(...command);
    await waitFor("the earlier certificate to be rejected", async () =>
      (await inPod("client", curl(undefined, "/tmp/earlier.pem"))).includes("400 The SSL certificate error"),
    );
    await waitFor("the new certificates", () => isGreeted());
    assert.match(await kubectl.ok(["get", "pod", "server"]), /Running +0 /);
  }

  before(async () => {
    await trivet("up");
    writeFileSync(join(directory, "image.tar"), await buildImage(/image: (\S+)/.exec(page)![1]!));
    await trivet("images", "import", "--local", join(directory, "image.tar"));
    await trivet("enable", "pod-certificates");
    await kubectl.waitForServiceAccount();
    await kubectl.ok(["apply", "-f", "-"], block("yaml"));
    await kubectl.api.waitForReadyPod("server");
    await kubectl.api.waitForReadyPod("client");
    await waitFor("the server", () => isGreeted());
  });

  after(async () => {
    await trivet("reset", "--yes");
    rmSync(directory, { recursive: true, force: true });
  });

  test("the server requires a certificate, and has no ambiguous name", async () => {
    assert.ok(await isGreeted(curl("server.default.svc.cluster.local")));
    assert.match(
      await inPod("client", "curl -sS --cacert /tls/ca.pem https://server.default.svc"),
      /400 No required SSL certificate was sent/,
    );
    await assert.rejects(isGreeted(curl("server.default")), /no alternative certificate subject name/);
  });

  test("a running pod gets the name of a new Service", async () => {
    await kubectl.ok(["expose", "pod", "server", "--name=later", "--port=443"]);
    await waitFor("the new name", () => isGreeted(curl("later.default.svc")));
  });

  test("no connection fails during a rotation, which ends the trust in the old CA", async () => {
    // curl opens its file twice, so it gets a copy in which the key matches the certificate.
    const request = `cp /tls/tls.pem /tmp/now.pem; ${curl(undefined, "/tmp/now.pem")}`;
    await inPod(
      "client",
      `(until [ -e /tmp/stop ]; do ${request}; sleep 0.3; done) >/tmp/log 2>&1 </dev/null &`,
    );
    await expectNewAuthority("rotate-keys", "--yes");
    const responses = (await inPod("client", "touch /tmp/stop; cat /tmp/log")).trim().split("\n");
    assert.deepEqual(new Set(responses), new Set([block("text").trim()]));
    assert.ok(responses.length > 30);
  });

  test("an immediate rotation replaces the CA", () =>
    expectNewAuthority("rotate-keys", "--immediate", "--yes"));

  test("after the add-on is disabled and enabled again, a new pod gets a certificate of the same CA", async () => {
    const bundle = await readBundle();
    await trivet("disable", "pod-certificates");
    assert.ok(await isGreeted());
    await kubectl.api.delete(pods, "client", { gracePeriodSeconds: 1 });
    await kubectl.ok(["apply", "-f", "-"], block("yaml"));
    await trivet("enable", "pod-certificates");
    await waitFor("the new client", () => isGreeted());
    assert.equal(await readBundle(), bundle);
  });

  test("running pods follow a restore to the backup's CA", async () => {
    await trivet("backup", backup);
    const bundle = await readBundle();
    await expectNewAuthority("restore", backup, "--new-keys", "--yes");
    await trivet("restore", backup, "--yes");
    // The restored CA has cross-signed the one that it replaces, so a connection does not prove a renewal.
    const authority = new X509Certificate(bundle).publicKey;
    for (const pod of ["server", "client"])
      await waitFor(`a certificate of the restored CA in ${pod}`, async () =>
        new X509Certificate(await inPod(pod, "cat /tls/tls.pem")).verify(authority),
      );
    await waitFor("the restored bundle", async () => (await readBundle()) === bundle);
    await waitFor("the server", () => isGreeted());
  });
});

/** Stands in for the image of nginx, with this host's binaries. */
async function buildImage(name: string): Promise<Buffer> {
  const base = await demoLayer();
  const file = (path: string, data: Uint8Array | string): LayerEntry => ({
    path,
    type: "file",
    mode: 0o755,
    data,
  });
  const libraries = new Set((await Promise.all(programs.map(sharedLibraries))).flat());
  const added = [
    ...[...programs, ...libraries].map((path) => file(path.slice(1), readFileSync(path))),
    file("etc/passwd", "root:x:0:0::/:/bin/sh\nnobody:x:65534:65534::/:/bin/sh\n"),
    file("etc/group", "root:x:0:\nnogroup:x:65534:\n"),
    ...["etc/nginx", "run", "var/lib/nginx", "var/log/nginx"].map((path): LayerEntry => ({
      path,
      type: "directory",
      mode: 0o755,
    })),
  ];
  return dockerArchive({
    name: `docker.io/library/${name}`,
    architecture: hostArchitecture(),
    entries: [...base.filter(({ path }) => !added.some((each) => each.path === path)), ...added],
    config: { Env: ["PATH=/usr/sbin:/usr/bin:/sbin:/bin"] },
  });
}
