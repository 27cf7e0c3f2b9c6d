/**
 * Tests the proxy's lifecycle (reloads, crashes, port conflicts, disabling) and access to its routing table.
 *
 * `../ingress.test.ts` runs these cases. Its fixture, `stage`, has an API server, Trivet's ingress controller and a
 * real nginx proxy. The Services v1, v2 and v3 are echo servers.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { chmodSync, existsSync, readFileSync } from "node:fs";
import { Agent, createServer as createHttpServer } from "node:http";
import { createServer } from "node:net";
import { join } from "node:path";
import { WebSocket } from "ws";
import { until } from "#lib/testing/until.test-support.ts";
import { installCrds } from "#ingress/control/install.ts";
import { crdRevision, revisionAnnotation } from "#ingress/definitions/definitions.ts";
import { placeholderFile } from "#ingress/config/nginx.ts";
import { feedPath } from "#ingress/names.ts";
import { findNginxMaster } from "#ingress/node/processes.ts";
import { gatewayGroup } from "#ingress/plan/gateway-api.ts";
import { proxyUid } from "#kube/contracts/policy-aliases.ts";
import { customResourceDefinitions } from "#kube/kinds/resources.ts";
import { sendRequest, eventually, expectResponses } from "./clients.ts";
import { ingress } from "./ingresses.ts";
import { expectConditions, gateway, https, route, rule } from "./scenarios.ts";
import type { Scenarios } from "./scenarios.ts";
import { addresses, named, resourceOf } from "./stage.ts";
import type { Stage } from "./stage.ts";

export const lifecycleScenarios: Scenarios = {
  async "no request fails while routes change, and a WebSocket survives a reload"(stage) {
    await stage.apply(gateway("gw"), route("r", [rule("/", "v1")]));
    await expectResponses(["/", "v1"]);
    const socket = new WebSocket(`ws://${addresses.node}/`);
    using _ = { [Symbol.dispose]: () => socket.close() };
    await once(socket, "open");
    const statuses = new Set<number>();
    async function requestDuring(agent: Agent | false, changes: Promise<void>): Promise<void> {
      let isDone = false;
      void changes.finally(() => (isDone = true));
      while (!isDone) statuses.add((await sendRequest("/", { agent })).status);
      await changes;
    }
    async function changeRoutes(): Promise<void> {
      for (const to of ["v2", "v3", "v1", "v2"]) {
        await stage.apply(route("r", [rule("/", to)]));
        await expectResponses(["/", to]);
      }
    }
    await requestDuring(new Agent({ keepAlive: true }), changeRoutes());
    const newPort = stage.apply(gateway("gw", { http: {}, high: { port: 8080 } }));
    await requestDuring(
      false,
      newPort.then(() => expectResponses(["a.test:8080/", "v2"])),
    );
    assert.deepEqual([...statuses], [200]);
    socket.send("still");
    assert.equal(String((await once(socket, "message"))[0]), "v1:still");
  },

  async "the proxy has one capability, serves without the node's process, is adopted, and is restarted"(
    stage,
  ) {
    await stage.apply(ingress("web", ["/*=v1"]));
    await expectResponses(["/", "v1"]);
    const master = findNginxMaster(stage.dir);
    assert.match(
      readFileSync(`/proc/${master}/status`, "utf8"),
      new RegExp(`Uid:\t${proxyUid}[^]*CapBnd:\t0*400\n`),
    );
    const startAgain = await stage.stopProxyManager();
    await stage.apply(ingress("web", ["/*=v2"]));
    assert.equal((await sendRequest("/")).pod, "v1");
    startAgain();
    await expectResponses(["/", "v2"]);
    assert.equal(findNginxMaster(stage.dir), master);
    process.kill(-master!, "SIGKILL");
    await until(() => ![undefined, master].includes(findNginxMaster(stage.dir)), "a new proxy");
    await expectResponses(["/", "v2"]);
    const second = findNginxMaster(stage.dir);
    // An adopted master is not a child process, so there is no exit event. Its workers keep their connections.
    (await stage.stopProxyManager())();
    await stage.apply(ingress("web", ["/*=v3"]));
    await expectResponses(["/", "v3"]);
    process.kill(second!, "SIGKILL");
    await until(
      () => ![undefined, second].includes(findNginxMaster(stage.dir)),
      "a proxy in place of orphaned workers",
    );
    await expectResponses(["/", "v3"]);
  },

  async "a reload that fails closes the route that needs it, and is reported"(stage) {
    await stage.apply(ingress("shop", ["shop.test/*=v1"]), ingress("web", ["web.test/*=v1"]));
    await expectResponses(["shop.test/", "v1"], ["web.test/", "v1"]);
    const master = findNginxMaster(stage.dir);
    const placeholder = join(stage.dir, placeholderFile);
    chmodSync(placeholder, 0o600);
    try {
      await stage.apply(
        named("Secret", "shoppers", { stringData: { auth: "user:{PLAIN}secret" } }),
        ingress("shop", ["shop.test/*=v1"], {
          "auth-type": "basic",
          "auth-secret": "shoppers",
          // No other scenario leaves a profile with this limit in the configuration.
          "proxy-body-size": "1234k",
        }),
        ingress("web", ["web.test/*=v2"]),
      );
      await expectResponses(["shop.test/", { status: 503 }], ["web.test/", "v2"]);
      assert.match(await stage.warning("one", "IngressNotServed", "are closed"), /placeholder\.pem/);
    } finally {
      chmodSync(placeholder, 0o640);
    }
    await expectResponses(["shop.test/", { status: 401 }]);
    assert.equal(findNginxMaster(stage.dir), master);
  },

  async "a port that is in use is reported, and served once it is free"(stage) {
    const other = createServer().unref().listen(8088, addresses.pod);
    await once(other, "listening");
    await stage.apply(gateway("gw", { http: {}, taken: { port: 8088 } }), route("r", [rule("/", "v1")]));
    await expectConditions(
      stage,
      "Gateway",
      "default/gw",
      "taken Accepted=False/PortUnavailable",
      "Programmed=True/Programmed",
    );
    assert.equal(
      await stage.warning("one", "IngressNotServed", "8088"),
      "port 8088 is already in use by another process",
    );
    await eventually(["ingress is failing: node one: port 8088 is already in use by another process"], () =>
      stage.host.notes(),
    );
    await expectResponses(["/", "v1"]);
    other.close();
    await expectResponses(["a.test:8088/", "v1"]);
  },

  async "a node gets the keys that are in use, and nobody else gets any"(stage) {
    const tls = [{ hosts: ["a.test"], secretName: "used" }];
    await stage.apply(
      await stage.tlsSecret("used", "a.test"),
      await stage.tlsSecret("unused", "b.test"),
      ingress("web", ["a.test/*=v1"], {}, { tls }),
    );
    await expectResponses(["https://a.test/", { certificate: "a.test" }]);
    const request = {
      method: "GET",
      path: feedPath,
      query: "",
      headers: {},
      body: new Uint8Array(),
      signal: new AbortController().signal,
    };
    for (const groups of [[], ["system:nodes"]])
      assert.equal((await stage.as("somebody", ...groups)(request)).status, 403);
    const { body } = await stage.as("system:node:one", "system:nodes", "trivet:nodes")(request);
    for await (const line of body as AsyncIterable<Uint8Array>) {
      assert.deepEqual(
        Buffer.from(line)
          .toString()
          .match(/certificate \w+\/\w+/g),
        ["certificate default/used"],
      );
      break;
    }
  },

  async "a user's CRD is kept and watched in its version, and an outdated CRD of the add-on is updated"(
    stage,
  ) {
    const { client } = stage;
    const [userCrd, addonCrd] = [`referencegrants.${gatewayGroup}`, `grpcroutes.${gatewayGroup}`];
    const older = { metadata: { annotations: { [revisionAnnotation]: "0" } } };
    for (const name of [userCrd, addonCrd])
      await client.patch(customResourceDefinitions, undefined, name, "merge", older);
    await client.patch(customResourceDefinitions, undefined, userCrd, "json", [
      { op: "remove", path: "/spec/versions/1" },
    ]);
    await installCrds(client);
    const revisionOf = async (name: string) =>
      (await client.get(customResourceDefinitions, undefined, name)).metadata.annotations?.[
        revisionAnnotation
      ];
    assert.deepEqual([await revisionOf(userCrd), await revisionOf(addonCrd)], ["0", String(crdRevision)]);
    const spec = {
      from: [{ group: gatewayGroup, kind: "Gateway", namespace: "default" }],
      to: [{ group: "", kind: "Secret" }],
    };
    await client.create(
      { ...resourceOf("ReferenceGrant"), version: "v1beta1" },
      { apiVersion: `${gatewayGroup}/v1beta1`, ...named("ReferenceGrant", "other/old", { spec }) },
    );
    await stage.apply(
      await stage.tlsSecret("other/far", "far.test"),
      gateway("gw", { far: https(undefined, { name: "far", namespace: "other" }) }),
    );
    await expectResponses(["https://far.test/", { certificate: "far.test" }]);
  },

  async "disable stops the proxy and keeps routes and CRDs"(stage) {
    await stage.apply(gateway("gw"), route("r", [rule("/", "v1")]), ingress("web", ["a.test/*=v1"]));
    await expectConditions(stage, "Gateway", "default/gw", "Programmed=True/Programmed");
    await stage.host.switch({ enable: [], disable: ["ingress"] });
    await expectResponses(["/", 0]);
    await eventually([false, {}], async () => [existsSync(stage.dir), await stage.portStates()]);
    await expectConditions(stage, "Gateway", "default/gw", "Programmed=False/Pending");
    await expectConditions(stage, "HTTPRoute", "default/r", "Accepted=True/Accepted");
    await eventually({ loadBalancer: {} }, async () => (await stage.get("Ingress", "default/web"))["status"]);
  },
};

export async function enableBesideAnotherServer(stage: Stage): Promise<void> {
  const others = [80, 443].map((port) =>
    createHttpServer((_, response) => response.writeHead(418).end()).listen(port),
  );
  try {
    await Promise.all(others.map((each) => once(each, "listening")));
    await stage.enable();
    await stage.apply(ingress("early", ["early.test/*=missing"]));
    const inUse = (port: number): string => `port ${port} is already in use by another process`;
    await eventually({ 80: inUse(80), 443: inUse(443) }, () => stage.portStates());
    await stage.warning("early", "PortUnavailable", `node one: ${inUse(80)}`);
    await stage.warning("one", "IngressNotServed", inUse(443));
    assert.deepEqual((await stage.get("Ingress", "default/early"))["status"], { loadBalancer: {} });
    assert.equal((await sendRequest("early.test/")).status, 418);
  } finally {
    for (const each of others) each.close();
  }
  await stage.apply(ingress("early", ["early.test/now=missing"]));
  await expectResponses(["early.test/now", 503], ["https://early.test/now", 503]);
}
