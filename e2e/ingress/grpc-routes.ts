/**
 * Tests GRPCRoutes with a real client. Scenario names follow the Gateway API conformance suite.
 *
 * `../ingress.test.ts` runs these cases. Its fixture, `stage`, has an API server, Trivet's ingress controller and a
 * real nginx proxy. The Services v1, v2 and v3 are echo servers.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { promisify } from "node:util";
import * as grpc from "@grpc/grpc-js";
import { issueCertificate } from "#cluster/pki/certificates.ts";
import { eventually, expectResponses } from "./clients.ts";
import { viaGateway } from "./own-addresses.ts";
import { backend, gateway, https, policy, route, rule } from "./scenarios.ts";
import type { Scenarios } from "./scenarios.ts";
import { addresses, named, service } from "./stage.ts";

const identity = (bytes: Buffer): Buffer => bytes;

/** Starts a server that echoes each message, prefixed with `name`. */
async function startGrpcPod(
  name: string,
  credentials = grpc.ServerCredentials.createInsecure(),
): Promise<{ port: number } & Disposable> {
  const server = new grpc.Server();
  for (const path of ["/echo.Echo/One", "/echo.Echo/Two", "/echo.Other/One"]) {
    const echo: grpc.handleBidiStreamingCall<Buffer, Buffer> = (call) =>
      void call.on("data", (data) => call.write(Buffer.from(`${name}:${data}`))).on("end", () => call.end());
    server.register(path, echo, identity, identity, "bidi");
  }
  const port = await promisify(server.bindAsync.bind(server))(`${addresses.pod}:0`, credentials);
  return { port, [Symbol.dispose]: () => server.forceShutdown() };
}

/** Sends the second message only after the first reply, so the call hangs if the proxy buffers either direction. */
async function streamMessages(
  client: grpc.Client,
  path: string,
  headers: Record<string, string> = {},
): Promise<string> {
  const call = client.makeBidiStreamRequest(
    path,
    identity,
    identity,
    grpc.Metadata.fromHttp2Headers(headers),
  );
  const replies: string[] = [];
  call.on("data", (data) => (replies.push(String(data)) === 1 ? call.write(Buffer.from("b")) : call.end()));
  call.write(Buffer.from("a"));
  return once(call, "end").then(
    () => replies.join(),
    (error: grpc.ServiceError) => grpc.status[error.code],
  );
}

/** Makes `count` concurrent calls on a new plaintext connection and returns the replies. */
async function callConcurrently(
  authority: string,
  path: string,
  { port = 80, count = 1 } = {},
): Promise<string[]> {
  const options = {
    "grpc.default_authority": authority,
    "grpc.enable_http_proxy": 0,
    "grpc.use_local_subchannel_pool": 1,
  };
  const client = new grpc.Client(`${addresses.node}:${port}`, grpc.credentials.createInsecure(), options);
  return Promise.all(Array.from({ length: count }, () => streamMessages(client, path))).finally(() =>
    client.close(),
  );
}

export const grpcRouteScenarios: Scenarios = {
  async "GRPCExactMethodMatching, GRPCRouteHeaderMatching, BackendTLSPolicyGRPCRoute: with TLS, and without it beside HTTP/1.1"(
    stage,
  ) {
    using one = await startGrpcPod("g1");
    const pair = await issueCertificate(stage.authority, {
      commonName: "g2",
      hosts: ["g2.test"],
      usages: ["server"],
      validDays: 1,
    });
    const keys = [{ cert_chain: Buffer.from(pair.certificate), private_key: Buffer.from(pair.key) }];
    using two = await startGrpcPod("g2", grpc.ServerCredentials.createSsl(null, keys));
    const calls = (to: string, match: object) => ({ matches: [match], backendRefs: [backend(to)] });
    const rules = [
      calls("g1", { method: { service: "echo.Echo" } }),
      calls("g2", { method: { service: "echo.Echo", method: "Two" } }),
      calls("g2", { method: { method: "One" }, headers: [{ name: "version", value: "two" }] }),
      calls("missing", { method: { service: "echo.Lost" } }),
      calls("misnamed", { method: { service: "echo.Misnamed" } }),
    ];
    await stage.apply(
      ...service("g1", [one.port]),
      ...service("g2", [two.port]),
      ...service("misnamed", [two.port]),
      named("ConfigMap", "ca", { data: { "ca.crt": stage.authority.certificate } }),
      policy("g2", "g2", "g2.test", "ca"),
      policy("misnamed", "misnamed", "other.test", "ca"),
      await stage.tlsSecret("tls", "grpc.test"),
      gateway("gw", { http: {}, https: https(undefined, "tls") }),
      route("calls", rules, { kind: "GRPCRoute", hostnames: ["grpc.test"] }),
      route("web", [rule("/", "v1")], { hostnames: ["web.test"] }),
    );
    const options = {
      "grpc.default_authority": "grpc.test",
      "grpc.ssl_target_name_override": "grpc.test",
      "grpc.enable_http_proxy": 0,
    };
    const secure = grpc.credentials.createSsl(Buffer.from(stage.authority.certificate));
    for (const [port, credentials] of [
      [80, grpc.credentials.createInsecure()] as const,
      [443, secure] as const,
    ]) {
      const client = new grpc.Client(`${addresses.node}:${port}`, credentials, options);
      await eventually(
        ["g1:a,g1:b", "g2:a,g2:b", "g2:a,g2:b", "UNIMPLEMENTED", "UNAVAILABLE", "UNAVAILABLE"],
        async () => [
          await streamMessages(client, "/echo.Echo/One"),
          await streamMessages(client, "/echo.Echo/Two"),
          await streamMessages(client, "/echo.Other/One", { version: "two" }),
          await streamMessages(client, "/echo.Other/One"),
          await streamMessages(client, "/echo.Lost/One"),
          await streamMessages(client, "/echo.Misnamed/One"),
        ],
      ).finally(() => client.close());
    }
    await expectResponses(["web.test/", { pod: "v1", headers: { "x-forwarded-for": addresses.client } }]);
  },

  async "GRPCRouteListenerHostnameMatching, GRPCRouteWeight, GRPCRouteNamedRule, GRPCRouteMultipleGateways"(
    stage,
  ) {
    using one = await startGrpcPod("g1");
    using two = await startGrpcPod("g2");
    const calls = (name: string, parent: object, ...backendRefs: object[]) =>
      route(name, [{ name, backendRefs }], { kind: "GRPCRoute", parent });
    await stage.apply(
      ...service("g1", [one.port]),
      ...service("g2", [two.port]),
      gateway("gw", { exact: { hostname: "bar.com" }, wide: { hostname: "*.bar.com" } }),
      gateway("late"),
      calls("exact", { sectionName: "exact" }, backend("g1"), backend("g2", { weight: 0 })),
      calls("wide", { sectionName: "wide" }, backend("g1", { weight: 7 }), backend("g2", { weight: 3 })),
      calls("late", { name: "late" }, backend("g2")),
    );
    const [path, dedicated] = ["/echo.Echo/One", await viaGateway(stage, "late")];
    await eventually(["g1:a,g1:b", "g2:a,g2:b", "UNIMPLEMENTED"], async () => [
      ...new Set(await callConcurrently("bar.com", path, { count: 10 })),
      ...(await callConcurrently("bar.com", path, dedicated)),
      ...(await callConcurrently("foo.com", path)),
    ]);
    const { "g1:a,g1:b": more = [], "g2:a,g2:b": fewer = [] } = Object.groupBy(
      await callConcurrently("a.b.bar.com", path, { count: 100 }),
      String,
    );
    // The tolerance is six standard deviations.
    assert.ok(
      more.length + fewer.length === 100 && Math.abs(more.length - 70) < 28,
      `${more.length} and ${fewer.length}`,
    );
  },
};
