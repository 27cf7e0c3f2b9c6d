import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeJwt } from "jose";
import { jsonClient, testServer } from "#api/server.test-suite.ts";

test("only the token that a pod mounts by itself holds for a year", async (t) => {
  const api = testServer();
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
      told: Date.parse(status.expirationTimestamp) / 1000 - iat,
      holds: exp - iat,
      ...(warnafter && { warns: warnafter - iat }),
    };
  };
  assert.deepEqual(await seconds(mounted), { told: 3607, holds: 31_536_000, warns: 3607 });
  assert.deepEqual(await seconds({ ...mounted, expirationSeconds: 3600 }), { told: 3600, holds: 3600 });
  assert.deepEqual(await seconds({ ...mounted, audiences: ["vault"] }), { told: 3607, holds: 3607 });
  assert.deepEqual(await seconds({ expirationSeconds }), { told: 3607, holds: 3607 });
});
