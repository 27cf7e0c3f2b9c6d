/**
 * Tests that a route's access control cannot be bypassed, and that a namespace cannot take over another's hosts.
 *
 * `../ingress.test.ts` runs these cases. Its fixture, `stage`, has an API server, Trivet's ingress controller and a
 * real nginx proxy. The Services v1, v2 and v3 are echo servers.
 */
import assert from "node:assert/strict";
import { acmeAnnotation } from "#ingress/names.ts";
import { sendRequest, expectResponses, startPod } from "./clients.ts";
import type { Pod } from "./clients.ts";
import { ingress } from "./ingresses.ts";
import { gateway, https, tlsPassthrough } from "./scenarios.ts";
import type { Scenarios } from "./scenarios.ts";
import { service } from "./stage.ts";

const restricted = { "allowlist-source-range": "10.0.0.0/8" };

/** The headers that ingress-nginx sets for a backend, and the additional ones for an authentication service. */
const overwritten = [
  "Proxy",
  ...["Real-IP", "Scheme", "Original-URI"].map((each) => `X-${each}`),
  ...["For", "Host", "Port", "Proto", "Scheme"].map((each) => `X-Forwarded-${each}`),
  ...["For", "Host"].map((each) => `X-Original-Forwarded-${each}`),
  ...["cert", "verify", "subject-dn", "issuer-dn"].map((each) => `ssl-client-${each}`),
];
const overwrittenForAuth = ["X-Original-URL", "X-Original-Method", "X-Sent-From", "X-Auth-Request-Redirect"];

export const guardScenarios: Scenarios = {
  async "no spelling of a path or a header bypasses access control"(stage) {
    const regex = { ...restricted, "use-regex": "true" };
    await stage.apply(
      ingress("open", ["a.test/*=v1", "whole.test/*=v1"]),
      ingress("admin", ["a.test/admin*=v1"], restricted),
      ingress("expressions", ["a.test/keys/.*\\.pem$~=v1", "a.test/slow/(a|aa)+$~=v1"], regex),
      ingress("files", ["a.test/files(.*)~=v1"], { "rewrite-target": "/static/$1" }),
      ingress("keyed", ["a.test/keyed=v1"], {
        "configuration-snippet": 'if ($http_x_zone != "inner") { return 403; }',
      }),
      ingress("known", ["a.test/known=v1"], {
        "auth-url": "http://v3.default.svc/check",
        "auth-response-headers": "X-Auth-User",
      }),
    );
    const forwarding = {
      x_forwarded_for: "10.0.0.1",
      "x-real_ip": "10.0.0.1",
      x_forwarded_host: "b.test",
      "x_forwarded-proto": "https",
      "x-forwarded_port": "443",
    };
    const forged = { "x-auth_user": "boss", ...forwarding };
    const headers = Object.fromEntries(Object.keys(forged).map((name) => [name, undefined]));
    await expectResponses(
      ["a.test//%61dmin", 403],
      ["a.test/x/../admin", 403],
      ["a.test/admin/../x?a=..", { url: "/x?a=.." }],
      ["a.test/admin/%2e%2E/x", { url: "/x" }],
      ["a.test/admin/%2e%2E%2Fx", 400],
      ["a.test/admin;x", 400],
      ["a.test/Admin/x", 400],
      ["a.test/Administer", "v1"],
      ["a.test//x//%61%2f\\?//", { url: "/x//%61%2f%5C?//" }],
      ["a.test/x/..;/admin", 400],
      ["a.test/x/..%5Cadmin", 400],
      ["a.test/x#/../admin", 400],
      ["a.test/a..b%2Fc?d=/../", { url: "/a..b%2Fc?d=/../" }],
      ["whole.test/x/../y", { url: "/x/../y" }],
      ["a.test/keys/%0A/a.pem", 403],
      ["a.test/x/../known", { url: "/known" }],
      ["a.test/filesa", { url: "/static/a" }],
      ["a.test/files/%40a%2Fb%3B@?c", { url: "/static/%40a%2Fb%3B@?c" }],
      ["a.test/files../admin", 400],
      ["a.test/known", { pod: "v1", headers }, { headers: forged }],
      ["a.test/", { pod: "v1", headers }, { headers: forwarding }],
      ["a.test/keyed", "v1", { headers: { "x-zone": "inner" } }],
      ["a.test/keyed", 403, { headers: { x_zone: "inner", "x-zone": "outer" } }],
      ["/known", 400, { headers: { host: "a.test:80@b.test" } }],
      ["/", 400, { headers: { host: "a.".repeat(200) + "test" } }],
    );
    assert.equal((await sendRequest(`a.test/slow/${"a".repeat(60)}b`)).status, 500);
  },

  async "neither a backend nor an authentication service receives a client's value of a reserved header"(
    stage,
    pods,
  ) {
    const http2 = await startPod("http2", { isHttp2: true });
    await stage.apply(
      ...service("http2", [http2.port]),
      ingress("fast", ["a.test/fast=v1"]),
      ingress("grpc", ["a.test/grpc=http2"], { "backend-protocol": "GRPC" }),
      ingress("slow", ["a.test/slow=v1"], {
        "auth-url": "http://v3.default.svc/",
        "x-forwarded-prefix": "/p",
      }),
    );
    const spellingsOf = (name: string): string[] =>
      ["-", "_", ".", "~"].flatMap((each) => [name.replace("-", each), name.replaceAll("-", each)]);
    const forged = (...names: string[]) => ({
      headers: Object.fromEntries(names.flatMap(spellingsOf).map((name) => [name, ["forged", "forged"]])),
    });
    const forgedIn = ({ requests }: Pod): string[] =>
      Object.keys(requests.at(-1)!.headers).filter((name) =>
        /forged/.test(String(requests.at(-1)!.headers[name])),
      );
    const headers = { "x-scheme": "http", "x-forwarded-scheme": "http" };
    await expectResponses(
      ["a.test/fast", { pod: "v1", headers }, forged(...overwritten)],
      ["a.test/grpc", { pod: "http2", headers }, forged(...overwritten)],
    );
    assert.deepEqual([pods.v1, http2].flatMap(forgedIn), []);
    await expectResponses([
      "a.test/slow",
      { pod: "v1", headers },
      forged(...overwritten, "X-Forwarded-Prefix"),
    ]);
    assert.deepEqual([pods.v1, pods.v3].flatMap(forgedIn), []);
    await expectResponses(["a.test//slow?a", "v1", forged(...overwrittenForAuth)]);
    assert.deepEqual(forgedIn(pods.v3), []);
    assert.equal(pods.v3.requests.at(-1)!.headers["x-original-uri"], "/slow?a");
  },

  async "a backend cannot allow credentials for every origin that CORS admits"(stage) {
    await stage.apply(ingress("public", ["a.test/*=v1"], { "enable-cors": "true" }));
    const origin = "https://b.test";
    const responseHeaders = {
      "access-control-allow-origin": origin,
      "access-control-allow-credentials": undefined,
    };
    await expectResponses([
      "a.test/?set=access-control-allow-credentials:true",
      { responseHeaders },
      { headers: { origin } },
    ]);
  },

  async "another namespace can add paths to a host, but cannot take over its TLS or authentication"(
    stage,
    pods,
  ) {
    const tls = (host: string) => ({ tls: [{ hosts: [host], secretName: "pair" }] });
    await stage.apply(
      await stage.tlsSecret("pair", "a.test"),
      ingress("first", ["a.test/*=v1", "plain.test/*=v1"], {}, tls("a.test")),
      ingress("by-name", ["b.test/name=v1"], { "auth-url": "http://v3.default.svc/?fail=401" }),
      ingress("by-host", ["b.test/host=v1"], { "auth-url": "http://plain.test/check" }),
    );
    await stage.apply(
      ...service("other/theirs", [pods.v2.port]),
      await stage.tlsSecret("other/pair", "theirs", "a.test"),
      gateway("other/gw", {
        https: https("a.test", "pair"),
        tls: tlsPassthrough("plain.test"),
        wide: tlsPassthrough("*.test"),
      }),
      ingress("other/passing", ["a.test/more=theirs"], { "ssl-passthrough": "true" }),
      ingress("other/ordering", ["plain.test/check=theirs"], { [acmeAnnotation]: "true" }, tls("plain.test")),
      ingress("other/login", ["v3.default.svc/*=theirs"]),
    );
    for (const name of ["gw", "passing", "ordering"])
      await stage.warning(name, "HostnameConflict", "controlled by the older Ingress default/first");
    await expectResponses(
      ["v3.default.svc/", "v2"],
      ["https://a.test/", { pod: "v1", certificate: "a.test" }],
      ["https://a.test/more", "v2"],
      ["plain.test/", "v1"],
      ["https://plain.test/", { pod: "v1", certificate: "Trivet ingress placeholder" }],
      ["https://nobodys.test/", 0],
      ["b.test/name", 401],
    );
    const requestCount = pods.v2.requests.length;
    assert.equal((await sendRequest("b.test/host")).status, 503);
    assert.equal(pods.v2.requests.length, requestCount);
    await stage.warning(
      "by-host",
      "InvalidAnnotation",
      "other/ordering, whose namespace does not own the hostname",
    );
  },
};
