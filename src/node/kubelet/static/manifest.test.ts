import assert from "node:assert/strict";
import { test } from "node:test";
import { qosClassOf } from "#kube/kinds/core/pod-requests.ts";
import { staticPodOf } from "./manifest.ts";

test("a static pod with a large integer keeps the UID that it had when integers were rounded", () => {
  const podWith = (seconds: string) => {
    const spec = `{terminationGracePeriodSeconds: ${seconds}, containers: [{name: c, image: i}]}`;
    const text = `apiVersion: v1\nkind: Pod\nmetadata: {name: a}\nspec: ${spec}\n`;
    return staticPodOf({ path: "/a.yaml", text }, "node");
  };
  const pod = podWith("999999999999999999");
  assert.equal(pod.spec.terminationGracePeriodSeconds, 999_999_999_999_999_999n);
  assert.equal(pod.metadata.uid, podWith("1000000000000000000").metadata.uid);
  assert.notEqual(pod.metadata.uid, podWith("30").metadata.uid);
});

test("a static pod keeps the pod-level defaults and QoS class that it had in Kubernetes 1.36", () => {
  const amounts = { cpu: "1", memory: "1Gi" };
  for (const [resources, defaulted, qosClass] of [
    [{}, {}, "BestEffort"],
    [{ requests: amounts }, { requests: amounts }, "Burstable"],
    [{ limits: amounts }, { requests: amounts, limits: amounts }, "Guaranteed"],
  ] as const) {
    const spec = { resources, containers: [{ name: "c", image: "i", resources: { limits: amounts } }] };
    const text = JSON.stringify({ apiVersion: "v1", kind: "Pod", metadata: { name: "a" }, spec });
    const pod = staticPodOf({ path: "/a.yaml", text }, "node");
    assert.deepEqual([pod.spec.resources, qosClassOf(pod)], [defaulted, qosClass]);
  }
});

test("a static pod with a trust bundle or a pod certificate is refused", () => {
  const podCertificate = { signerName: "a.example/b", keyType: "ED25519", credentialBundlePath: "tls.pem" };
  for (const [source, resource] of [
    [{ clusterTrustBundle: { name: "a", path: "ca.pem" } }, "clustertrustbundles"],
    [{ podCertificate }, "podcertificates"],
  ] as const) {
    const volumes = [{ name: "v", projected: { sources: [source] } }];
    const spec = { volumes, containers: [{ name: "c", image: "i" }] };
    const text = JSON.stringify({ apiVersion: "v1", kind: "Pod", metadata: { name: "a" }, spec });
    assert.throws(() => staticPodOf({ path: "/a.yaml", text }, "node"), {
      message: `static pods may not reference ${resource}`,
    });
  }
});
