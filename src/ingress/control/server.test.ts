import assert from "node:assert/strict";
import { test } from "node:test";
import { backgroundClock as clock, TestApi } from "#apiserver/server/test-api.test-support.ts";
import { addonsName, enabledValue, settingsNamespace } from "#kube/contracts/settings.ts";
import type { Leadership } from "#lib/backend/backend.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { controllerName, ingressKey, portsAnnotation } from "../names.ts";
import { seniorityRecordKey } from "./seniority-record.ts";
import { startServer } from "./server.ts";

test("every node plans, only the leader writes, and a later term continues", async (t) => {
  const api = new TestApi();
  api.put("configmaps", {
    metadata: { namespace: settingsNamespace, name: addonsName },
    data: { ingress: enabledValue },
  });
  api.put("ingressclasses", { metadata: { name: "c" }, spec: { controller: controllerName } });
  api.put("ingresses", {
    metadata: { namespace: "default", name: "web" },
    spec: { ingressClassName: "c", rules: [{ host: "web.test" }] },
  });
  let onLeadership: (leadership: Leadership) => void = () => assert.fail("not subscribed");
  const server = await startServer({
    client: api.client,
    clock,
    logger: { debug() {}, info() {}, warn() {}, error() {} },
    clusterDomain: "cluster.local",
    isReserved: () => false,
    addRoute: () => () => undefined,
    onLeadership: (callback) => ((onLeadership = callback), () => undefined),
  });
  t.after(() => server.close());
  const startTerm = (term: number, leading: boolean): void => {
    api.backend.term = term;
    onLeadership({ leading, term });
  };
  /** The node's error shows that the server has planned with the new address. */
  const moveNode = async (address: string): Promise<void> => {
    const annotations = { [portsAnnotation]: JSON.stringify({ 80: "", 443: "", 8080: address }) };
    const conditions = [{ type: "Ready", status: "True" }];
    const status = { conditions, addresses: [{ type: "InternalIP", address }] };
    api.put("nodes", { metadata: { name: "one", annotations }, status });
    await until(() => server.report?.().error?.includes(address), "the plan");
  };
  const status = (): string => JSON.stringify(api.get("ingresses", "default/web")?.["status"] ?? {});

  startTerm(1, false);
  await moveNode("192.0.2.1");
  assert.equal(api.get("services", ingressKey), undefined);
  startTerm(2, true);
  await until(() => status().includes("192.0.2.1"), "the status");
  await until(() => api.get("services", ingressKey), "the Service");
  await until(() => api.get("configmaps", seniorityRecordKey), "the record of hostnames");
  startTerm(3, false);
  await moveNode("192.0.2.2");
  assert.match(status(), /192\.0\.2\.1/);
  startTerm(4, true);
  await until(() => status().includes("192.0.2.2"), "the status in the next term");
  await server.close();
  assert.match(status(), /192\.0\.2\.2/);
  await until(() => api.watchCount === 0, "the watches to close");
});
