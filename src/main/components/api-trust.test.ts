/** Takes a real API server and its controllers through the phases of a key rotation. */
import assert from "node:assert/strict";
import { once } from "node:events";
import http2 from "node:http2";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import type { TestContext } from "node:test";
import tls from "node:tls";
import { calculateJwkThumbprint } from "jose";
import { claimedKeyId, keyIdOf } from "#apiserver/auth/token-keys.ts";
import { tlsAgentDialer } from "#apiserver/server/agent-dialer.ts";
import { jsonClient, testServer } from "#apiserver/server/server.test-support.ts";
import { fetchCaCertificate } from "#cluster/membership/join-client.ts";
import { createAuthorities, createSuccessor } from "#cluster/pki/authorities.ts";
import {
  certificateCovers,
  createRequest,
  fingerprint,
  issueCertificate,
  readRequest,
  signAsRequested,
} from "#cluster/pki/certificates.ts";
import { CurrentPki } from "#cluster/pki/current-pki.ts";
import { initialPosition, phases } from "#cluster/pki/phases.ts";
import type { Phase, Position } from "#cluster/pki/phases.ts";
import type { NodePki } from "#cluster/pki/pki.ts";
import { clusterTls } from "#cluster/pki/renewal.ts";
import { trustOf } from "#cluster/pki/trust.ts";
import { rotationKey } from "#cluster/rotation/records.ts";
import { writeStored } from "#cluster/state/stored-json.ts";
import { startManager } from "#control-plane/manager/manager.ts";
import { failPendingCertificates } from "#control-plane/manager/pending-certificates.ts";
import { systemClock, systemRandom } from "#lib/async/system-clock.ts";
import { MemoryBackend } from "#lib/backend/memory-backend.ts";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { connectVerified } from "#lib/tls/connect.ts";
import { clusterTrustOf, frontProxyOf, listenWithCurrentKeys, tokenKeysOf } from "./api-trust.ts";
import { createComponentClient } from "./metrics.ts";

const host = "127.0.0.1";
const namespace = "/api/v1/namespaces/default";
const authenticationMap = "/api/v1/namespaces/kube-system/configmaps/extension-apiserver-authentication";
const first = await createAuthorities();
const second = await createSuccessor(first, 0);
const generations = [first, second, await createSuccessor(second, 0)];

const at = (phase: Phase, isImmediate = false): Position => ({ generation: 2, phase, isImmediate });
const generationOfToken = (token: string): number =>
  1 + generations.findIndex((each) => keyIdOf(each.serviceAccountKey) === claimedKeyId(token));

async function pkiAt(position: Position): Promise<NodePki> {
  const trust = trustOf({ position, generations });
  const leaf = await issueCertificate(trust.signer.cluster, {
    commonName: "admin",
    organizations: ["system:masters"],
    hosts: [host, "node-1"],
    usages: ["server", "client"],
    validDays: 1,
  });
  return { trust, apiServer: leaf, apiClient: leaf, agent: leaf, peer: leaf, admin: leaf };
}

async function startNode(t: TestContext, position = initialPosition, backend = new MemoryBackend()) {
  const currentPki = new CurrentPki(await pkiAt(position));
  const frontProxy = frontProxyOf(currentPki, backend);
  const serviceAccounts = { issuer: "https://kubernetes", ...tokenKeysOf(currentPki.pki.trust) };
  const server = testServer({ backend, frontProxy, serviceAccounts });
  t.after(() => server.close());
  const { address } = await listenWithCurrentKeys(
    server,
    { host, port: 0 },
    { currentPki, logger: silentLogger },
  );
  const send = jsonClient(server);
  await send("POST", `${namespace}/serviceaccounts`, { metadata: { name: "robot" } });
  return {
    currentPki,
    frontProxy,
    server,
    backend,
    address,
    send,
    get: async (path: string) => (await send("GET", path)).body,
    async advance(next: Position) {
      await writeStored(backend, rotationKey, {
        ...next,
        fingerprint: "",
        startedMs: 0,
        boxes: [],
        replaced: [],
      });
      await currentPki.replace(await pkiAt(next));
    },
    connect(options: tls.SecureContextOptions = {}) {
      const session = http2.connect(`https://${host}:${address.port}`, {
        ca: first.cluster.certificate,
        ...options,
      });
      t.after(() => session.destroy());
      return session.on("error", () => session.destroy());
    },
  };
}

async function watch(session: http2.ClientHttp2Session, token?: string) {
  const stream = session.request({
    ":path": `${namespace}/pods?watch=true`,
    ...(token && { authorization: `Bearer ${token}` }),
  });
  const [headers] = await once(stream.on("error", () => stream.destroy()).resume(), "response");
  return { stream, status: headers[":status"] };
}

test("retirement ends the watches of old tokens and certificates, and no others", async (t) => {
  const { send, get, advance, connect, currentPki } = await startNode(t);
  await send("POST", "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", {
    metadata: { name: "robot" },
    roleRef: { kind: "ClusterRole", name: "cluster-admin" },
    subjects: [{ kind: "ServiceAccount", namespace: "default", name: "robot" }],
  });
  const issue = async (): Promise<string> =>
    (await send("POST", `${namespace}/serviceaccounts/robot/token`, { spec: {} })).body.status.token;
  const oldTls = clusterTls(currentPki.pki, "apiClient");
  await advance(at("accept"));
  const oldToken = await issue();
  assert.equal((await get("/openid/v1/jwks")).keys.length, 2);
  await advance(at("sign"));
  const newToken = await issue();
  const session = connect();
  const watches = await Promise.all([
    watch(session, oldToken),
    watch(connect(oldTls)),
    watch(session, newToken),
  ]);
  assert.deepEqual(
    watches.map((each) => each.status),
    [200, 200, 200],
  );

  await advance(at("retire"));
  await until(() => watches[0].stream.destroyed && watches[1].stream.destroyed, "the old watches to end");
  assert.equal((await watch(session, oldToken)).status, 401);
  assert.equal((await watch(connect(oldTls))).status, 403);
  assert.equal(watches[2].stream.closed, false);
  const { keys } = await get("/openid/v1/jwks");
  assert.equal(keys.length, 1);
  assert.equal(await calculateJwkThumbprint(keys[0]), claimedKeyId(newToken));
});

test("clients that know any generation's CA accept the server, and a joining node finds the current CA", async (t) => {
  const { address, advance } = await startNode(t);
  const authorities = generations.map((each) => each.cluster.certificate);
  for (const phase of ["sign", "done"] as const) {
    await advance({ ...at(phase), generation: 3 });
    for (const ca of [...authorities, authorities.join("")])
      for (const connect of [tls.connect, connectVerified]) {
        const socket = connect({ ...address, ca });
        await once(socket, "secureConnect");
        socket.destroy();
      }
  }
  const token = {
    endpoint: `${host}:${address.port}`,
    fingerprint: fingerprint(authorities[2]!),
    tokenId: "",
    secret: "",
  };
  assert.equal(await fetchCaCertificate(token), authorities[2]);
});

for (const isImmediate of [false, true])
  test(`the controllers follow ${isImmediate ? "an immediate" : "a routine"} rotation`, async (t) => {
    const { server, backend, currentPki, send, get, advance } = await startNode(t);
    const user = { name: "controllers", groups: ["system:masters"] };
    const client = createComponentClient((request) => server.handler({ ...request, user }));
    const manager = startManager({
      client,
      onLeadership: (callback) => backend.onLeadership(callback),
      clock: systemClock,
      random: systemRandom,
      logger: silentLogger,
      nodeName: "node-1",
      clusterCidr: "10.42.0.0/16",
      serviceCidr: "10.96.0.0/16",
      trust: clusterTrustOf(currentPki),
      certificates: {
        read: readRequest,
        sign: (request) => signAsRequested(currentPki.pki.trust.settled.cluster, request),
      },
    });
    t.after(() => manager.close());
    await send("POST", `${namespace}/secrets`, {
      metadata: { name: "robot", annotations: { "kubernetes.io/service-account.name": "robot" } },
      type: "kubernetes.io/service-account-token",
    });
    await send("POST", "/api/v1/namespaces/default/endpoints", {
      metadata: { name: "kubernetes" },
      subsets: [{ addresses: [{ ip: "192.0.2.1" }], ports: [{ port: 16443 }] }],
    });
    await advance(at("accept", isImmediate));
    const requests = "/apis/certificates.k8s.io/v1/certificatesigningrequests";
    const { request } = await createRequest("alice");
    const spec = {
      request: btoa(request),
      signerName: "kubernetes.io/kube-apiserver-client",
      usages: ["client auth"],
    };
    const approve = async (name: string): Promise<void> => {
      await send("POST", requests, { metadata: { name }, spec });
      await send("PATCH", `${requests}/${name}/approval`, {
        status: { conditions: [{ type: "Approved", status: "True" }] },
      });
    };
    const certificate = async (name: string) =>
      atob((await get(`${requests}/${name}`)).status.certificate ?? "");
    await approve("early");
    await send("POST", requests, { metadata: { name: "unapproved" }, spec });

    const tokens = isImmediate
      ? { accept: 1, sign: 1, retire: 1, rekey: 2 }
      : { accept: 1, sign: 1, refresh: 2, retire: 2, rekey: 2 };
    for (const [phase, generation] of Object.entries(tokens)) {
      assert.equal(await certificate("early"), "");
      await advance(at(phase as Phase, isImmediate));
      const bundle = currentPki.pki.trust.bundles.cluster;
      await until(
        async () => (await get(`${namespace}/configmaps/kube-root-ca.crt`)).data?.["ca.crt"] === bundle,
        `the ConfigMap of ${phase}`,
      );
      await until(async () => {
        const { items } = await get("/apis/certificates.k8s.io/v1/clustertrustbundles");
        return items.length === 1 && items[0].spec.trustBundle === bundle;
      }, `the ClusterTrustBundle of ${phase}`);
      await until(async () => {
        const { data } = await get("/api/v1/namespaces/kube-public/configmaps/cluster-info");
        return data?.kubeconfig.includes(`certificate-authority-data: ${btoa(bundle)}\n`);
      }, `cluster-info of ${phase}`);
      await until(async () => {
        const { data } = await get(`${namespace}/secrets/robot`);
        return data?.["ca.crt"] === btoa(bundle) && generationOfToken(atob(data.token)) === generation;
      }, `the Secret of ${phase}`);
    }
    if (isImmediate) await failPendingCertificates(client, Date.now());
    await approve("late");
    await advance(at("done", isImmediate));
    for (const name of isImmediate ? ["late"] : ["early", "late"]) {
      await until(async () => (await certificate(name)) !== "", "the certificate");
      assert.ok(certificateCovers(await certificate(name), second.cluster.certificate, []));
    }
    for (const name of isImmediate ? ["early", "unapproved"] : []) {
      const { status } = await get(`${requests}/${name}`);
      assert.deepEqual([status.conditions.at(-1).type, status.certificate], ["Failed", undefined]);
    }
  });

test("a lock-out stores no new credential while any API server may accept the old ones", async () => {
  const withheld = { certificates: [] as Phase[], tokens: [] as Phase[] };
  for (const phase of phases) {
    const { rotation } = clusterTrustOf(new CurrentPki(await pkiAt(at(phase, true))));
    for (const kind of ["certificates", "tokens"] as const)
      if (rotation?.withholds(kind)) withheld[kind].push(phase);
  }
  assert.deepEqual(withheld, {
    certificates: ["accept", "sign", "refresh", "retire", "rekey"],
    tokens: ["retire"],
  });
});

async function serveTls(
  t: TestContext,
  options: tls.TlsOptions,
  serve: (socket: tls.TLSSocket) => void,
): Promise<number> {
  const server = tls.createServer({ ...options, requestCert: true, rejectUnauthorized: false }, (socket) =>
    serve(socket.on("error", () => socket.destroy()).resume()),
  );
  const port = await listenOnFreePort(server, host);
  t.after(() => server.close());
  return port;
}

test("an aggregated API server accepts the front proxy throughout, and the old certificate until it is retired", async (t) => {
  const { get, advance, frontProxy, currentPki } = await startNode(t);
  const serving = clusterTls(currentPki.pki, "apiServer");
  const bundles: string[] = [];
  const accepts = ({ certificate: cert, key }: NodePki["admin"]) =>
    Array.fromAsync(bundles, async (ca) => {
      const port = await serveTls(t, { ...serving, ca }, (socket) =>
        socket.end(socket.authorized ? "yes" : "no"),
      );
      return text(tls.connect({ host, port, ca: serving.ca, cert, key }));
    });
  const identities = [];
  for (const position of [initialPosition, at("accept"), at("sign"), at("retire")]) {
    await advance(position);
    bundles.push((await get(authenticationMap)).data["requestheader-client-ca-file"]);
    identities.push(await frontProxy.identity());
  }
  assert.deepEqual(await accepts(identities[1]!), ["yes", "yes", "yes", "no"]);
  assert.deepEqual(await accepts(identities[2]!), ["yes", "yes", "yes", "yes"]);
  assert.equal(bundles[1], bundles[2]);
  assert.equal((await get(authenticationMap)).data["client-ca-file"], second.cluster.certificate);
});

test("an API server that starts in an earlier phase does not publish its CAs", async (t) => {
  const { get, advance, backend } = await startNode(t);
  for (const [behind, ahead] of [
    [initialPosition, at("accept")],
    [at("refresh"), at("retire")],
  ] as const) {
    await advance(ahead);
    const published = await get(authenticationMap);
    await startNode(t, behind, backend);
    assert.deepEqual(await get(authenticationMap), published);
  }
});

test("a ConfigMap that cannot be written stops a rotation only after the old keys are retired", async (t) => {
  const { send, advance } = await startNode(t);
  await send("PATCH", authenticationMap, { immutable: true });
  for (const phase of ["accept", "sign", "retire"] as const) await advance(at(phase));
  await assert.rejects(advance(at("rekey")), /immutable/);
  await send("DELETE", authenticationMap);
  await advance(at("rekey"));
});

test("a stream from a kubelet ends when the kubelet's certificate is retired", async (t) => {
  let pki = await pkiAt(at("accept"));
  const port = await serveTls(t, clusterTls(pki, "apiServer"), (socket) => socket.unref());
  const dialer = tlsAgentDialer(() => clusterTls(pki, "apiClient"));
  const { socket } = await dialer.dial({ name: "node-1", address: host, port });
  t.after(() => socket.destroy());
  for (const phase of ["sign", "retire"] as const) {
    pki = await pkiAt(at(phase));
    dialer.closeUntrusted();
    assert.equal(socket.destroyed, phase === "retire");
  }
});
