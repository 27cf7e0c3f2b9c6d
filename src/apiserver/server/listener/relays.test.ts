/**
 * Tests every proxy path of the API server, using raw clients and a backend that records each request that it parses.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import type { IncomingMessage, ServerResponse } from "node:http";
import http2 from "node:http2";
import https from "node:https";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { after, before, beforeEach, describe, test } from "node:test";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { hostAddress as address } from "#lib/testing/host-address.test-support.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import tls from "node:tls";
import { until } from "#lib/testing/until.test-support.ts";
import { createAuthority, issueCertificate } from "#cluster/pki/certificates.ts";
import { flags, frame, frameTypes, settingsFrame } from "#lib/http2/frames.ts";
import { encodeHeaders } from "#lib/http2/header-encoder.ts";
import type { ApiServer } from "../server.ts";
import { jsonClient, testServer } from "../server.test-support.ts";

const namespace = "/api/v1/namespaces/default";
const relays = {
  "an aggregated API server": "/apis/sample.example.com/v1/flavors",
  "a Service": `${namespace}/services/https:s:443/proxy`,
  "a pod": `${namespace}/pods/https:p:web/proxy`,
  "a node": "/api/v1/nodes/n/proxy",
};
const smuggled = "GET /second HTTP/1.1\r\nhost: x\r\nx-remote-user: root\r\n\r\n";
const chunked = `${smuggled.length.toString(16)}\r\n${smuggled}\r\n0\r\n\r\n`;
const upgrade = ["connection: upgrade", "upgrade: echo"];
const elsewhere = "https://elsewhere.invalid/";
const large = "~".repeat(40_000);
/** Malformed raw responses of the backend, by the last path segment. */
const malformedResponses: Readonly<Record<string, string>> = {
  twice: "HTTP/1.1 200 OK\r\ncontent-length: 1\r\ntransfer-encoding: chunked\r\n\r\n0\r\n\r\n",
  unasked: "HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: echo\r\n\r\n",
  low: "HTTP/1.1 099 Low\r\ncontent-length: 0\r\n\r\n",
};

const seen: { method: string; body: string; request: IncomingMessage }[] = [];
const requests = (): string[][] => seen.splice(0).map(({ method, body }) => [method, body]);
let api: ApiServer;
let backend: https.Server;
let caBundle: string;
let client: { host: string; port: number; ca: string; cert: string; key: string };

async function serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
  const { url = "", method = "" } = request;
  if (/^\/(apis$|openapi[^?]*$)|\/v1$/.test(url)) return void response.end('{"resources":[]}');
  const body = await text(request);
  seen.push({ method, body, request });
  const broken = malformedResponses[url.split("/").at(-1) ?? ""];
  if (broken !== undefined) return void request.socket.write(broken);
  if (url === "/logs/pods") return void response.writeHead(301, { location: "./pods/" }).end();
  const redirect = /moved(\d+)/.exec(url)?.[1];
  if (redirect !== undefined) return void response.writeHead(Number(redirect), { location: elsewhere }).end();
  if (url.includes("large")) response.setHeader("x-large", large).setHeader("set-cookie", ["a=1", "b=2"]);
  if (request.headers.upgrade !== undefined) response.statusCode = 403;
  if (!url.startsWith("/hook")) return void response.end("done");
  const { request: admissionRequest, ...review } = JSON.parse(body) as { request: { uid: string } };
  response.end(JSON.stringify({ ...review, response: { uid: admissionRequest.uid, allowed: true } }));
}

async function start(host: string): Promise<void> {
  const authority = await createAuthority("cluster", 1);
  const ca = authority.certificate;
  caBundle = Buffer.from(ca).toString("base64");
  const { certificate: cert, key } = await issueCertificate(authority, {
    commonName: "Łucja",
    organizations: ["system:masters"],
    hosts: ["127.0.0.1", host, "s.default.svc"],
    usages: ["server", "client"],
    validDays: 1,
  });
  backend = https.createServer({ cert, key, maxHeaderSize: 2 << 20 }, (request, response) => {
    serve(request, response).catch(() => response.destroy());
  });
  const port = await listenOnFreePort(backend, host);
  api = testServer({
    agentDialer: { dial: async () => ({ socket: tls.connect({ host, port, ca }), host }) },
  });
  const listener = await api.listen({ host: "127.0.0.1", port: 0, cert, key, clientCa: ca });
  client = { ...listener.address, ca, cert, key };
  const send = jsonClient(api);
  await create("/api/v1/nodes", "n", { status: { addresses: [{ type: "InternalIP", address: host }] } });
  await create(`${namespace}/serviceaccounts`, "default", {});
  const containers = [{ name: "c", image: "i", ports: [{ name: "web", containerPort: port }] }];
  await create(`${namespace}/pods`, "p", { spec: { nodeName: "n", containers } });
  await send("PATCH", `${namespace}/pods/p/status`, { status: { podIP: host } });
  await create(`${namespace}/services`, "s", { spec: { ports: [{ port: 443 }] } });
  await create(`${namespace}/endpoints`, "s", {});
  await create("/apis/discovery.k8s.io/v1/namespaces/default/endpointslices", "s", {
    metadata: { name: "s", labels: { "kubernetes.io/service-name": "s" } },
    addressType: "IPv4",
    endpoints: [{ addresses: [host], targetRef: { kind: "Pod", namespace: "default", name: "p" } }],
    ports: [{ port }],
  });
  const served = { group: "sample.example.com", version: "v1", groupPriorityMinimum: 1, versionPriority: 1 };
  await create("/apis/apiregistration.k8s.io/v1/apiservices", "v1.sample.example.com", {
    spec: { ...served, service: { namespace: "default", name: "s" }, caBundle },
  });
  await until(
    async () => (await overHttp1("GET /apis/sample.example.com/v1")).status === 200,
    "the APIService to be available",
  );
}

async function create(path: string, name: string, fields: object): Promise<void> {
  const { status, body } = await jsonClient(api)("POST", path, { metadata: { name }, ...fields });
  assert.equal(status, 201, JSON.stringify(body));
}

/** Sends a raw request and reads until the server closes the connection. */
async function overHttp1(line: string, headers: string[] = [], body = "") {
  const socket = tls.connect(client);
  socket.write([`${line} HTTP/1.1`, "host: api", "connection: close", ...headers, "", body].join("\r\n"));
  const reply = (await text(socket)).replace("HTTP/1.1 100 Continue\r\n\r\n", "");
  return { status: Number(reply.split(" ")[1]), reply };
}

async function overHttp2(method: string, path: string, body: string) {
  const session = http2.connect(`https://${client.host}:${client.port}`, client);
  try {
    const stream = session.request({ ":method": method, ":path": path }, { endStream: false });
    return ((await once(stream.end(body), "response")) as [http2.IncomingHttpHeaders])[0];
  } finally {
    session.destroy();
  }
}

/** Sends headers that an HTTP/2 library would reject. Returns the Status message, or the backend's "done". */
async function overRawHttp2(path: string, headers: [string, string][]): Promise<string | undefined> {
  const socket = tls.connect({ ...client, ALPNProtocols: ["h2"] });
  const block = encodeHeaders([[":method", "DELETE"], [":scheme", "https"], [":path", path], ...headers]);
  socket.write("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
  socket.write(settingsFrame([]));
  socket.write(frame(frameTypes.headers, flags.endHeaders, 1, block));
  socket.write(frame(frameTypes.data, flags.endStream, 1, Buffer.from(smuggled)));
  let reply = "";
  for await (const chunk of socket) {
    const match = /done|(?<="message":").*?(?=",)/.exec((reply += String(chunk)));
    if (match !== null) return match[0];
  }
  return undefined;
}

describe("relays", { skip: address === undefined && needs.address }, () => {
  before(() => start(address ?? ""));
  beforeEach(() => void requests());
  after(async () => {
    await api.close();
    backend.close().closeAllConnections();
  });

  for (const [destination, path] of Object.entries(relays)) {
    test(`${destination} receives exactly one request with the whole body, for every method and framing`, async () => {
      for (const method of ["DELETE", "GET", "HEAD", "OPTIONS", "POST"]) {
        const [line, length] = [`${method} ${path}/a`, `content-length: ${smuggled.length}`];
        await overHttp1(line, [length], smuggled);
        await overHttp1(line, [length, "connection: content-length", "expect: 100-continue"], smuggled);
        await overHttp1(line, ["transfer-encoding: chunked", "trailer: x"], chunked);
        await overHttp2(method, `${path}/a`, smuggled);
        assert.deepEqual(
          requests(),
          Array.from({ length: 4 }, () => [method, smuggled]),
        );
      }
    });

    test(`${destination} receives no request with ambiguous framing or a partial body`, async () => {
      for (const headers of [
        ["content-length: 4", "transfer-encoding: chunked"],
        ["content-length: 0", "content-length: 4"],
        ["content-length: +4"],
        ["transfer-encoding: identity"],
        ["transfer-encoding: gzip, chunked"],
        [...upgrade, "transfer-encoding: chunked"],
        [...upgrade, "content-length: 4"],
        [...upgrade, "content-length: 4000"],
      ])
        assert.equal((await overHttp1(`POST ${path}/a`, headers, chunked)).status, 400, headers.join());
      for (const length of ["0", "4000", `0, ${smuggled.length}`])
        assert.equal(
          await overRawHttp2(`${path}/a`, [["content-length", length]]),
          "the body is not as long as Content-Length says",
        );
      for (const name of ["transfer-encoding", "connection", "upgrade"])
        assert.equal(
          await overRawHttp2(`${path}/a`, [[name, "chunked"]]),
          `request header \\"${name}\\" is not valid in HTTP/2`,
        );
      assert.equal((await overHttp2("PUT", `${path}/a`, "x".repeat(4 << 20)))[":status"], 413);
      assert.deepEqual(requests(), []);
    });

    test(`if ${destination} rejects an upgrade, nothing more is forwarded on that connection`, async () => {
      const { reply } = await overHttp1(`GET ${path}/a`, upgrade, smuggled);
      assert.match(reply, /^HTTP\/1.1 403 .*\r\nconnection: close\r\n\r\ndone$/is);
      await until(() => seen[0]?.request.socket.destroyed === true, "the connection to close");
      assert.deepEqual(requests(), [["GET", ""]]);
    });

    test(`a malformed response from ${destination} becomes an error`, async () => {
      for (const name of Object.keys(malformedResponses))
        assert.match((await overHttp1(`GET ${path}/${name}`)).reply, /^HTTP\/1.1 50[03] /, name);
    });

    test(`large headers are forwarded to and from ${destination}`, async () => {
      const query = `a=${"q".repeat(1_000_000)}`;
      assert.ok((await overHttp1(`GET ${path}/large?${query}`)).reply.includes(large));
      assert.ok(seen[0]?.request.url?.endsWith(query));
      const headers = await overHttp2("GET", `${path}/large`, "");
      assert.deepEqual([headers["x-large"], headers["set-cookie"]], [large, ["a=1", "b=2"]]);
    });
  }

  test("permission to read a node's proxy or a pod's exec opens no session", async () => {
    const rule = { apiGroups: [""], verbs: ["get"], resources: ["nodes/proxy", "pods/exec"] };
    await create("/apis/rbac.authorization.k8s.io/v1/clusterroles", "monitor", { rules: [rule] });
    await create("/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", "monitor", {
      roleRef: { kind: "ClusterRole", name: "monitor" },
      subjects: [{ kind: "User", name: "monitor" }],
    });
    const monitor = "impersonate-user: monitor";
    const isAllowed = async () =>
      (await overHttp1(`GET ${relays["a node"]}/metrics`, [monitor])).status === 200;
    await until(isAllowed, "the role to apply");
    requests();
    for (const path of [`${relays["a node"]}/exec/default/p/c`, `${namespace}/pods/p/exec`]) {
      const { reply } = await overHttp1(`GET ${path}?command=sh&stdout=1`, [monitor, ...upgrade]);
      assert.match(reply, /cannot create resource/);
    }
    assert.deepEqual(requests(), []);
  });

  test("no redirect of a kubelet or an aggregated server, and no redirect of an upgrade, reaches the client", async () => {
    const pod = `${namespace}/pods/p`;
    const webSocket = ["connection: upgrade", "upgrade: websocket"];
    for (const code of [300, 301, 302, 303, 305, 307, 308, 399]) {
      const moved = `moved${code}`;
      const relayed: [string, string[]][] = [
        [`${relays["an aggregated API server"]}/${moved}`, []],
        [`${relays["a node"]}/${moved}`, []],
        [`/apis/sample.example.com/v1?a=${moved}`, []],
        [`/openapi/v3/apis/sample.example.com/v1?a=${moved}`, []],
        [`${pod}/log?a=${moved}`, []],
        [`${pod}/log?a=${moved}`, webSocket],
        [`${pod}/exec?command=${moved}`, upgrade],
        ...Object.values(relays).map((path): [string, string[]] => [`${path}/${moved}`, upgrade]),
      ];
      for (const [path, headers] of relayed) {
        const { status, reply } = await overHttp1(`GET ${path}`, headers);
        assert.deepEqual([status, reply.includes(elsewhere)], [502, false], `${path} ${headers.join()}`);
      }
      for (const path of [relays["a pod"], relays["a Service"]])
        assert.equal((await overHttp1(`GET ${path}/${moved}`)).status, code);
    }
  });

  test("a kubelet's log directory is redirected to its own path with a slash", async () => {
    const path = `${relays["a node"]}/logs/pods`;
    assert.ok((await overHttp1(`GET ${path}`)).reply.includes(`location: ${path}/\r\n`));
  });

  test("the proxy dials only the address of a running pod in the Service's namespace", async () => {
    const send = jsonClient(api);
    const { port } = backend.address() as AddressInfo;
    await create("/api/v1/namespaces", "other", {});
    await create("/api/v1/namespaces/other/serviceaccounts", "default", {});
    const pods = {
      "default/running": { podIP: address },
      "default/pending": {},
      "default/elsewhere": { podIP: "203.0.113.1" },
      "default/succeeded": { podIP: address, phase: "Succeeded" },
      "default/failed": { podIP: address, phase: "Failed" },
      "other/running": { podIP: address },
      "other/foreign": { podIP: address },
    };
    const targets: ({ kind: string; namespace?: string; name: string } | undefined)[] = [undefined];
    for (const [key, status] of Object.entries(pods)) {
      const [inNamespace = "", name = ""] = key.split("/");
      const path = `/api/v1/namespaces/${inNamespace}/pods`;
      await create(path, name, { spec: { containers: [{ name: "c", image: "i" }] } });
      await send("PATCH", `${path}/${name}/status`, { status });
      for (const kind of ["Pod", "Node"])
        targets.push(
          { kind, namespace: inNamespace, name },
          { kind, name: key },
          { kind, name: `../${key}` },
        );
    }
    await create(`${namespace}/services`, "manual", { spec: { ports: [{ port: 443 }] } });
    await create(`${namespace}/endpoints`, "manual", {});
    const slices = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices";
    const metadata = { name: "manual", labels: { "kubernetes.io/service-name": "manual" } };
    await create(slices, "manual", { metadata, addressType: "IPv4", ports: [{ port }] });
    const dialled = [];
    for (const targetRef of targets) {
      await send("PATCH", `${slices}/manual`, { endpoints: [{ addresses: [address], targetRef }] });
      for (const headers of [[], upgrade]) {
        const { status } = await overHttp1(`GET ${namespace}/services/https:manual:443/proxy/`, headers);
        if (requests().length > 0) dialled.push(targetRef);
        else assert.equal(status, 503);
      }
    }
    const running = { kind: "Pod", namespace: "default", name: "running" };
    assert.deepEqual(dialled, [running, running]);
    for (const name of ["succeeded", "failed"])
      assert.equal((await overHttp1(`GET ${namespace}/pods/https:${name}:${port}/proxy/`)).status, 400);
  });

  test("a client can neither spoof nor remove the identity headers", async () => {
    const spoofed = ["x-remote-user: root", "connection: x-remote-user, x-hop", "x-hop: 1"];
    for (const headers of [spoofed, [...spoofed, ...upgrade]]) {
      await overHttp1(`GET ${relays["an aggregated API server"]}`, headers);
      const { "x-remote-user": user, "x-hop": hop, connection } = seen.pop()?.request.headers ?? {};
      assert.deepEqual([Buffer.from(String(user), "latin1").toString(), hop], ["Łucja", undefined]);
      assert.match(connection ?? "", /^(keep-alive|Upgrade)$/);
    }
  });

  test("a log request is forwarded without its body", async () => {
    await overHttp1(`GET ${namespace}/pods/p/log`, ["transfer-encoding: chunked"], chunked);
    assert.deepEqual(requests(), [["GET", ""]]);
  });

  test("a webhook receives one review per write on a reused connection, and may respond with large headers", async () => {
    const hook = {
      name: "hook.example.com",
      clientConfig: { service: { namespace: "default", name: "s", path: "/hook-large" }, caBundle },
      rules: [{ apiGroups: [""], apiVersions: ["v1"], resources: ["configmaps"], operations: ["CREATE"] }],
      sideEffects: "None",
      admissionReviewVersions: ["v1"],
    };
    const hooks = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations";
    await create(hooks, "hook", { webhooks: [hook] });
    // A Content-Length counted in characters instead of bytes would leave the embedded request outside the body.
    const data = { text: "€".repeat(500) + smuggled };
    for (const name of ["a", "b"]) await create(`${namespace}/configmaps`, name, { data });
    assert.ok(seen[0]?.request.socket === seen[1]?.request.socket);
    assert.deepEqual(
      seen.map(({ body }) => body.includes(JSON.stringify(data))),
      [true, true],
    );
  });
});
