import assert from "node:assert/strict";
import { test } from "node:test";
import { isTrackedName } from "./tracked.ts";

test("undo cannot publish a retired CA again", () => {
  const names = ["kube-root-ca.crt", "extension-apiserver-authentication", "other"];
  const isUndone = (name: string): boolean =>
    isTrackedName({ apiVersion: "v1", kind: "ConfigMap", metadata: { namespace: "kube-system", name } });
  assert.deepEqual(names.filter(isUndone), ["other"]);
});

test("undo restores users' trust bundles, but neither the API server's bundle nor a pod's certificate request", () => {
  const isUndone = (kind: string, name: string): boolean =>
    isTrackedName({ apiVersion: "certificates.k8s.io/v1", kind, metadata: { name } });
  assert.equal(isUndone("ClusterTrustBundle", "pki.test:web:v1"), true);
  assert.equal(isUndone("ClusterTrustBundle", "kubernetes.io:kube-apiserver-serving:9bcd54b4"), false);
  assert.equal(isUndone("PodCertificateRequest", "req-1"), false);
});
