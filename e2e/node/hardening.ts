/**
 * Checks CIS Kubernetes Benchmark controls on a running node with default settings. docs/reference/security.md lists the
 * control numbers. In the names of ports and certificates, "agent" is the kubelet and "peer" is the datastore.
 */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { readdirSync, readFileSync, statSync } from "node:fs";
import https from "node:https";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { secrets } from "#kube/kinds/resources.ts";
import { responseTo } from "#lib/http/request.ts";
import { readText } from "#ops/admin-client/management-client.ts";
import { httpsTransport } from "#kube/client/https-transport.ts";
import { createAuthority, issueCertificate } from "#cluster/pki/certificates.ts";
import { readAuthorities } from "#cluster/pki/key-state.ts";
import { defaultPorts } from "#cluster/state/defaults.ts";
import { eventRate } from "#apiserver/flowcontrol/event-rate.ts";
import { Kubectl, must, waitFor } from "../harness/harness.ts";
import { filesWith } from "../harness/on-disk.ts";

const { api, agent, peer } = defaultPorts;

export async function checkHardening(t: TestContext, dataDir: string): Promise<void> {
  const kubectl = new Kubectl(join(dataDir, "kubeconfig"));
  const read = (file: string): string => readFileSync(join(dataDir, file), "utf8");
  const credentials = (name: string) => ({ cert: read(`pki/${name}.crt`), key: read(`pki/${name}.key`) });
  const authorities = readAuthorities(dataDir);
  const { name: node } = JSON.parse(read("node.json")) as { name: string };
  async function status(
    port: number,
    path: string,
    more: https.RequestOptions = {},
  ): Promise<number | undefined> {
    const { certificate: ca } = port === peer ? authorities.peer : authorities.cluster;
    const response = await responseTo(
      https.request({ host: "127.0.0.1", port, path, ca, servername: node, agent: false, ...more }),
    );
    return response.resume().statusCode;
  }
  const apiAndKubeletStatus = (more?: https.RequestOptions) =>
    Promise.all([status(api, "/api/v1/pods", more), status(agent, "/pods", more)]);
  const kubectlError = async (command: string) => (await kubectl.run(command.split(" "))).stderr;

  await t.test("1.1, 4.1: only root can access keys, data and configuration", () => {
    const below = (directory: string) =>
      readdirSync(join(dataDir, directory)).map((each) => join(directory, each));
    for (const file of [
      ".",
      "node.json",
      "kubeconfig",
      "replica",
      "pki",
      ...below("pki"),
      ...below("cni/net.d"),
    ]) {
      const { mode, uid, gid } = statSync(join(dataDir, file));
      assert.deepEqual([mode & 0o077, uid, gid], [0, 0, 0], file);
    }
  });

  await t.test(
    "1.2.1, 1.2.24, 1.2.25, 4.2.1, 4.2.3, 4.2.9: client certificates must be signed by the cluster CA",
    async () => {
      const subject = { commonName: "a", organizations: ["system:masters"], hosts: [], validDays: 1 };
      const { certificate: cert, key } = await issueCertificate(await createAuthority("other", 1), {
        ...subject,
        usages: ["client"],
      });
      for (const untrusted of [{}, { cert, key }, credentials("peer")])
        assert.deepEqual(await apiAndKubeletStatus(untrusted), [403, 401]);
      for (const path of ["/apis", "/metrics", "/trivet/v1/status"])
        assert.equal(await status(api, path), 403, path);
      assert.deepEqual(await apiAndKubeletStatus(credentials("api-client")), [200, 200]);
    },
  );

  await t.test(
    "1.2.6, 1.2.8, 1.2.21, 1.2.22, 4.2.2: a token has only its roles, and is revoked with its ServiceAccount",
    async () => {
      await kubectl.ok(["create", "serviceaccount", "cis"]);
      const headers = { authorization: `Bearer ${(await kubectl.ok(["create", "token", "cis"])).trim()}` };
      assert.deepEqual(await apiAndKubeletStatus({ headers }), [403, 403]);
      await kubectl.ok("create clusterrole cis --verb=get --resource=nodes/pods".split(" "));
      await kubectl.ok(
        "create clusterrolebinding cis --clusterrole=cis --serviceaccount=default:cis".split(" "),
      );
      assert.deepEqual(await apiAndKubeletStatus({ headers }), [403, 200]);
      assert.equal(await status(agent, "/containerLogs/a/b/c", { headers }), 403);
      await kubectl.ok(["delete", "serviceaccount,clusterrole,clusterrolebinding", "cis"]);
      assert.equal(await status(api, "/apis", { headers }), 401);
    },
  );

  await t.test("1.2.7, 1.2.10, 1.2.12 to 1.2.14: the node authorizer and admission", async () => {
    assert.equal(await status(api, "/api/v1/nodes", credentials("agent")), 200);
    assert.equal(await status(api, "/api/v1/secrets", credentials("agent")), 403);
    const asNode = `--as=system:node:${node} --as-group=system:nodes`;
    assert.match(
      await kubectlError(`${asNode} label node ${node} node-restriction.kubernetes.io/a=b`),
      /not allowed to modify labels/,
    );
    assert.match(await kubectlError("create configmap a --namespace=missing"), /"missing" not found/);
    assert.match(
      await kubectlError('run a --image=a --overrides={"spec":{"serviceAccountName":"missing"}}'),
      /looking up service account/,
    );
  });

  await t.test("1.2.9: a flood of Events is rejected", async (flood) => {
    const { certificate: ca } = authorities.cluster;
    const transport = httpsTransport({ endpoints: [`127.0.0.1:${api}`], ca, ...credentials("agent") });
    flood.after(() => transport.close());
    const { signal } = new AbortController();
    // Send empty requests concurrently, so that they exceed the rate limit even on a busy host.
    const request = {
      method: "POST",
      path: "/api/v1/namespaces/default/events",
      query: "",
      headers: {},
      body: new Uint8Array(),
      signal,
    };
    const post = async () => readText(await transport.handler(request));
    const concurrency = 64;
    const limited = `limit reached on type User for key system:node:${node}`;
    let sent = concurrency;
    while (
      !(await Promise.all(Array.from({ length: concurrency }, post))).some((text) => text.includes(limited))
    )
      assert.ok((sent += concurrency) < 20 * eventRate.burst);
    assert.ok(sent > eventRate.burst, `rejected after ${sent}`);
  });

  await t.test(
    "1.2.15, 1.3.2, 1.3.7, 1.4, 4.2.4, 4.3.1: profiling is disabled, and no other ports are open",
    async () => {
      for (const port of [api, agent])
        assert.equal(await status(port, "/debug/pprof/", credentials("admin")), 404);
      const sockets = (await must("ss", ["-Hltnp"])).split("\n");
      const [owner] = /pid=\d+,/.exec(sockets.find((line) => line.includes(`:${api} `))!)!;
      const own = sockets.filter((line) => line.includes(owner));
      const open = own.map((line) => line.split(/\s+/)[3]!).filter((each) => !each.startsWith("127."));
      const [dns, proxyHealth] = [253, 10256];
      assert.deepEqual(
        new Set(open.map((each) => Number(each.split(":").at(-1)))),
        new Set([api, agent, peer, dns, proxyHealth]),
      );
    },
  );

  await t.test(
    "1.2.16 to 1.2.19, 3.2: the audit log records who accessed a Secret, but not its data",
    async () => {
      await kubectl.ok("create secret generic cis --from-literal=key=hidden".split(" "));
      await kubectl.ok("delete secret cis".split(" "));
      const deleted = /"requestURI":"[^"]*secrets\/cis","verb":"delete","user":\{"username":"[^"]+"/;
      await waitFor("the audit event", () => deleted.test(read("audit/audit.log")));
      assert.doesNotMatch(read("audit/audit.log"), /requestObject|responseObject/);
      for (const file of ["audit", "audit/audit.log"])
        assert.equal(statSync(join(dataDir, file)).mode & 0o077, 0, file);
    },
  );

  await t.test("1.2.27, 1.2.28: Secrets are encrypted at rest", async () => {
    await kubectl.ok("create secret generic cis --from-literal=password=not-on-the-disk".split(" "));
    assert.notDeepEqual(filesWith(dataDir, "k8s:enc:trivet:v1:"), []);
    assert.deepEqual(filesWith(dataDir, "not-on-the-disk"), []);
    await kubectl.api.delete(secrets, "cis");
  });

  await t.test("2.4 to 2.7: the datastore has a separate CA and requires a client certificate", async () => {
    await assert.rejects(status(peer, "/"), /certificate required/);
    const { publicKey } = new X509Certificate(authorities.peer.certificate);
    assert.deepEqual(
      ["peer", "admin"].map((each) => new X509Certificate(credentials(each).cert).verify(publicKey)),
      [true, false],
    );
  });

  await t.test("1.2.29, 4.2.10 to 4.2.12: strong ciphers only, also after a rotation", async () => {
    const offering = (ciphers: string) => ({
      ...credentials("admin"),
      ciphers,
      maxVersion: "TLSv1.2" as const,
    });
    async function checkCiphers(): Promise<void> {
      assert.deepEqual(await apiAndKubeletStatus(offering("ECDHE+AESGCM")), [200, 200]);
      for (const port of [api, agent])
        await assert.rejects(
          status(port, "/", offering("ALL:!ECDHE+AESGCM:!ECDHE+CHACHA20")),
          /handshake failure/,
        );
    }
    await checkCiphers();
    const before = credentials("agent").cert;
    assert.equal(
      await status(api, "/trivet/v1/certificates/renew", { ...credentials("admin"), method: "POST" }),
      200,
    );
    assert.notEqual(credentials("agent").cert, before);
    await checkCiphers();
  });
}
