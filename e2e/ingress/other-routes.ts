/** GRPCRoutes with a real client, TLSRoutes and BackendTLSPolicies. The names are those of the conformance suite's scenarios. */
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { connect } from "node:tls";
import { promisify } from "node:util";
import * as grpc from "@grpc/grpc-js";
import { createAuthority, issue } from "#cluster/certificates.ts";
import { eventually, expectAnswers, startPod } from "./clients.ts";
import { ingress } from "./ingresses.ts";
import { backend, expectConditions, gateway, https, route, rule } from "./scenarios.ts";
import type { Scenarios } from "./scenarios.ts";
import { addresses, named, service } from "./stage.ts";
import type { Stage } from "./stage.ts";

const same = (bytes: Buffer): Buffer => bytes;

/** Answers each message of a call with its name and that message. */
async function startGrpcPod(name: string): Promise<{ port: number } & Disposable> {
  const server = new grpc.Server();
  for (const path of ["/echo.Echo/One", "/echo.Echo/Two", "/echo.Other/One"]) {
    const echo: grpc.handleBidiStreamingCall<Buffer, Buffer> = (call) =>
      void call.on("data", (data) => call.write(Buffer.from(`${name}:${data}`))).on("end", () => call.end());
    server.register(path, echo, same, same, "bidi");
  }
  const port = await promisify(server.bindAsync.bind(server))(
    `${addresses.pod}:0`,
    grpc.ServerCredentials.createInsecure(),
  );
  return { port, [Symbol.dispose]: () => server.forceShutdown() };
}

/** The second message is sent when the first is answered, so nothing may hold either back. */
async function converse(
  client: grpc.Client,
  path: string,
  headers: Record<string, string> = {},
): Promise<string> {
  const call = client.makeBidiStreamRequest(path, same, same, grpc.Metadata.fromHttp2Headers(headers));
  const answers: string[] = [];
  call.on("data", (data) => (answers.push(String(data)) === 1 ? call.write(Buffer.from("b")) : call.end()));
  call.write(Buffer.from("a"));
  return once(call, "end").then(
    () => answers.join(),
    (error: grpc.ServiceError) => grpc.status[error.code],
  );
}

async function startTlsPod(stage: Stage, name: string, host: string): Promise<number> {
  const { certificate: cert, key } = await issue(stage.authority, {
    commonName: name,
    hosts: [host],
    usages: ["server"],
    validDays: 1,
  });
  return (await startPod(name, { tls: { cert, key, requestCert: true, rejectUnauthorized: false } })).port;
}

export const otherRouteScenarios: Scenarios = {
  async "GRPCExactMethodMatching, GRPCRouteHeaderMatching: with TLS, and without it beside HTTP/1.1"(stage) {
    using one = await startGrpcPod("g1");
    using two = await startGrpcPod("g2");
    const calls = (to: string, match: object) => ({ matches: [match], backendRefs: [backend(to)] });
    const rules = [
      calls("g1", { method: { service: "echo.Echo" } }),
      calls("g2", { method: { service: "echo.Echo", method: "Two" } }),
      calls("g2", { method: { method: "One" }, headers: [{ name: "version", value: "two" }] }),
      calls("missing", { method: { service: "echo.Lost" } }),
    ];
    await stage.apply(
      ...service("g1", [one.port]),
      ...service("g2", [two.port]),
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
      await eventually(["g1:a,g1:b", "g2:a,g2:b", "g2:a,g2:b", "UNIMPLEMENTED", "UNAVAILABLE"], async () => [
        await converse(client, "/echo.Echo/One"),
        await converse(client, "/echo.Echo/Two"),
        await converse(client, "/echo.Other/One", { version: "two" }),
        await converse(client, "/echo.Other/One"),
        await converse(client, "/echo.Lost/One"),
      ]).finally(() => client.close());
    }
    await expectAnswers(["web.test/", { pod: "v1", headers: { "x-forwarded-for": addresses.client } }]);
  },

  async "TLSRouteSimpleSameNamespace, TLSRouteTerminate, and HTTPS on the same port"(stage) {
    const passing = { port: 443, protocol: "TLS", hostname: "*.pass.test", tls: { mode: "Passthrough" } };
    const stream = (name: string, to: string) =>
      route(name, [{ backendRefs: [backend(to)] }], { kind: "TLSRoute", hostnames: [`${name}.test`] });
    await stage.apply(
      ...service("own", [await startTlsPod(stage, "own", "a.pass.test")]),
      await stage.tlsSecret("tls", "proxy", "end.test"),
      gateway("gw", {
        passing,
        ending: { ...https("end.test", "tls"), protocol: "TLS" },
        https: https("web.pass.test", "tls"),
      }),
      stream("a.pass", "own"),
      stream("lost.pass", "missing"),
      stream("end", "v2"),
      route("web", [rule("/", "v1")]),
      ingress("passed", ["include/*=own"], { "ssl-passthrough": "true" }),
    );
    await expectAnswers(
      ["https://a.pass.test/", { pod: "own", certificate: "own" }],
      ["https://include/", { pod: "own", certificate: "own" }],
      [
        "https://web.pass.test/",
        { pod: "v1", certificate: "proxy", headers: { "x-forwarded-for": addresses.client } },
      ],
      ["https://lost.pass.test/", 0],
      ["https://b.pass.test/", 0],
      ["https://elsewhere.test/", 404],
    );
    const socket = connect({
      host: addresses.node,
      port: 443,
      servername: "end.test",
      ca: stage.authority.certificate,
    });
    socket.write("GET / HTTP/1.0\r\n\r\n");
    const answer = await text(socket);
    await eventually(true, () => answer.includes('"pod":"v2"'));
    await expectConditions(stage, "TLSRoute", "default/lost.pass", "ResolvedRefs=False/BackendNotFound");
  },

  async "BackendTLSPolicy, ConflictResolution, InvalidCACertificateRef, InvalidKind, GatewayBackendClientCertificate"(
    stage,
  ) {
    const port = await startTlsPod(stage, "secure", "abc.test");
    const policy = (name: string, target: string, hostname: string, authority: string, kind = "ConfigMap") =>
      named("BackendTLSPolicy", name, {
        spec: {
          targetRefs: [{ group: "", kind: "Service", name: target }],
          validation: { hostname, caCertificateRefs: [{ group: "", kind, name: authority }] },
        },
      });
    const names = ["good", "name", "stranger", "missing", "kind"];
    await stage.apply(
      ...names.flatMap((name) => service(name, [port])),
      named("ConfigMap", "ca", { data: { "ca.crt": stage.authority.certificate } }),
      named("ConfigMap", "stranger", {
        data: { "ca.crt": (await createAuthority("stranger", 1)).certificate },
      }),
      await stage.tlsSecret("client", "gateway.test"),
      policy("good", "good", "abc.test", "ca"),
      policy("later", "good", "other.test", "ca"),
      policy("name", "name", "other.test", "ca"),
      policy("stranger", "stranger", "abc.test", "stranger"),
      policy("missing", "missing", "abc.test", "missing"),
      policy("kind", "kind", "abc.test", "ca", "Thing"),
      gateway("gw", { http: {} }, { tls: { backend: { clientCertificateRef: { name: "client" } } } }),
      route(
        "r",
        names.map((name) => rule(`/${name}`, name)),
      ),
    );
    await expectAnswers(
      ["/good", { pod: "secure", serverName: "abc.test", clientName: "gateway.test" }],
      ["/name", 502],
      ["/stranger", 502],
      ["/missing", 500],
      ["/kind", 500],
    );
    const refused = "Accepted=False/NoValidCACertificate";
    for (const [name, ...conditions] of [
      ["good", "Accepted=True/Accepted", "ResolvedRefs=True/ResolvedRefs"],
      ["later", "Accepted=False/Conflicted"],
      ["missing", refused, "ResolvedRefs=False/InvalidCACertificateRef"],
      ["kind", refused, "ResolvedRefs=False/InvalidKind"],
    ])
      await expectConditions(stage, "BackendTLSPolicy", `default/${name}`, ...conditions);
  },
};
