/** Tests the size limits of headers. `../ingress.test.ts` runs these cases. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { connect, createServer as createHttp2Server } from "node:http2";
import { ingressKey } from "#ingress/names.ts";
import { expectResponses, listening } from "./clients.ts";
import type { Options } from "./clients.ts";
import { ingress } from "./ingresses.ts";
import type { Scenarios } from "./scenarios.ts";
import { addresses, named, service } from "./stage.ts";

const maxHeaderSize = 1 << 20;
const cookieOf = (bytes: number): string => "a=".padEnd(bytes, "X");
const withCookie = (bytes: number): Options => ({ headers: { cookie: cookieOf(bytes) } });

export const largeHeaderScenarios: Scenarios = {
  async "headers of 60 KB pass in both directions, also over HTTP/2 and to an auth-url"(stage, pods) {
    const auth = {
      "auth-url": "http://v3.default.svc/?headerBytes=60000",
      "auth-response-headers": "x-long",
    };
    await stage.apply(ingress("open", ["/open=v1"]), ingress("login", ["/login=v1"], auth));
    const cookie = cookieOf(60_000);
    await expectResponses(
      ["/open?headerBytes=60000", { headers: { cookie } }, { headers: { cookie }, maxHeaderSize }],
      ["/login", { headers: { cookie, "x-long": "x".repeat(60_000) } }, { headers: { cookie } }],
    );
    const earlier = pods.v3.requests.length;
    const session = connect(`https://${addresses.node}`, {
      servername: "any.test",
      rejectUnauthorized: false,
    });
    const stream = session.request({ ":authority": "any.test", ":path": "/login?headerBytes=60000", cookie });
    const [headers] = await once(stream.resume(), "response").finally(() => session.close());
    assert.deepEqual([headers[":status"], headers["x-long"].length], [200, 60_000]);
    assert.equal(pods.v3.requests[earlier]?.headers.cookie, cookie);
  },

  async "large cookies of an auth-url and of a backend reach the client together"(stage) {
    const cookiesOf = (name: string): string[] =>
      Array.from({ length: 14 }, (_, index) => `${name}${index}=`.padEnd(4000, "x"));
    const serviceWith = async (name: string) => {
      const server = createServer((_, response) => response.setHeader("set-cookie", cookiesOf(name)).end());
      return service(name, [await listening(server)]);
    };
    await stage.apply(
      ...(await serviceWith("sso")),
      ...(await serviceWith("shop")),
      ingress("shop", ["/shop=shop"], { "auth-url": "http://sso.default.svc/" }),
    );
    const responseHeaders = { "set-cookie": [...cookiesOf("shop"), ...cookiesOf("sso")] };
    await expectResponses(["/shop", { status: 200, responseHeaders }, { maxHeaderSize }]);
  },

  async "headers of 60 KB pass to and from a gRPC backend"(stage) {
    const server = createHttp2Server(({ headers }, response) =>
      response.writeHead(200, { "x-long": headers["x-long"] }).end(),
    );
    await stage.apply(
      ...service("calls", [await listening(server)]),
      ingress("calls", ["/calls=calls"], { "backend-protocol": "GRPC" }),
    );
    const headers = { "x-long": "X".repeat(60_000) };
    await expectResponses(["/calls", { status: 200, responseHeaders: headers }, { headers, maxHeaderSize }]);
  },

  async "the ConfigMap raises the header limits, even above an annotation"(stage) {
    await stage.apply(
      ingress("open", ["/open=v1"]),
      ingress("own", ["/own=v1"], { "proxy-buffer-size": "32k" }),
      ingress("main", ["/split=v1"]),
      ingress("canary", ["/split=v2"], { canary: "true", "canary-by-cookie": "beta" }),
    );
    await expectResponses(["/open", 400, withCookie(70_000)], ["/own?headerBytes=70000", 502]);
    const data = { "large-client-header-buffers": "4 128k", "proxy-buffer-size": "128k" };
    await stage.apply(named("ConfigMap", ingressKey, { data }));
    await expectResponses(
      ["/open", "v1", withCookie(120_000)],
      ["/split", "v1", withCookie(120_000)],
      ["/split", "v2", { headers: { cookie: `beta=always; ${cookieOf(120_000)}` } }],
      ["/open?headerBytes=120000", "v1", { maxHeaderSize }],
      ["/own?headerBytes=120000", "v1", { maxHeaderSize }],
    );
  },
};
