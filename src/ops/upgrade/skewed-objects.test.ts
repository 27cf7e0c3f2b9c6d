import assert from "node:assert/strict";
import { test } from "node:test";
import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import { StatusError } from "#lib/base/errors.ts";
import { version } from "#lib/base/version.ts";
import { releaseFacts } from "./release-facts.ts";
import { findRemovedApis } from "./removed-apis.ts";
import { checkSkewedObjects } from "./skewed-objects.ts";

const none = { risks: [], notes: [] };

test("a downgrade is stopped by users' objects with newer APIs, but not by the cluster's own", async () => {
  const api = new TestApi();
  const metadata = { name: "a", namespace: "default" };
  for (const signerName of ["kubernetes.io/kube-apiserver-serving", "trivet.dev/pod"])
    api.put("clustertrustbundles", {
      metadata: { name: `${signerName.replace("/", ":")}:ca` },
      spec: { signerName },
    });
  api.put("podcertificaterequests", { metadata, spec: {} });
  api.put("csidrivers", { metadata: { name: "a" }, spec: { preventPodSchedulingIfMissing: false } });
  api.put("horizontalpodautoscalers", { metadata, spec: { minReplicas: 1 } });
  assert.deepEqual(await checkSkewedObjects(api.client, "0.4.0"), none);
  const earlierApis = releaseFacts().apis.filter(
    (each) => !/clustertrustbundles|podcertificaterequests/.test(each),
  );
  assert.deepEqual(await findRemovedApis(api.client, earlierApis, async () => ""), []);

  api.put("clustertrustbundles", { metadata: { name: "mine" }, spec: {} });
  api.put("horizontalpodautoscalers", { metadata, spec: { minReplicas: 0 } });
  const volumes = [{ projected: { sources: [{}, { podCertificate: {} }] } }];
  const securityContext = { sysctls: [{ name: "net.ipv4.tcp_notsent_lowat" }] };
  for (let index = 0; index < 500; index++)
    api.put("pods", { metadata: { ...metadata, name: `a${index}` }, spec: {} });
  api.put("pods", {
    metadata: { ...metadata, name: "z" },
    spec: { nodeName: "n1", volumes, securityContext },
  });
  const risk = (what: string, user: string): string =>
    `0.4.0 does not support ${what}, which is used by ${user}: change or delete them first, or use --force`;
  const podRisk = risk("spec.volumes[].projected.sources[].podCertificate", "pods/default/z");
  const { risks, notes } = await checkSkewedObjects(api.client, "0.4.0");
  assert.deepEqual(risks, [
    risk("clustertrustbundles.certificates.k8s.io", "clustertrustbundles/mine"),
    risk("spec.minReplicas: 0", "horizontalpodautoscalers/default/a"),
    podRisk,
  ]);
  assert.match(
    notes.join(),
    /^by default, 0.4.0 does not allow spec.securityContext.sysctls.* pods\/default\/z$/,
  );
  assert.deepEqual((await checkSkewedObjects(api.client, "0.4.0", "n1")).risks, [podRisk]);
  assert.deepEqual(await checkSkewedObjects(api.client, "0.4.0", "n2"), none);
  assert.deepEqual(await checkSkewedObjects(api.client, version), none);

  api.fault = ({ path }) =>
    path.endsWith("/clustertrustbundles") ? new StatusError("NotFound", "") : undefined;
  assert.deepEqual((await checkSkewedObjects(api.client, "0.4.0")).risks, risks.slice(1));
  api.fault = () => new StatusError("Forbidden", "no");
  await assert.rejects(checkSkewedObjects(api.client, "0.4.0"), /no/);
});
