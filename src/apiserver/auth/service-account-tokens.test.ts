import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import type { TestContext } from "node:test";
import { test } from "node:test";
import { decodeJwt } from "jose";
import { jsonClient, testServer } from "#apiserver/server/server.test-support.ts";

async function withPod(t: TestContext, extendsExpiration?: boolean) {
  const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  const pem = privateKey.export({ type: "pkcs8", format: "pem" }).toString();
  const api = testServer({
    serviceAccounts: { issuer: "https://kubernetes", privateKey: pem, extendsExpiration },
  });
  t.after(() => api.close());
  const send = jsonClient(api);
  const namespace = "/api/v1/namespaces/default";
  await send("POST", `${namespace}/serviceaccounts`, { metadata: { name: "robot" } });
  const pod = await send("POST", `${namespace}/pods`, {
    metadata: { name: "web" },
    spec: { serviceAccountName: "robot", containers: [{ name: "web", image: "web" }] },
  });
  const { expirationSeconds } = pod.body.spec.volumes[0].projected.sources[0].serviceAccountToken;
  const mounted = { expirationSeconds, boundObjectRef: { apiVersion: "v1", kind: "Pod", name: "web" } };
  const seconds = async (spec: object) => {
    const { status } = (await send("POST", `${namespace}/serviceaccounts/robot/token`, { spec })).body;
    const {
      iat = 0,
      exp = 0,
      "kubernetes.io": { warnafter },
    } = decodeJwt<{ "kubernetes.io": { warnafter?: number } }>(status.token);
    return {
      reported: Date.parse(status.expirationTimestamp) / 1000 - iat,
      valid: exp - iat,
      ...(warnafter && { warnAfter: warnafter - iat }),
    };
  };
  return { seconds, mounted, expirationSeconds };
}

test("extended token expiration can be turned off", async (t) => {
  const { seconds, mounted } = await withPod(t, false);
  assert.deepEqual(await seconds(mounted), { reported: 3607, valid: 3607 });
});

test("only a pod's automounted token is valid for a year", async (t) => {
  const { seconds, mounted, expirationSeconds } = await withPod(t);
  assert.deepEqual(await seconds(mounted), { reported: 3607, valid: 31_536_000, warnAfter: 3607 });
  assert.deepEqual(await seconds({ ...mounted, expirationSeconds: 3600 }), { reported: 3600, valid: 3600 });
  assert.deepEqual(await seconds({ ...mounted, audiences: ["vault"] }), { reported: 3607, valid: 3607 });
  assert.deepEqual(await seconds({ expirationSeconds }), { reported: 3607, valid: 3607 });
});

test("a TokenRequest's attestations are dropped, because their feature gate is off", async (t) => {
  const api = testServer();
  t.after(() => api.close());
  const send = jsonClient(api);
  const accounts = "/api/v1/namespaces/default/serviceaccounts";
  await send("POST", accounts, { metadata: { name: "robot" } });
  const spec = { attestations: { admissionReviewAPIGroups: ["*"] } };
  const { status, body } = await send("POST", `${accounts}/robot/token?fieldValidation=Strict`, { spec });
  assert.equal(status, 201, body.message);
  assert.equal(body.spec.attestations, undefined);
});
