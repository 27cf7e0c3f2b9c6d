import assert from "node:assert/strict";
import { test } from "node:test";

import { testServer } from "#apiserver/server/server.test-support.ts";
import { silentLogger } from "#lib/testing/silent-logger.test-support.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { createClient } from "#kube/client/client.ts";
import { createInformer } from "#kube/client/informer.ts";
import { systemClock as clock } from "#lib/async/system-clock.ts";
import { namespace, publishEndpoint, slices } from "./kube-dns.ts";
import { deleteNodeSlices } from "./node-slices-migration.ts";
import { publishSharedSlice } from "./shared-slice.ts";

const dnsServiceIP = "10.96.0.10";

test("a shared slice replaces the per-node slices, is then refreshed, and returns after a deletion", async () => {
  await using cleanUp = new AsyncDisposableStack();
  const api = cleanUp.adopt(testServer(), (each) => each.close());
  const user = { name: "admin", groups: ["system:masters"] };
  const admin = createClient({
    transport: (request) => api.handler({ ...request, user }),
    userAgent: "test",
  });
  for (const name of ["n1", "n2"]) {
    await admin.create({ group: "", version: "v1", plural: "nodes" }, { metadata: { name } });
    await publishEndpoint(admin, name, dnsServiceIP);
  }
  const informer = createInformer({
    client: admin,
    clock,
    logger: silentLogger,
    resource: slices,
    namespace,
  });
  cleanUp.defer(() => informer.stop());
  const options = { client: admin, nodeName: "n1", dnsServiceIP, clock, logger: silentLogger };
  cleanUp.adopt(publishSharedSlice(options, informer), (each) => each.close());
  const names = () =>
    informer
      .list()
      .map(({ metadata }) => metadata.name)
      .sort()
      .join();
  const shared = () => informer.get("kube-system/kube-dns")?.metadata;

  await until(() => names() === "kube-dns,kube-dns-n1,kube-dns-n2", "the shared slice");
  assert.equal(shared()!.ownerReferences, undefined);
  await deleteNodeSlices(admin);
  await until(() => names() === "kube-dns", "the deletion of the per-node slices");
  const { resourceVersion, uid } = shared()!;
  await until(() => shared()!.resourceVersion !== resourceVersion, "the refresh");
  await admin.delete(slices, namespace, "kube-dns");
  await until(() => (shared()?.uid ?? uid) !== uid, "the recreated slice");
});
