import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import { createAuthorities, createSuccessor } from "#cluster/pki/authorities.ts";
import { createAuthority, createRequest, requestForKey } from "#cluster/pki/certificates.ts";
import type { Phase } from "#cluster/pki/phases.ts";
import { settledState, trustOf } from "#cluster/pki/trust.ts";
import { rotationKey } from "#cluster/rotation/records.ts";
import { writeStored } from "#cluster/state/stored-json.ts";
import { podBundleName } from "#kube/contracts/pod-certificates.ts";
import { clusterTrustBundles, podCertificateRequests } from "#kube/kinds/resources.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { splitBundle } from "#lib/tls/credentials.ts";
import { createKeyRequest } from "#node/kubelet/certificates/key-request.ts";
import { PodAuthorities } from "./authorities.ts";
import { findBundle } from "./bundle.ts";
import { podCertificateSecrets } from "./key-rotation.ts";
import { podIn, requestIn, serviceIn } from "./objects.test-support.ts";
import { startSigner } from "./signer.ts";

const first = await createAuthorities();
const second = await createSuccessor(first, Date.now());
const stubPKCS10Request = (await createRequest("admin", ["bank.example"])).request.replaceAll(
  /-----.*-----|\n/g,
  "",
);

/** An API server with one pod, and a node whose keys the test moves through a rotation. */
class Cluster {
  readonly api = new TestApi();
  trust = trustOf(settledState(first));
  readonly authorities = new PodAuthorities(this.api.backend, () => this.trust);
  #onKeysChange: (() => void) | undefined;
  #requestCount = 0;

  constructor() {
    this.api.put("pods", podIn("shop"));
    this.api.put("services", serviceIn("shop", "web"));
    this.api.put("serviceaccounts", { metadata: { namespace: "shop", name: "buyer" } });
    this.api.put("nodes", { metadata: { name: "n1" } });
  }

  start(t: TestContext) {
    const signer = startSigner({
      client: this.api.client,
      backend: this.api.backend,
      trust: () => this.trust,
      onKeysChange: (callback) => ((this.#onKeysChange = callback), () => undefined),
      clusterDomain: "cluster.local",
      clock: systemClock,
      logger: silentLogger,
    });
    t.after(() => signer.close());
    return signer;
  }

  async record(phase: Phase, isImmediate: boolean, replaced: string[] = []): Promise<void> {
    const rotation = {
      generation: 2,
      phase,
      isImmediate,
      fingerprint: "",
      startedMs: 0,
      boxes: [],
      replaced,
    };
    await writeStored(this.api.backend, rotationKey, rotation);
  }

  async enter(phase: Phase, isImmediate: boolean): Promise<void> {
    await this.record(phase, isImmediate);
    this.trust = trustOf({ position: { generation: 2, phase, isImmediate }, generations: [first, second] });
    this.#onKeysChange?.();
  }

  /** Runs the add-on's steps of the phase `rekey`, as the leader does. */
  async rekey(isImmediate: boolean): Promise<void> {
    const replaced: string[] = [];
    for (const secret of podCertificateSecrets(
      this.api.client,
      this.api.backend,
      () => this.trust,
      systemClock,
    )) {
      await secret.replace({ isImmediate });
      replaced.push(secret.name);
      await this.record("rekey", isImmediate, replaced);
    }
  }

  async request(spec: Parameters<typeof requestIn>[1] = {}): Promise<string> {
    const name = `request-${++this.#requestCount}`;
    const request = requestIn("shop", { stubPKCS10Request, ...spec }, name);
    await this.api.client.create(podCertificateRequests, {
      ...request,
      metadata: { namespace: "shop", name },
    });
    return name;
  }

  answer(name: string) {
    return until(async () => {
      const { status } = await this.api.client.get(podCertificateRequests, "shop", name);
      return status?.conditions?.length ? status : undefined;
    }, `an answer to ${name}`);
  }

  async issue(): Promise<string> {
    return (await this.answer(await this.request())).certificateChain!;
  }

  async published(): Promise<string> {
    return (await findBundle(this.api.client))?.spec.trustBundle ?? "";
  }

  /** Waits until the signer has nothing more to publish. */
  bundle(): Promise<string> {
    return until(async () => {
      const text = await this.published();
      return text !== "" && (await this.authorities.bundle(text, Date.now())) === text && text;
    }, "a current bundle");
  }
}

function accepts(bundle: string, chain: string): boolean {
  const parse = (pem: string) => splitBundle(pem).map((each) => new X509Certificate(each));
  const isIssuedBy = (certificate: X509Certificate, issuer: X509Certificate) =>
    certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey);
  const [leaf, cross] = parse(chain);
  return parse(bundle).some(
    (root) => isIssuedBy(leaf!, root) || (cross && isIssuedBy(leaf!, cross) && isIssuedBy(cross, root)),
  );
}

test("the signer issues only its own names, denies a forged request, and ignores other signers", async (t) => {
  const cluster = new Cluster();
  const foreign = await cluster.request({ signerName: "other.test/pod" });
  cluster.start(t);
  const chain = await cluster.issue();
  const { subject, subjectAltName, ca } = new X509Certificate(chain);
  assert.deepEqual(
    [subject, subjectAltName, ca],
    [
      "CN=system:serviceaccount:shop:buyer",
      "URI:spiffe://cluster.local/ns/shop/sa/buyer, DNS:web.shop.svc, DNS:web.shop.svc.cluster.local",
      false,
    ],
  );
  assert.ok(accepts(await cluster.bundle(), chain));
  assert.ok(!accepts(first.cluster.certificate + first.peer.certificate, chain));

  const denial = await cluster.answer(await cluster.request({ podUID: "replaced" }));
  assert.deepEqual([denial.conditions?.[0]?.type, denial.certificateChain], ["Denied", undefined]);
  assert.deepEqual((await cluster.api.client.get(podCertificateRequests, "shop", foreign)).status, {});
  const { kvs } = await cluster.api.backend.range({ key: "/", end: "0" });
  assert.ok(!kvs.some(({ value }) => Buffer.from(value).includes("PRIVATE KEY")));
});

test("the next signer answers waiting requests with the same CA, and repairs the bundle", async (t) => {
  const cluster = new Cluster();
  const signer = cluster.start(t);
  const bundle = await cluster.bundle();
  await signer.close();
  await until(() => cluster.api.watchCount === 0, "the end of the watches");
  const waiting = await cluster.request();
  cluster.start(t);
  const chain = (await cluster.answer(waiting)).certificateChain!;
  assert.ok(accepts(bundle, chain));

  const trustBundle = (await createAuthority("other", 365)).certificate + bundle;
  await cluster.api.client.patch(clusterTrustBundles, undefined, podBundleName, "merge", {
    spec: { trustBundle },
  });
  assert.equal(await cluster.bundle(), bundle);
  await cluster.api.client.delete(clusterTrustBundles, undefined, podBundleName);
  assert.ok(accepts(await cluster.bundle(), chain));
});

test("pods accept each other throughout a rotation, which ends the trust in the old CA", async (t) => {
  const cluster = new Cluster();
  cluster.start(t);
  const [bundles, chains] = [[await cluster.bundle()], [await cluster.issue()]];
  for (const phase of ["accept", "sign", "refresh", "retire", "rekey", "done"] as const) {
    await cluster.enter(phase, false);
    bundles.push(await cluster.bundle());
    chains.push(await cluster.issue());
  }
  // A row is a bundle and a column a certificate, each from before the rotation and from its six phases.
  assert.deepEqual(
    bundles.map((bundle) => chains.map((chain) => (accepts(bundle, chain) ? "y" : "-")).join("")),
    ["yyyyyyy", "yyyyyyy", "yyyyyyy", "yyyyyyy", "--yyyyy", "--yyyyy", "--yyyyy"],
  );
  // A kubelet renews unless the first CA has signed its certificate.
  for (const [index, bundle] of bundles.entries())
    assert.ok(new X509Certificate(chains[index]!).verify(new X509Certificate(bundle).publicKey));
});

test("after an immediate rotation, nothing that the holder of the old keys has requested is trusted", async (t) => {
  const cluster = new Cluster();
  const signer = cluster.start(t);
  const chains = [await cluster.issue()];
  for (const phase of ["accept", "sign", "retire", "rekey"] as const) {
    await cluster.enter(phase, true);
    chains.push(await cluster.issue());
    assert.ok(accepts(await cluster.bundle(), chains.at(-1)!), phase);
  }
  // The steps also work while the add-on is disabled.
  await signer.close();
  const pending = await cluster.request();
  await cluster.rekey(true);
  const bundle = await cluster.published();
  assert.ok(!chains.some((chain) => accepts(bundle, chain)));
  await assert.rejects(cluster.api.client.get(podCertificateRequests, "shop", pending), {
    reason: "NotFound",
  });
  cluster.start(t);
  assert.ok(accepts(bundle, await cluster.issue()));
});

test("a rotation publishes nothing in a cluster that has never enabled the add-on", async () => {
  const cluster = new Cluster();
  await cluster.enter("rekey", true);
  await cluster.rekey(true);
  assert.equal(await cluster.published(), "");
});

test("a leader that lags behind a rotation never brings the old CA back", async () => {
  const cluster = new Cluster();
  const old = await cluster.authorities.bundle("", Date.now());
  await cluster.record("retire", false);
  await assert.rejects(cluster.authorities.bundle(old, Date.now()), { reason: "ServiceUnavailable" });
  await cluster.enter("accept", false);
  await cluster.record("retire", false);
  assert.ok(!(await cluster.authorities.bundle(old, Date.now())).includes(old));
});

test("the signer certifies each family of keys that a kubelet generates", async (t) => {
  const cluster = new Cluster();
  cluster.start(t);
  for (const keyType of ["RSA3072", "ECDSAP384", "ECDSAP521", "ED25519"]) {
    const { privateKey, stub } = await createKeyRequest(keyType, requestForKey);
    const { certificateChain = "" } = await cluster.answer(
      await cluster.request({ stubPKCS10Request: stub }),
    );
    assert.ok(new X509Certificate(certificateChain).checkPrivateKey(privateKey), keyType);
  }
});
