import assert from "node:assert/strict";
import { test } from "node:test";
import type { Container, Volume } from "#kube/kinds/types/core-v1.d.ts";
import type { Pod } from "#kube/kinds/resources.ts";
import { findStalePods } from "./stale-pods.ts";

const volumes: Volume[] = [
  {
    name: "access",
    projected: {
      sources: [{ serviceAccountToken: { path: "jwt" } }, { configMap: { name: "kube-root-ca.crt" } }],
    },
  },
  { name: "legacy", secret: { secretName: "robot", items: [{ key: "token", path: "auth/token" }] } },
  {
    name: "bundle",
    projected: {
      sources: [{ clusterTrustBundle: { signerName: "kubernetes.io/kube-apiserver-serving", path: "ca" } }],
    },
  },
  { name: "other", secret: { secretName: "db" } },
];
const mount = (name: string, subPath = "") => ({ volumeMounts: [{ name, subPath, mountPath: "/m" }] });
const variable = (name: string, key: string) => ({
  env: [{ name: "V", valueFrom: { secretKeyRef: { name, key } } }],
});

function classify(container: Partial<Container>, startedAt = "2026-01-01T00:00:00Z"): string {
  const status = {
    name: "c",
    image: "",
    imageID: "",
    ready: true,
    restartCount: 0,
    state: { running: { startedAt } },
  };
  const pod: Pod = {
    metadata: { uid: "1", namespace: "shop", name: "web" },
    spec: { volumes, containers: [{ name: "c", ...container }] },
    status: { containerStatuses: [status] },
  };
  const { withOldToken, withOldAuthority } = findStalePods(
    [pod],
    ["shop/robot", "other/db"],
    Date.UTC(2026, 1),
  );
  return [...withOldToken.map(() => "token"), ...withOldAuthority.map(() => "CA")].join();
}

test("a token in the environment or in a subPath mount stays old", () => {
  const all = { envFrom: [{ secretRef: { name: "robot" } }] };
  for (const container of [variable("robot", "token"), all, mount("access", "jwt"), mount("legacy", "auth")])
    assert.equal(classify(container), "token");
});

test("a pod that was given the CA only trusts the old one", () => {
  for (const container of [
    mount("access"),
    mount("access", "ca.crt"),
    mount("bundle", "ca"),
    variable("robot", "ca.crt"),
  ])
    assert.equal(classify(container), "CA");
});

test("other pods, and containers that started after the rotation, need no restart", () => {
  for (const container of [
    {},
    mount("legacy"),
    mount("other", "token"),
    variable("db", "token"),
    variable("robot", "namespace"),
  ])
    assert.equal(classify(container), "");
  assert.equal(classify(variable("robot", "token"), "2026-03-01T00:00:00Z"), "");
});
